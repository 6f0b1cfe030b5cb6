// Double clicks over a slow link, a lost connection, and two people at once.
// With `into`, pictures of the questions go there.
import { assert, eventually, given, onceShown, settled, test, violations } from './driver.mjs';
import { post, silence } from './seed.mjs';

const { base, into } = given;
const LATENCY_MS = 300;
const DOUBLE_CLICK_MS = 500;

const read = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();
const owners = async () => (await read('acknowledgements')).map((one) => one.createdBy).join();
const silences = async (comment) =>
  (await read('silences')).filter((one) => one.comment === comment);

/** A page of a person whose name the browser knows. `page.posts` counts its actions. */
async function person(t, name, options) {
  const page = await t.page(options);
  await page.addInitScript((own) => localStorage.setItem('defaultCreator', own), name);

  page.posts = 0;
  await page.route('**', async (route) => {
    const body = route.request().postData() ?? 'do=preview';
    if (!body.includes('do=preview')) page.posts += 1;

    await new Promise((done) => setTimeout(done, LATENCY_MS));
    await route.fallback().catch(() => {});
  });
  return page;
}

/** Clicks twice at once, and checks that one request results. */
async function doubleClick(page, selector, done) {
  const before = page.posts;

  await page.locator(selector).first().dblclick();
  await done();
  assert.equal(page.posts - before, 1, selector);
}

async function look(page, name) {
  assert.deepEqual(await violations(page), [], name);
  if (into) await page.screenshot({ path: `${into}/${name}.png` });
}

async function doubleClicks(t) {
  const ann = await person(t, 'ann');
  const arrives = (pattern) => () => ann.waitForURL(pattern);

  await ann.goto(`${base}/alerts`);
  const withdraw = ann.locator('.about [name=withdraw]');
  await doubleClick(ann, '.about [name=take]', () => withdraw.waitFor());
  assert.equal(await owners(), 'ann,ann');
  await doubleClick(ann, '.about [name=withdraw]', () => withdraw.waitFor({ state: 'detached' }));
  assert.equal(await owners(), '');

  await ann.goto(`${base}/silences/new?filter=rack%3Da1&comment=once`);
  await doubleClick(ann, 'button[value=save]', arrives(/done=created/));
  const [created, ...doubled] = await silences('once');
  assert.deepEqual(doubled, []);

  await doubleClick(ann, 'button[value=extend]', arrives(/done=extended/));
  await ann.locator('a:has-text("Edit")').click();
  await doubleClick(ann, 'button[value=save]', arrives(/done=updated/));
  const [{ endsAt }] = await silences('once');
  assert.equal(new Date(endsAt) - new Date(created.endsAt), 3_600_000);

  await ann.locator('summary:has-text("Expire")').click();
  await doubleClick(ann, 'button[value=expire]', arrives(/done=expired/));

  const entry = (rack) => {
    const matchers = [{ name: 'rack', value: `r${rack}`, isRegex: false }];
    return { ...created, comment: 'imported', matchers };
  };
  await ann.goto(`${base}/silences/import`);
  await ann.locator('#json').fill(JSON.stringify([1, 2, 3].map(entry)));
  await ann.locator('button[value=look]').click();
  await ann.locator('button[value=save]').waitFor();
  await doubleClick(ann, 'button[value=save]', arrives(/done=imported/));
  assert.equal((await silences('imported')).length, 3);
  await t.close(ann);
}

/** Over a fast link, the second click of a double click would hit the next page's button. */
async function fastLink(t) {
  const page = await t.page();
  await page.goto(`${base}/silences/${await silence(base, [['rack', 'c3']])}`);

  const clickedAt = Date.now();
  await page.locator('button[value=extend]').click();
  await page.waitForURL(/done=extended/, { waitUntil: 'commit' });
  assert.ok(Date.now() - clickedAt >= DOUBLE_CLICK_MS, 'the page outlasts a double click');
  await t.close(page);
}

async function twoPeople(t) {
  const [ann, bob] = [await person(t, 'ann', { width: 390 }), await person(t, 'bob')];
  const [{ fingerprint }] = await read('alerts');

  await ann.goto(`${base}/alerts/${fingerprint}`);
  await ann.route(/\/events\?|-\/healthy/, () => {});
  await ann.locator('[name=take]').click();
  await ann.locator('[name=withdraw]').waitFor();

  await bob.goto(`${base}/alerts/${fingerprint}`);
  await bob.locator('.acts [name=takeover]').click();
  await bob.locator('#save button').click();
  await eventually('bob has the alert', async () => (await owners()) === 'bob');

  await ann.locator('[name=withdraw]').click();
  await ann.locator('h1:has-text("Withdraw the acknowledgement of bob?")').waitFor();
  assert.equal(await owners(), 'bob');
  await look(ann, 'withdraw');
  await ann.locator('button:has-text("Withdraw")').click();
  await ann.locator('[name=take]').waitFor();
  assert.equal(await owners(), '');

  const id = await silence(base, [['rack', 'b2']], { comment: 'shared', createdBy: 'ann' });
  await ann.goto(`${base}/silences/${id}/edit`);
  await bob.goto(`${base}/silences/${id}/edit`);
  await bob.locator('[name=comment]').fill('widened');
  await bob.locator('button[value=save]').click();
  await bob.waitForURL(/done=updated/);

  await ann.locator('[name=comment]').fill('corrected');
  await ann.locator('button[value=save]').click();
  await ann.locator('#question:has-text("bob has changed this silence")').waitFor();
  assert.equal((await silences('widened')).length, 1);
  await look(ann, 'edit');
  await ann.locator('button[value=save]').click();
  await ann.waitForURL(/done=updated/);
  assert.equal((await silences('corrected')).length, 1);

  await t.close(ann, /status of 409/);
  await t.close(bob);
}

/** A list whose rows are held still acts on its groups, and stays live after a question. */
async function heldList(t) {
  const ann = await person(t, 'ann');
  await ann.goto(`${base}/alerts`);
  await ann.locator('.alert [name=withdraw]').click();
  await settled(ann);

  for (const [button, expected] of [['take', 'ann,ann'], ['withdraw', ''], ['take', 'ann,ann'],
    ['withdraw', '']]) {
    await ann.locator(`.about [name=${button}]`).click();
    await eventually(`${button} acts`, async () => (await owners()) === expected);
    await settled(ann);
  }

  await ann.goto(`${base}/alerts`);
  await ann.locator('[name=take][value=all]').click();
  await ann.locator('#save').waitFor();
  await settled(ann);
  await ann.goBack();

  await post(base, [{ labels: { alertname: 'Later' } }]);
  await onceShown(ann, 'the new alert', () => ann.locator('#list:has-text("Later")').count());
  await t.close(ann);
}

async function offline(t) {
  const ann = await person(t, 'ann');
  await ann.goto(`${base}/alerts`);
  await ann.route('**/alerts?*', (route) => route.abort());
  await ann.locator('.alert [name=take]').first().click();

  await ann.locator('#unanswered').waitFor();
  assert.equal(await ann.locator('.alert').count(), 2, 'the list stays');
  await look(ann, 'unanswered');

  await ann.unroute('**/alerts?*');
  await ann.locator('.alert [name=take]').first().click();
  await onceShown(ann, 'the second try counts', () => ann.locator('.alert.acknowledged').count());
  assert.equal(await ann.locator('#unanswered').count(), 0);
  await t.close(ann, /ERR_FAILED/);
}

await test(async (t) => {
  await post(base, ['a', 'b'].map((instance) => ({ labels: { alertname: 'Down', instance } })));

  await doubleClicks(t);
  await fastLink(t);
  await twoPeople(t);
  await offline(t);
  await heldList(t);
});
