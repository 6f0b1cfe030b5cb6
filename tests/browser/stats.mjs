// The balancer's page: at a glance, in both themes, on a phone, with the keyboard, without JavaScript; changes with and without
// the right to them; it comes anew by itself. And what a browser sees when no server is left.
import { assert, eventually, given, test, violations } from './driver.mjs';

const { base, front, token } = given;
const stats = `${base}/stats`;

/** The state of a server as the CSV has it. */
async function state(server) {
  const lines = (await (await fetch(`${stats};csv`)).text()).split('\n');
  return lines.find((line) => line.split(',')[1] === server).split(',')[17];
}

const said = (page) => page.locator('p[role=status]').first().textContent();
const servers = (page) => page.locator('p.servers');
const fields = (page) => page.locator('input:not([type=hidden]), select, textarea');

/** Asks for an action on a server with the form that has them all. */
async function act(page, server, action, force = false) {
  await page.goto(`${stats};norefresh;change`);
  await page.getByRole('checkbox', { name: server, exact: true }).check();
  await page.getByRole('combobox', { name: 'Action' }).selectOption(action);
  if (force) await page.getByRole('checkbox', { name: /last usable node/ }).check();
  await page.getByRole('button', { name: 'Apply' }).click();
  return said(page);
}

async function press(page, name) {
  await page.getByRole('button', { name }).click();
  return said(page);
}

/** What does not fit or cannot be read. On a wide screen the tables must fit too. */
async function flaws(page) {
  const wide = await page.evaluate(() => [...document.querySelectorAll(innerWidth < 1400 ? 'html, .card' : 'html, .card, .scroll')]
    .filter((e) => e.scrollWidth > e.clientWidth).map((e) => `${e.className || 'page'} is ${e.scrollWidth - e.clientWidth} px too wide`));
  return [...wide, ...await violations(page)];
}

await test(async (t) => {
  const found = [];
  const views = [1400, 768, 320].flatMap((width) => [['light', width], ['dark', width]]);
  for (const [theme, width] of views) {
    const looking = await t.page({ theme, width });
    const look = async (path) => {
      await looking.goto(`${stats};norefresh${path}`);
      for (const line of await flaws(looking)) found.push(`${theme} ${width} ${path}: ${line}`);
    };
    await look('?open=counters&open=events');
    // Axe takes its time: colours differ by theme, targets by width, the other views by little.
    if ((theme === 'dark') === (width === 320) && width !== 768) {
      for (const path of ['?minutes=5', '?scope=nothing', ';change;st=DENY']) await look(path);
      await looking.request.post(stats, { form: { token } });
      await look(';change;st=DENY?why=last-server&b=alertmanager_backend&s=n1&action=drain');
    }
    await t.close(looking);
  }
  assert.deepEqual([...new Set(found)], []);

  // At a glance, without JavaScript.
  const page = await t.page({ script: false });
  const answer = await page.goto(stats);
  assert.match(answer.headers()['content-security-policy'], /default-src 'none'.*frame-ancestors 'self'/);
  assert.equal(answer.headers().refresh, '2');
  assert.equal(await page.locator('main > *').first().textContent(), 'Healthy: no problems found.');
  assert.equal(await servers(page).textContent(), '2 of 2 nodes up, 0 failed requests in the last 5 minutes');
  for (const minutes of [5, 15, 60]) {
    await page.getByRole('link', { name: `${minutes} min`, exact: true }).click();
    await eventually('three charts', async () => (await page.locator(`svg[aria-label*="last ${minutes} minutes"]`).count()) === 3);
    assert.equal(await page.locator('[aria-current=true]').textContent(), `${minutes} min`);
  }
  const odd = await page.locator('script, [style], [onclick], img').count();
  assert.equal(odd, 0);

  // These servers are no Tocsin nodes.
  assert.equal(await page.locator('.path').count(), 0);

  // A fold stays open and in view through refreshes.
  const table = page.locator('table').first();
  assert.ok(await table.isHidden());
  await page.getByRole('link', { name: 'All counters' }).click();
  await page.waitForURL(/open=counters$/);
  await page.waitForEvent('load');
  await eventually('the counters are in view', async () => (await table.boundingBox())?.y < 500);
  await page.getByRole('link', { name: 'All counters' }).click();
  await table.waitFor({ state: 'hidden' });

  // It comes anew, until it is told not to. Meanwhile it has no field that could lose its content.
  assert.equal(await fields(page).count(), 0);
  const seen = await page.locator('footer p').first().textContent();
  await eventually('the page comes anew', async () => (await page.locator('footer p').first().textContent()) !== seen);
  await page.getByRole('link', { name: 'Do not refresh' }).click();
  await page.getByRole('link', { name: 'Refresh automatically' }).waitFor();

  // Without the token: no buttons, and who posts a form anyway changes nothing.
  await page.goto(`${stats};change`);
  assert.equal(await page.locator('.card button, select').count(), 0);
  const posted = await page.request.post(stats, { form: { s: 'n1', b: 'alertmanager_backend', action: 'maint' }, maxRedirects: 0 });
  assert.match(posted.headers().location, /st=DENY/);
  assert.equal(await state('n1'), 'UP');

  // Signing in, by keyboard. What is typed stays while another page comes anew twice.
  await page.goto(`${stats};norefresh`);
  await page.locator('.card').first().getByRole('link', { name: /Sign in/ }).click();
  assert.match(await page.locator('.panel').textContent(), /tocsin lb token/);
  await page.getByLabel('Admin token').fill('wrong');
  assert.match(await press(page, 'Sign in'), /refused: that is not the admin token/);
  assert.equal((await page.goto(`${stats};change`)).headers().refresh, undefined);
  await page.locator('[name=token]:focus').waitFor();
  await page.keyboard.type(token);
  const other = await t.page();
  await other.goto(stats);
  for (let n = 0; n < 2; n++) await other.waitForEvent('load');
  await t.close(other);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Drain: n1' }).waitFor();
  assert.equal(page.url(), stats);
  assert.equal(await fields(page).count(), 0);

  // The buttons of the cards. A drained server is no alarm; the last one needs a second press.
  await page.goto(`${stats};norefresh`);
  assert.ok(await page.getByRole('button', { name: 'Ready: n1' }).isDisabled());
  assert.equal(await press(page, 'Drain: n1'), 'n1 is draining.');
  assert.equal(await state('n1'), 'DRAIN');
  assert.match(await servers(page).textContent(), /^1 of 2 nodes up: n1 has been draining for \d+ (s|min);/);
  assert.equal(await page.locator('.warn, .down').count(), 0);
  assert.match(await press(page, 'Maintenance: n2'), /refused: n2 is the last usable node/);
  assert.equal(await state('n2'), 'UP');
  assert.equal(await press(page, 'Take n2 out anyway'), 'n2 is in maintenance.');
  assert.match(await servers(page).textContent(), /^No node accepts requests/);

  // A browser that meets no server is led to the page.
  for (const [theme, width] of [['light', 1400], ['dark', 320]]) {
    const visitor = await t.page({ theme, width, servers: [front] });
    assert.equal((await visitor.goto(front)).status(), 503);
    assert.deepEqual(await flaws(visitor), []);
    await visitor.getByRole('link', { name: 'stats page' }).click();
    assert.match(await servers(visitor).textContent(), /^No node accepts requests/);
    await t.close(visitor, /503/);
  }
  assert.equal(await (await fetch(front)).text(), 'no server is available\n');
  assert.equal(await press(page, 'Ready: n1'), 'n1 is ready.');
  assert.equal(await press(page, 'Ready: n2'), 'n2 is ready.');

  // The form with all actions does nothing unasked, and keeps what was chosen when it is refused.
  await page.locator('.card').first().getByRole('link', { name: 'More' }).click();
  assert.match(await press(page, 'Apply'), /Nothing was changed/);
  assert.equal(await act(page, 'n1', 'maint'), 'n1 is in maintenance.');
  assert.equal(await state('n1'), 'MAINT');
  assert.match(await servers(page).textContent(), /^1 of 2 nodes up/);
  assert.match(await act(page, 'n2', 'maint'), /refused/);
  assert.equal(await state('n2'), 'UP');
  assert.ok(await page.getByRole('checkbox', { name: 'n2', exact: true }).isChecked());
  assert.equal(await page.getByRole('combobox', { name: 'Action' }).inputValue(), 'maint');
  assert.equal(await act(page, 'n2', 'maint', true), 'n2 is in maintenance.');
  assert.equal(await state('n2'), 'MAINT');
  assert.equal(await act(page, 'n1', 'ready'), 'n1 is ready.');
  // How it went is told once: the page that comes by itself is the plain one.
  await page.goto(stats);
  await Promise.all([page.waitForURL(/st=DONE/), page.getByRole('button', { name: 'Ready: n2' }).click()]);
  await eventually('the word goes away', async () => page.url() === stats);
  await eventually('both are up', async () => (await state('n1')).startsWith('UP') && (await state('n2')).startsWith('UP'));

  // Tab reaches the form's button, and then those of the last card.
  await page.goto(`${stats};change`);
  for (const name of ['Apply', 'Maintenance: n2']) {
    const isFocused = () => page.getByRole('button', { name }).evaluate((e) => e === document.activeElement);
    for (let n = 0; n < 40 && !(await isFocused()); n++) await page.keyboard.press('Tab');
    assert.ok(await isFocused(), `${name} is reached by Tab`);
  }
  await t.close(page);
  console.log('the page of the balancer');
});
