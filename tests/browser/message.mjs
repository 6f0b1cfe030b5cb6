// The link in a message: fetching it changes nothing, and a click takes the alerts that the message was about. On a phone, with and without
// JavaScript. With `into`, pictures of what people see go there.
import { assert, eventually, given, settled, test, violations } from './driver.mjs';

const { base, nodes, links, user, into } = given;
const headers = user && { authorization: `Basic ${Buffer.from(`${user}:secret`).toString('base64')}` };
const get = (address) => fetch(address, { headers });
const taken = async () => {
  const all = await (await get(`${base}/api/v2/silences`)).json();
  const active = all.filter(({ annotations, status }) => annotations?.tocsin_acknowledgement && status.state === 'active');
  return active.map(({ matchers }) => matchers.find(({ name }) => name === 'alertname').value);
};

await test(async (t) => {
  for (const address of nodes.flatMap((node) => links.map((link) => node + link))) {
    const text = await (await get(address)).text();
    assert.match(text, /Acknowledge (this alert|these 2 alerts)\?/, address);
    assert.ok(!text.includes('came later'), 'another message is about that one');
  }
  assert.deepEqual(await taken(), [], 'mail scanners and chats fetch links');

  for (const [at, script] of [false, true].entries()) {
    const group = ['Full', 'Queue'][at];
    const count = 2 - at;
    const of = async () => (await taken()).filter((one) => one === group).length;
    const name = `message-${script ? 'dark' : 'light'}`;
    const phone = await t.page({ script, theme: script ? 'dark' : 'light', width: 360, height: 740, headers });
    const look = async (what) => {
      assert.equal(await phone.locator('body').evaluate((body) => body.scrollWidth <= innerWidth), true, `${what} fits`);
      if (script) assert.deepEqual(await violations(phone), [], what);
      if (into) await phone.screenshot({ path: `${into}/${name}-${what}.png`, fullPage: true });
    };
    await phone.goto(base + links[at]);
    assert.equal(await phone.locator('.affected > li').count(), count);
    assert.match(await phone.locator('main').innerText(), /Notifies pager in \d+ min unless somebody acknowledges it/);
    await look('free');
    const button = phone.locator('main button:has-text("I\'m on it")');
    const { y, height } = await button.boundingBox();
    assert.ok(y + height <= 740, 'the button is seen at once');
    const runbook = await phone.locator('.affected a:text-is("Runbook")').first().boundingBox();
    assert.ok(runbook.y < y, 'the alert and its runbook stand above the button');
    if (user) assert.equal(await phone.locator('[name=creator]').count(), 0, 'the login says who it is');
    else await phone.locator('[name=creator]').fill('nina');
    await button.click();
    await settled(phone);
    await phone.locator(`h1:has-text("Acknowledged by ${user ?? 'nina'}")`).waitFor();
    assert.match(await phone.locator('main').innerText(), new RegExp(`acknowledged\\s+by\\s+${user ?? 'nina'}`));
    assert.ok(!(await phone.locator('main').innerText()).includes('Notifies'));
    assert.equal(await button.count(), 0);
    await look('taken');
    assert.equal(await of(), count);
    for (const node of nodes) {
      await eventually('every node knows it', async () => (await (await get(node + links[at])).text()).includes('Acknowledged by'));
    }
    await phone.locator('button:has-text("Withdraw")').first().click();
    if (!script && !user) await phone.locator('.confirm button.danger').click();
    await settled(phone);
    await button.waitFor();
    assert.equal(await of(), count - 1);
    if (script && !user) await eventually('the browser knows the name now', async () => (await phone.locator('[name=creator]').inputValue()) === 'nina');
    if (script) {
      const labels = (await (await get(`${base}/api/v2/alerts?filter=alertname=${group}`)).json()).map((one) => one.labels);
      const body = JSON.stringify(labels.map((one) => ({ labels: one, endsAt: new Date().toISOString() })));
      await fetch(`${base}/api/v2/alerts`, { method: 'POST', headers: { ...headers, 'content-type': 'application/json' }, body });
      await phone.locator('h1:has-text("These alerts have resolved")').waitFor();
      assert.equal(await phone.locator('main :is(button, input)').count(), 0);
      await look('over');

      await phone.locator('main a:text-is("Silence")').click();
      await phone.locator(`#reach-own:has-text("Matches ${count} alert"):has-text("0 firing")`).waitFor();
    }
    await t.close(phone);
  }

  // With a user, a reload has replaced the message's group.
  if (!user) {
    const page = await t.page();
    await page.goto(base + links[0]);
    await page.locator('#joined:has-text("1 more alert has joined") button').click();
    await page.locator('.affected:has-text("came later")').waitFor();
    await page.locator('[name=creator]').fill('nina');
    await page.locator('.save button').click();
    await eventually('the later alert is acknowledged', async () => (await taken()).filter((one) => one === 'Full').length === 2);
    await t.close(page);
  }
  assert.equal((await get(`${base}/ack/nothing`)).status, 404);
});
