// Every action on an acknowledgement or a silence, from a page that has missed a second person's
// change. No action may undo that change. With `into`, pictures of the questions go there.
import { prepare, stored, subjects } from './actions.mjs';
import { assert, given, settled, test, violations } from './driver.mjs';

const { base, into, width = 1280 } = given;

/** Returns the text of the page that follows the last click. */
async function actLate(page, action, change) {
  const button = await prepare(page, action);

  await change();
  const before = await stored();

  await button.click();
  await settled(page);
  const notice = page.locator('main :is(.banner.odd, .done, #question)').first();
  await notice.waitFor();
  assert.deepEqual(await stored(), before);
  return notice.innerText();
}

await test(async (t) => {
  const page = await t.page({ width });
  const pictured = new Set();

  await page.route(/\/events\?|-\/healthy/, () => {});
  await page.goto(`${base}/status`);

  for (const { start, actions, changes } of subjects) {
    for (const action of Object.keys(actions({}))) {
      for (const [happening, change] of Object.entries(changes)) {
        const it = await start();
        console.log(`${happening}, then: ${action}`);

        const notice = await actLate(page, actions(it)[action], () => change(it));
        assert.match(notice, happening === 'bob expires' ? /bob|already/ : /bob/);

        const title = await page.title();
        if (pictured.has(title)) continue;
        pictured.add(title);
        assert.deepEqual(await violations(page), [], action);
        if (into) await page.screenshot({ path: `${into}/stale-${width}-${pictured.size}.png` });
      }
    }
  }
  await t.close(page, /status of 409/);
});
