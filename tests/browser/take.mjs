// "I'm on it": on a phone without JavaScript, and for a group by somebody whose name the browser knows after the first time.
// With `into`, pictures of what people see go there.
import { assert, eventually, given, onceShown, passes, test, violations } from './driver.mjs';
import { expire, night, post } from './seed.mjs';

const { base, into } = given;
const acknowledgements = async () => {
  const all = await (await fetch(`${base}/api/v2/silences`)).json();
  return all.filter(({ annotations, status }) => annotations?.tocsin_acknowledgement === 'true' && status.state === 'active');
};
const mine = 'button:has-text("I\'m on it")';

async function look(page, name) {
  const wide = await page.evaluate(() => document.documentElement.scrollWidth > innerWidth);
  assert.equal(wide, false, `${name} is wider than the window`);
  assert.deepEqual(await violations(page), [], name);
  if (into) await page.screenshot({ path: `${into}/${name}.png` });
}

async function withoutJavaScript(t) {
  const phone = await t.page({ script: false, width: 360, height: 740 });
  await phone.goto(base);
  await phone.locator(`.alert:has-text("QueueGrows") ${mine}`).click();
  await phone.locator('[name=creator]').fill('nina');
  await phone.locator('[name=comment]').fill('the relay is stuck');
  await phone.locator(`main ${mine}`).click();
  const taken = phone.locator('.alert.acknowledged:has-text("QueueGrows")');
  assert.match(await taken.innerText(), /acknowledged\s+by\s+nina .*: the relay is stuck/);
  const [made] = await acknowledgements();
  assert.deepEqual([made.createdBy, made.comment, made.matchers.length], ['nina', "I'm on it: the relay is stuck", 5]);
  assert.ok(made.matchers.every(({ isEqual, isRegex }) => isEqual && !isRegex));
  await taken.locator('a.name').click();
  assert.match(await phone.locator('main').innerText(), /acknowledged\s+by\s+nina/);
  await phone.locator('button:has-text("Withdraw")').click();

  // Without JavaScript, the page does not know the visitor's name.
  await phone.locator('h1:has-text("Withdraw the acknowledgement of nina?")').waitFor();
  assert.equal((await acknowledgements()).length, 1);
  await phone.locator('button:has-text("Withdraw")').click();
  await phone.locator(`.acts ${mine}`).waitFor();
  assert.equal((await acknowledgements()).length, 0);
  await t.close(phone);
}

await test(async (t) => {
  if (!given.repeats) await withoutJavaScript(t);

  const [disk] = night();
  const views = [['dark', 360], ['light', 360], ['light', 1280], ['dark', 1280]];
  for (const [theme, width] of passes(views)) {
    const cluster = `${theme}-${width}`;
    const fires = (labels) => ({ ...disk, labels: { ...disk.labels, cluster, ...labels } });
    await post(base, [...[1, 2, 3].map((n) => fires({ instance: `db-${n}:9100` })), fires({ alertname: 'LongQueue', team: 'ops' })]);
    const page = await t.page({ theme, width, height: 800 });
    const group = page.locator('.group:has-text("DiskFull")');
    await page.goto(`${base}/alerts?filter=cluster=${cluster}`);
    await onceShown(page, 'all fire', async () => (await page.locator('.alert').count()) === 4);
    assert.match(await group.locator('.about').innerText(), /pager\s+not notified/);
    await look(page, `free-${theme}-${width}`);
    await group.locator(`.about ${mine}`).click();
    await page.locator('[name=creator]').fill('omar');
    await look(page, `name-${theme}-${width}`);
    await page.locator(`main ${mine}`).click();
    await eventually('the group is taken', async () => (await group.locator('.alert.acknowledged').count()) === 3);
    assert.equal((await acknowledgements()).length, 3, 'each alert has one of its own');
    assert.match(await group.locator('.about').innerText(), /pager\s+not notified, acknowledged/);
    assert.match(page.url(), /filter=/, 'the filter stays');

    await page.locator(`.group:has-text("LongQueue") .alert ${mine}`).click();
    await page.locator('.group:has-text("LongQueue") .alert.acknowledged >> text=omar').waitFor();
    await look(page, `taken-${theme}-${width}`);
    await post(base, [fires({ instance: 'db-4:9100' })]);
    await onceShown(page, 'the next one is nobody\'s', async () => (await group.locator('.alert:not(.acknowledged)').count()) === 1);
    assert.match(await group.locator('.about').innerText(), /pager\s+not notified/);

    const options = page.locator('.more-filters > summary');
    if (await options.isVisible()) await options.click();
    await page.locator('.toggle.acknowledged').click();
    await eventually('only what nobody has taken is left', async () => (await page.locator('.alert').count()) === 1);
    await page.locator('.toggle.acknowledged').click();
    await eventually('all are back', async () => (await page.locator('.alert').count()) === 5);
    await group.locator(`.about ${mine}`).click();
    await group.locator('.about button:has-text("Withdraw")').click();
    await eventually('the group is given back', async () => (await group.locator('.alert:not(.acknowledged)').count()) === 4);
    for (const { id } of await acknowledgements()) await expire(base, id);
    await t.close(page);
  }
});
