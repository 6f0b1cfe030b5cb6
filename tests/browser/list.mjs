// The Alerts page: a short row for each alert, below a line of state that stays true.
import { assert, eventually, given, test, violations } from './driver.mjs';
import { post } from './seed.mjs';

const { base } = given;
const SCREEN = { width: 1440, height: 900 };
const DESCRIPTION = 'The file system of db-1 has only 2 % left.';

const alert = (alertname, labels) => ({
  labels: { alertname, severity: 'critical', cluster: 'prod', instance: 'db-1', ...labels },
  annotations: { summary: 'A disk fills.', description: DESCRIPTION, runbook_url: `${base}/help` },
  endsAt: new Date(Date.now() + 3_600_000).toISOString(),
});

const state = (page) => page.locator('#state').innerText();
const boxes = (page) =>
  page
    .locator('.alert')
    .evaluateAll((rows) => rows.map((row) => row.getBoundingClientRect().toJSON()));

async function anEmptyPageIsNotCalm(t) {
  const page = await t.page({ script: false });
  await page.goto(base);

  assert.match(await page.locator('#state .off').innerText(), /No alerts have arrived/);
  await t.close(page);
}

async function aHiddenTabCounts(t) {
  const page = await t.page();
  await page.clock.install();
  await page.addInitScript(() => Object.defineProperty(document, 'hidden', { value: true }));
  await page.goto(base);
  assert.match(await page.title(), /^\(0\)/);

  const pairs = ['A', 'B', 'C', 'D'].map((name) => [alert(name), alert(name, { cluster: 'dev' })]);
  const twins = ['blue', 'green'].map((slot) => alert('E', { slot }));
  await post(base, [...pairs.flat(), ...twins, alert('Night')]);
  await page.clock.fastForward(30_000);

  await eventually('the title counts', async () => (await page.title()).startsWith('(10)'));
  await t.close(page);
}

async function tenAlertsFit(t) {
  const page = await t.page({ ...SCREEN, script: false });
  await eventually('all are delivered', async () => {
    await page.goto(base);
    return (await state(page)).includes('All due alerts are delivered; 1 muted, 0 waiting.');
  });
  assert.match(await state(page), /10 alerts in 5 groups\s+10 critical/);
  assert.match(await state(page), /10 without owner\s+Last alerts /);

  const rows = await boxes(page);
  assert.equal(rows.filter(({ bottom, height }) => bottom <= 900 && height < 45).length, 10);

  const texts = await page.locator('.group:has(h2:text-is("E")) .alert').allInnerTexts();
  assert.deepEqual(texts.map((text) => /slot=(\w+)/.exec(text)[1]).sort(), ['blue', 'green']);
  assert.match(texts[0], /^prod\s+db-1\s.*2 % left.*Runbook/s);

  const badges = await page
    .locator('.environment, .sev')
    .evaluateAll((all) => all.map((badge) => getComputedStyle(badge).backgroundColor));
  assert.equal(new Set(badges).size, 3, 'two environments and one severity');

  const first = page.locator('.alert').first();
  assert.doesNotMatch(await first.innerText(), /A disk fills/);
  await first.locator('.description').click();
  assert.match(await first.innerText(), /A disk fills/);
  await t.close(page);
}

async function marksFollowInAHeldList(t, width, name, total) {
  const page = await t.page({ width });
  await page.goto(base);
  await page.locator('.description').first().click();
  assert.deepEqual(await violations(page), []);

  // A selection holds the list for any time.
  await page.locator('.group h2').first().selectText();
  const before = await boxes(page);
  await post(base, [alert(name, { instance: 'db-2' })]);

  const group = page.locator(`.group:has(h2:text-is("${name}"))`);
  await group.locator('.receiver.waiting:has-text("1 of 3 alerts")').waitFor();
  await page.locator(`#state:has-text("${total} critical")`).waitFor();
  assert.deepEqual(await boxes(page), before);
  await t.close(page);
}

async function aHangingRequestEndsTheAllClear(t) {
  const page = await t.page();
  await page.goto(base);
  await post(base, [alert('Hangs')]);

  await page.locator('#state .off:has-text("1 due alert is undelivered")').waitFor();
  await t.close(page);
}

async function historyKeepsTheZone(t) {
  const page = await t.page({ zone: 'Asia/Tokyo' });
  await page.goto(`${base}/history`);
  await page.evaluate(
    () =>
      new Promise((done) => {
        document.addEventListener('shown', () => done());
        document.querySelector('[data-refresh]').click();
      }),
  );

  assert.equal(await page.locator('[name=zone]').inputValue(), 'Asia/Tokyo');
  await t.close(page);
}

async function aLongTextGetsTwoLinesAndOpens(t) {
  const annotations = { description: `${DESCRIPTION} `.repeat(12) };
  await post(base, [{ ...alert('Long'), annotations }]);

  const page = await t.page({ ...SCREEN, script: false });
  const text = page.locator('.alert .description');
  const lines = () =>
    text.evaluate((one) => one.clientHeight / parseFloat(getComputedStyle(one).lineHeight));

  await eventually('the alert is listed', async () => {
    await page.goto(`${base}/alerts?filter=alertname%3DLong`);
    return (await text.count()) === 1;
  });
  assert.equal(Math.round(await lines()), 2);

  await text.click();
  assert.ok((await lines()) > 3);
  await t.close(page);
}

async function aHeldListStrikesWhatIsNoLongerShared(t) {
  const hosts = ['db-1', 'db-2', 'db-3'].map((instance) => alert('Shared', { instance }));
  await post(base, hosts);

  const page = await t.page();
  await eventually('the cluster is shared', async () => {
    await page.goto(`${base}/alerts?filter=alertname%3DShared`);
    return (await page.locator('.all-share:has-text("prod")').count()) === 1;
  });
  assert.deepEqual(await violations(page), []);

  await page.locator('.group h2').selectText();
  await post(base, [alert('Shared', { cluster: 'dev' })]);
  await page.locator('.all-share[data-gone]').waitFor();
  await t.close(page);
}

await test(async (t) => {
  await anEmptyPageIsNotCalm(t);
  await aHiddenTabCounts(t);
  await tenAlertsFit(t);
  await marksFollowInAHeldList(t, 1440, 'A', 11);
  await marksFollowInAHeldList(t, 320, 'B', 12);
  await aHangingRequestEndsTheAllClear(t);
  await historyKeepsTheZone(t);
  await aLongTextGetsTwoLinesAndOpens(t);
  await aHeldListStrikesWhatIsNoLongerShared(t);
});
