// Export and import of silences, views that are kept, the line of time, a test notification.
import { readFileSync } from 'node:fs';
import { assert, eventually, given, test } from './driver.mjs';
import { expire } from './seed.mjs';

const { base } = given;
const active = async () => (await (await fetch(`${base}/api/v2/silences`)).json()).filter(({ status }) => status.state === 'active');

await test(async (t) => {
  for (const script of [true, false]) {
    const page = await t.page({ script });
    await page.goto(`${base}/silences`);
    const [download] = await Promise.all([page.waitForEvent('download'), page.locator('text=Export all as JSON').click()]);
    const text = readFileSync(await download.path(), 'utf8');
    const before = await active();
    await expire(base, before[0].id);
    await page.locator('main >> text=Import').click();
    await page.locator('#json').fill(text);
    await page.locator('[value=look]').click();
    await page.locator('#h-found').waitFor();
    assert.match(await page.locator('#h-found').innerText(), new RegExp(`^1 to import, \\d+ expired, ${before.length}`), 'one is gone, the pending one is here too');
    await page.locator('button:has-text("Import 1 silence")').click();
    await page.waitForURL(/done=imported/);
    assert.match(await page.locator('.done').innerText(), /1 silence imported/);
    const after = await active();
    assert.deepEqual(after.map(({ comment }) => comment).sort(), before.map(({ comment }) => comment).sort());
    await page.goto(`${base}/silences/import`);
    await page.locator('#json').fill('[{"matchers": 3}]');
    await page.locator('[value=look]').click();
    await page.locator('.mistake').waitFor();
    await page.goto(`${base}/history?view=notifications`);
    assert.ok((await page.locator('.timeline .at.sent').count()) > 3);
    assert.match(await page.locator('.timeline').getAttribute('aria-label'), /\d+ sent, \d+ retried, \d+ failed/);

    await page.goto(`${base}/routes`);
    await page.locator('tr:has-text("pager") summary').click();
    await page.locator('button:has-text("Yes, notify pager")').click();
    await page.locator('.trials').waitFor();
    assert.ok((await page.locator('.trials').boundingBox()).y < 400, 'the result is where one looks');
    // The result is at no address, so it must outlive the next refresh.
    if (script) {
      await page.evaluate(() => new Promise((done) => {
        document.addEventListener('shown', done, { once: true });
        document.dispatchEvent(new Event('visibilitychange'));
      }));
    }
    assert.match(await page.locator('.trials').innerText(), /Test of pager\s+✓? ?delivered/);

    // A silence is one click longer.
    const first = (await active())[0];
    await page.goto(`${base}/silences`);
    await page.locator(`[data-key="${first.id}"] button:has-text("Extend")`).click();
    await page.waitForURL(/done=extended/);
    const longer = (await active()).find(({ id }) => id === first.id);
    assert.equal(new Date(longer.endsAt) - new Date(first.endsAt), 3_600_000);
    await t.close(page, /status of 400/);
  }

  const page = await t.page();
  await page.goto(`${base}/alerts`);
  await page.locator('.more-filters > summary').click();
  await page.locator('.sevs .sev.warning').first().click();
  await page.locator('.chosen').waitFor();
  await page.locator('#views summary').click();
  await page.locator('#views input').fill('my warnings');
  await page.locator('#views button:has-text("Save")').click();
  await page.goto(`${base}/alerts`);
  await page.locator('.view a:has-text("my warnings")').click();
  await page.waitForURL(/severity/);
  await page.locator('.chosen').waitFor();
  // Backspace takes the filter back into the line.
  await page.locator('#filter').focus();
  await page.keyboard.press('Backspace');
  await eventually('it is in the line', async () => (await page.locator('#filter').inputValue()) === 'severity="warning"');
  assert.equal(await page.locator('.chosen').count(), 0);
  await page.locator('[aria-label="Forget the view my warnings"]').click();
  assert.equal(await page.locator('.view').count(), 0);
  await t.close(page);
});
