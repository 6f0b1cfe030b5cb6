// A second person acts while the first one aims at a button, presses it, or types a note, and the
// page gets the live update. With `into`, pictures go there.
import { click, group, prepare, stored, subjects, submit } from './actions.mjs';
import { assert, eventually, given, passes, settled, test, violations } from './driver.mjs';

const { base, into, width = 1280 } = given;

const silencesVersion = (versions) => versions.split('-')[1];

/** Waits until the page has loaded the present silences. A question gets no live updates. */
async function updated(page) {
  const fresh = await (await fetch(`${base}/status`)).text();
  const present = silencesVersion(fresh.match(/data-versions="([^"]*)"/)[1]);

  await eventually('the live update', async () => {
    const { topics, versions } = await page.evaluate(() => ({ ...document.body.dataset }));
    return !topics.includes('silences') || silencesVersion(versions) === present;
  });
}

/** Waits for the page that an action may lead to. */
async function released(page) {
  await page.mouse.up();
  await settled(page);
  await page.waitForLoadState();
}

async function picture(page, name) {
  assert.deepEqual(await violations(page), [], name);
  if (into) await page.screenshot({ path: `${into}/${name}-${width}.png` });
}

async function noPressedButtonUndoesAChange(page) {
  for (const { start, actions, changes } of subjects) {
    for (const action of Object.keys(actions({}))) {
      for (const [happening, change] of passes(Object.entries(changes))) {
        const it = await start();
        console.log(`${action}, and before the release: ${happening}`);

        await (await prepare(page, actions(it)[action])).hover();
        await page.mouse.down();
        await change(it);
        const before = await stored();

        await updated(page);
        await released(page);
        assert.deepEqual(await stored(), before);
      }
    }
  }
}

const ownersOf = async (name) => {
  const isOfGroup = ({ matchers }) => matchers.some(({ value }) => value === name);
  const active = (await stored()).filter((one) => isOfGroup(one) && one.status.state === 'active');

  return active.map((one) => one.createdBy);
};

async function aTakeoverAsksAndShowsTheNote(page) {
  const { name, first } = await group();

  await (await prepare(page, ['ann', `/alerts/${first}`, '[name=take]'])).hover();
  await page.mouse.down();
  await submit('/alerts', { take: first, creator: 'bob', comment: 'do not restart' });
  await updated(page);
  await released(page);
  await page.locator('#news >> text=Nothing was done').waitFor();
  await picture(page, 'refused');

  await click(page, '.acts [name=takeover]');
  await page.locator('h1:text-is("Take over this alert from bob?")').waitFor();
  assert.match(await page.locator('main').innerText(), /drops the note of bob: do not restart/);
  assert.deepEqual(await ownersOf(name), ['bob']);
  await picture(page, 'takeover');

  await click(page, '#save button');
  assert.deepEqual(await ownersOf(name), ['ann']);
}

async function anUpdateOfAnotherAlertRefusesNoClick(page) {
  const { name, first, second } = await group();

  await (await prepare(page, ['ann ', `/alerts/${first}`, '[name=take]'])).hover();
  await page.mouse.down();
  await submit('/alerts', { take: second, creator: 'bob' });
  await updated(page);
  await released(page);

  assert.deepEqual((await ownersOf(name)).sort(), ['ann', 'bob']);
  await page.locator('[name=withdraw]').waitFor();
  assert.equal(await page.locator('[name=takeover]:visible').count(), 0, 'the name is trimmed');
}

async function aTypedNoteOutlastsUpdates(page) {
  const { first, second, message } = await group();
  const note = await prepare(page, ['ann', message, '[name=comment]']);

  await note.fill('a backup is running');
  await note.blur();
  await submit('/alerts', { take: `${first},${second}`, creator: 'bob', duration: '1h' });
  await updated(page);
  assert.equal(await note.inputValue(), 'a backup is running');

  await click(page, '#save button');
  await page.locator('text=bob was first').waitFor();
  assert.match(await page.locator('main').innerText(), /not saved: a backup is running/);
}

async function backLeavesTheQuestion(page) {
  const { first, list } = await group();

  await prepare(page, ['', list, `[name=take][value="${first}"]`, '#who [name=creator]']);
  await page.goBack();
  await page.locator('#list .alert').first().waitFor();
}

async function aReturnToTheTabChangesNoPressedButton(t) {
  const { name, first } = await group();
  const page = await t.page({ width });
  await page.route(/\/events\?|-\/healthy/, () => {});
  await page.goto(`${base}/status`);
  await submit('/alerts', { take: first, creator: 'ann' });

  await (await prepare(page, ['ann', `/alerts/${first}`, '[name=withdraw]'])).hover();
  await page.mouse.down();
  await submit('/alerts', { takeover: first, creator: 'bob' });
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  await updated(page);
  await released(page);

  assert.deepEqual(await ownersOf(name), ['bob']);
  assert.equal(await page.locator('h1:has-text("Withdraw")').count(), 0);
  await t.close(page);
}

await test(async (t) => {
  const page = await t.page({ width });
  await page.goto(`${base}/status`);

  await noPressedButtonUndoesAChange(page);
  if (!given.repeats) {
    await aTakeoverAsksAndShowsTheNote(page);
    await anUpdateOfAnotherAlertRefusesNoClick(page);
    await aTypedNoteOutlastsUpdates(page);
    await backLeavesTheQuestion(page);
    await aReturnToTheTabChangesNoPressedButton(t);
  }
  await t.close(page, /status of 409/);
});
