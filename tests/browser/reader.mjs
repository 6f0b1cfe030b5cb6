// Who may only read is offered nothing that writes, and is told why; who may write finds his name in the form.
import { assert, given, test } from './driver.mjs';

const { base } = given;
const login = (name) => ({ authorization: `Basic ${Buffer.from(`${name}:secret`).toString('base64')}` });

await test(async (t) => {
  const api = async (path) => (await fetch(`${base}/api/v2/${path}`, { headers: login('eve') })).json();
  const [alert] = await api('alerts');
  const silences = await api('silences');
  const { id } = silences.find(({ status }) => status.state === 'active');
  for (const script of [true, false]) {
    const page = await t.page({ script, headers: login('eve') });
    for (const path of ['alerts', `alerts/${alert.fingerprint}`, 'silences', 'acknowledgements', 'silences?state=expired', `silences/${id}`, 'routes', 'groups', 'silences/new', `silences/${id}/edit`, 'silences/import']) {
      await page.goto(`${base}/${path}`);
      assert.equal(await page.locator('form[method=post], .pick, .act, a[href*="silences/new"], a[href$="/edit"]').count(), 0, path);
      assert.match(await page.locator('#top').innerText(), /eve: read only/, path);
    }
    await page.goto(`${base}/silences/new`);
    assert.match(await page.locator('main').innerText(), /eve is one of read_only_users/);
    await t.close(page);
  }
  const writer = await t.page({ headers: login('ann') });
  await writer.goto(`${base}/silences/new?alert=${alert.fingerprint}`);
  assert.equal(await writer.locator('[name=creator]').inputValue(), 'ann');
  assert.equal(await writer.locator('header .new').count(), 0, 'no way to where one is');
  await writer.goto(`${base}/routes`);
  assert.ok((await writer.locator('text=Send test').count()) > 0, 'a login is enough for tests of receivers');
  await writer.goto(`${base}/alerts/${alert.fingerprint}`);
  await writer.locator('button:has-text("I\'m on it")').click();
  await writer.locator('main >> text=ann').first().waitFor();
  const taken = (await api('silences')).filter(({ annotations }) => annotations?.tocsin_acknowledgement);
  assert.deepEqual(taken.map(({ createdBy }) => createdBy), ['ann'], 'nobody is asked for a name that is known');
  await t.close(writer);
});
