// The form of silences: annotations, the first day of the week, the command line; and the button that copies.
// With `device`, every form of the pages is used by keyboard alone, or by mouse.
import { assert, eventually, given, test, violations } from './driver.mjs';
import { post } from './seed.mjs';

const { base } = given;
const fresh = `${base}/silences/new?filter=${encodeURIComponent('{team="form"}')}`;

async function everyField(t) {
  for (const script of [true, false]) {
    const page = await t.page({ script });
    const names = page.locator('[name=annotation]');
    const notes = page.locator('[name=note]');
    await page.goto(fresh);
    await page.locator('[name=creator]').fill('nina');
    await page.locator('[name=comment]').fill('new disks');
    await page.locator('summary:has-text("Annotations")').click();
    await names.first().fill('ticket');
    await notes.first().fill('OPS-1 = urgent');
    await page.locator('button:text-is("Preview")').last().click();
    await eventually('there is room for another', async () => (await names.count()) === 2);
    await names.last().fill('ticket');
    await notes.last().fill('OPS-2');
    await page.locator('button:has-text("Create")').click();
    await eventually('a name is refused twice', async () => /same name/.test(await page.locator('#w-annotations').innerText()));
    await names.nth(1).fill('room');
    await page.locator('button:has-text("Create")').click();
    await page.waitForURL(/done=created/);
    const id = page.url().match(/silences\/([0-9a-f-]{36})/)[1];
    const stored = async () => (await (await fetch(`${base}/api/v2/silence/${id}`)).json()).annotations;
    assert.deepEqual(await stored(), { room: 'OPS-2', ticket: 'OPS-1 = urgent' });
    await page.locator('a:has-text("Edit")').click();
    await names.first().fill('');
    await notes.first().fill('');
    await page.locator('button:has-text("Update")').click();
    await page.waitForURL(/done=updated/);
    assert.deepEqual(await stored(), { ticket: 'OPS-1 = urgent' });
    await t.close(page, /status of 400/);
  }

  const page = await t.page();
  // As Alertmanager's page has left it, which reads it again when somebody goes back.
  await page.goto(`${base}/settings`);
  await page.evaluate(() => localStorage.setItem('firstDayOfWeek', '"Monday"'));
  await page.reload();
  const day = page.locator('[name=firstDayOfWeek]');
  assert.equal(await day.locator(':checked').innerText(), 'Monday');
  await day.selectOption('Saturday');
  assert.equal(await page.evaluate(() => JSON.parse(localStorage.getItem('firstDayOfWeek'))), 'Saturday');
  await page.goto(`${base}/silences/new`);
  const week = page.locator('[data-week]');
  assert.equal(await week.innerText(), 'Saturday 9:00');
  await page.locator('[name=name]').first().fill('team');
  await page.locator('[name=value]').first().fill('form');
  await page.locator('[name=length]').focus();
  await eventually('the preview is there', async () => /No affected/.test(await page.locator('#preview').innerText()));
  assert.equal(await week.innerText(), 'Saturday 9:00');
  await week.click();
  await eventually('it ends on a Saturday', async () => new Date(`${await page.locator('[name=ends]').inputValue()}Z`).getUTCDay() === 6);

  // The command line has what was typed before it was opened, and after.
  const line = page.locator('.cli pre').first();
  await page.locator('[name=creator]').fill('nina');
  await page.locator('.cli summary').click();
  await eventually('the name is in it', async () => /--author=nina/.test(await line.innerText()));
  await page.locator('[name=comment]').fill('why');
  await page.locator('[name=creator]').focus();
  await eventually('the comment is in it', async () => /--comment=why/.test(await line.innerText()));
  assert.deepEqual(await violations(page), []);

  await page.goto(`${base}/config`);
  const shown = await page.locator('.code code').allTextContents();
  await page.locator('button:has-text("Copy")').click();
  await page.locator('button:has-text("Copied")').waitFor();
  await page.goto(`${base}/silences/import`);
  await page.locator('#json').focus();
  await page.keyboard.press('Control+V');
  assert.equal(await page.locator('#json').inputValue(), `${shown.join('\n')}\n`);
  await t.close(page);

  const bare = await t.page({ script: false });
  await bare.goto(`${base}/config`);
  assert.equal(await bare.locator('button:visible').count(), 0, 'nothing is offered that needs a script');
  await t.close(bare);
}

const api = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();
const minutes = (from, to) => Math.round((new Date(to) - new Date(from)) / 60_000);

/** Reaches controls with Tab and Shift+Tab, or with the pointer. */
function user(page) {
  const hasMouse = given.device === 'mouse';
  const find = (selector) => page.locator(`${selector} >> visible=true`).first();
  const reach = async (selector) => {
    const key = (node) => {
      if (node === document.activeElement) return '';
      return node.compareDocumentPosition(document.activeElement) & Node.DOCUMENT_POSITION_FOLLOWING ? 'Shift+Tab' : 'Tab';
    };
    for (let presses = 0; presses < 200; presses += 1) {
      const next = await find(selector).evaluate(key);
      if (!next) return;
      await page.keyboard.press(next);
    }
    assert.fail(`Tab does not reach ${selector}`);
  };

  return {
    open: (path) => page.goto(`${base}/${path}`),
    async see(selector) {
      await find(selector).waitFor();
      await page.waitForLoadState();
    },
    async press(selector, key = 'Enter') {
      if (hasMouse) return find(selector).click();
      await reach(selector);
      return page.keyboard.press(key);
    },
    async type(selector, text) {
      await (hasMouse ? find(selector).click() : reach(selector));
      await page.keyboard.press('Control+A');
      await page.keyboard.insertText(text);
    },
    async choose(selector, label) {
      if (hasMouse) return find(selector).selectOption({ label });
      await reach(selector);
      const steps = await find(selector).evaluate((node, text) => [...node.options].findIndex((one) => one.text === text) - node.selectedIndex, label);
      for (let step = 0; step < Math.abs(steps); step += 1) await page.keyboard.press(steps > 0 ? 'ArrowDown' : 'ArrowUp');
    },
  };
}

async function silenceForms(page, me) {
  const saved = async (done) => {
    await me.see(`.done:has-text("${done}")`);
    const { startsAt, endsAt } = await api(`silence/${page.url().match(/[0-9a-f-]{36}/)[0]}`);
    return minutes(startsAt, endsAt);
  };
  const open = async () => {
    await me.open('silences/new?filter=team=form&creator=nina&comment=work');
    await me.see('legend:has-text("Asia/Tokyo")');
  };

  for (const [text, computed, expected] of [['tomorrow 9:00 to 12:00', '3h', 180], ['15m', '15m', 15]]) {
    await open();
    await me.type('[name=length]', text);
    await (given.device === 'mouse' ? me.press('[name=creator]') : page.keyboard.press('Tab'));
    await page.locator(`[name=was_length][value="${computed}"]`).waitFor({ state: 'attached' });
    await me.press('[value=save]');
    assert.equal(await saved('created'), expected, text);
  }

  // The form is sent before the node has computed the end.
  await open();
  const isSave = (route) => route.request().postData()?.includes('do=save');
  await page.route('**/silences/new', (route) => isSave(route) && route.fallback());
  await me.press('[name=quick][value="4h"]');
  await me.press('[value=save]');
  assert.equal(await saved('created'), 240);

  await me.press('a:text-is("Edit")');
  await me.see('legend:has-text("Asia/Tokyo")');
  await me.type('[name=length]', '1h');
  await me.press('[value=save]');
  assert.equal(await saved('updated'), 60);
  await me.press('[value=extend]');
  assert.equal(await saved('extended'), 120);
  await me.press('.ask summary');
  await me.press('[value=expire]');
  await saved('expired');

  await me.open('silences');
  await me.press('.silence [value=extend]');
  assert.equal(await saved('extended'), 75);
  const exported = JSON.stringify(await api('silences'));
  await me.open('silences');
  await me.press('.pick', 'Space');
  await me.press('#bulk summary');
  await me.press('#bulk [value=expire]');
  await me.see('text=1 silence expired');

  await me.open('silences/import');
  await me.type('#json', exported);
  await me.press('[value=look]');
  await me.see('#h-found');
  await me.press('[value=save]');
  await me.see('text=1 silence imported');
}

async function acknowledgementForms(page, me) {
  const owns = (name, length) => eventually(`${name} has one alert for ${length} min`, async () => {
    const all = await api('acknowledgements');
    const silence = all.length === 1 && await api(`silence/${all[0].silenceID}`);
    return silence.createdBy === name && minutes(silence.updatedAt, silence.endsAt) === length;
  });
  const confirm = async (name, length) => {
    await me.see('#who');
    await me.type('[name=creator]', name);
    await me.choose('[name=duration]', length);
    await me.press('.save button');
    await me.see(`.owner:has-text("${name}")`);
  };

  await me.open('alerts?filter=Down');
  await me.press('.pick', 'Space');
  await me.press('text=Acknowledge selected');
  await confirm('ann', '1 h');
  await owns('ann', 60);

  await me.open('acknowledgements');
  await me.press('.pick', 'Space');
  await me.press('text=Take over selected');
  await confirm('bob', '12 h');
  await owns('bob', 720);

  await me.open('settings');
  await me.type('[name=defaultCreator]', 'eve');
  await me.type('[name=leaveOut]', 'pod');
  await me.choose('[name=theme]', 'dark');
  await me.see('html[data-theme=dark]');

  await me.open(`alerts/${(await api('acknowledgements'))[0].fingerprint}`);
  await me.choose('[name=duration]', '30 min');
  await me.press('.acts [name=takeover]');
  await me.see('h1:has-text("Take over this alert from bob?")');
  await me.press('#save button');
  await owns('eve', 30);
  await me.press('.episode summary');
  await me.see('dd:has-text("acknowledged by eve until")');
  assert.doesNotMatch(await page.locator('main').innerText(), /UTC/, 'all times are in one zone');

  await me.open('acknowledgements');
  await me.press('.silence [name=withdraw]');
  await me.see('text=No acknowledgements');
  await me.open('alerts?filter=Down');
  await me.press('.alert [name=take]');
  await owns('eve', 480);
  await me.press('.pick', 'Space');
  await me.press('text=Silence selected');
  await me.see('text=Affected alerts: 1');
}

async function otherForms(page, me) {
  for (const path of ['silences', 'acknowledgements', 'groups', 'history', 'report', 'alerts']) {
    await me.open(path);
    if (['history', 'alerts'].includes(path)) await me.press('.more-filters > summary');
    await me.type('#filter', 'nothing');
    await me.press('.filters button');
    await page.waitForURL(/filter=nothing/);
    await me.see('text=match this filter');
  }

  await me.press('#views summary');
  await me.type('#views input', 'mine');
  await me.press('#views form button');
  await me.see('.view:has-text("mine")');

  await me.open('routes');
  await me.type('#labels', 'team=db');
  await me.press('.filters button');
  await me.see('#answer:has-text("db-oncall")');
  await me.press('.ask summary');
  await me.press('.ask button');
  await me.see('.trials .sent');

  await eventually('the heartbeat is known', async () => (await (await fetch(`${base}/status`)).text()).includes('name="forget"'));
  await me.open('status');
  await me.press('[name=forget]');
  await me.see('text=No source of');
}

async function everyForm(t) {
  const alerts = [['Down', 'a'], ['Down', 'b'], ['Watchdog', 'c']];
  await post(base, alerts.map(([alertname, instance]) => ({ labels: { alertname, instance }, endsAt: '2099-01-01T00:00:00Z' })));

  const all = [silenceForms, acknowledgementForms, otherForms];
  for (const forms of given.onlyAcknowledgements ? [acknowledgementForms] : all) {
    const page = await t.page({ zone: 'Asia/Tokyo' });
    await forms(page, user(page));
    await t.close(page);
  }
}

await test(given.device ? everyForm : everyField);
