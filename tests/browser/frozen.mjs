// A node freezes: pages behind the balancer recover, and a page of that node says how old it is.
// The test that runs this script freezes the node after the line `open`.
import { createInterface } from 'node:readline';
import process from 'node:process';
import { assert, given, onceShown, test } from './driver.mjs';
import { post } from './seed.mjs';

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
// The balancer gives up a request after 60 s, so a page that only waits for that fails.
const LIMIT_MS = 40_000;

await test(async (t) => {
  await post(given.base, [{ labels: { alertname: 'Before', severity: 'warning' } }]);

  // With three pages, each node serves one stream.
  const balanced = [await t.page(), await t.page(), await t.page()];
  const direct = await t.page({ servers: [given.direct] });
  for (const page of balanced) await page.goto(`${given.base}/alerts`);
  await direct.goto(`${given.direct}/alerts`);

  const take = direct.locator('.alert button[name=take]');
  await onceShown(direct, 'the first alert is listed', () => take.count());
  console.log('open');
  await lines.next();

  const frozenAt = Date.now();
  const isListed = (page) => page.locator('.alert:has-text("WhileFrozen")').count();
  const recover = async (page) => {
    await onceShown(page, 'the new alert is listed', () => isListed(page));
    return Date.now() - frozenAt;
  };
  const notice = async () => {
    await direct.locator('#lost').waitFor();
    return Date.now() - frozenAt;
  };

  await take.click();
  const delays = await Promise.all([notice(), ...balanced.map(recover)]);
  console.log(`the notice, and the recoveries: ${delays.join(', ')} ms`);
  assert.ok(delays.every((delay) => delay < LIMIT_MS));

  const shownAt = await direct.locator('#foot time').getAttribute('datetime');
  assert.equal(await direct.locator('#lost time').getAttribute('datetime'), shownAt);
  assert.match(await direct.locator('#lost').innerText(), /What you see is from .* ago/);

  await direct.locator('#unanswered:has-text("no response")').waitFor();
  assert.equal(await direct.locator('.alert:has-text("Before")').count(), 1, 'the page stays');

  console.log('noticed');
  await direct.locator('#lost').waitFor({ state: 'detached' });
  for (const page of [direct, ...balanced]) await t.close(page, /ERR_|Failed to load/);
  process.exit(0);
});
