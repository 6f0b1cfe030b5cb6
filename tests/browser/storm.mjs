// A storm: its cause is on the first screen, nothing moves under the pointer, and a silence covers what its button says.
// With `shift`, that shift acknowledges or takes over the `count` alerts that tests/e2e/cluster/on_call.rs has posted.
// With `into`, pictures of what people see go there.
import { assert, eventually, given, passes, test, violations } from './driver.mjs';
import { expire, post, storm } from './seed.mjs';

const { base, count: stormSize, into } = given;
const api = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();
const group = (page, name) => page.locator(`.group:has(h2:text-is("${name}"))`);
const look = async (page, name) => into && page.screenshot({ path: `${into}/${name}.png` });
const created = async (page) => {
  await page.waitForURL(/done=created/);
  const made = await api(`silence/${page.url().match(/silences\/([0-9a-f-]{36})/)[1]}`);
  // Read first: the page follows the silence's end.
  const shown = await page.locator('main').innerText();
  await expire(base, made.id);
  return { ...made, shown };
};

async function causeIsOnTheFirstScreen(t) {
  const modes = [['light', true], ['dark', true], ['light', false]];
  const screens = [[1400, 800], [360, 740]].flatMap((size) => modes.map((mode) => [size, mode]));

  for (const [[width, height], [theme, script]] of passes(screens)) {
    const page = await t.page({ width, height, theme, script });
    for (const view of ['', 'by=rack', 'filter=severity=critical', 'sort=oldest']) {
      await page.goto(`${base}/alerts?${view}`);
      const first = page.locator('.group').first().locator('summary').first();
      assert.match(await first.innerText(), /SwitchDown/, view);
      const box = await first.boundingBox();
      assert.ok(box.y + box.height <= height, `${view}: the cause is at ${box.y} px`);
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth > innerWidth), false, view);
      if (script && theme === 'light') console.log(`${width} px, /alerts?${view}: the cause is at ${Math.round(box.y)} px`);
      if (script && !view) assert.deepEqual(await violations(page), [], view);
      if (script) await look(page, `storm-${theme}-${width}-${view.slice(0, 2)}`);
    }
    await page.goto(base);
    for (const line of await page.locator('.group, .folded').all()) assert.ok((await line.boundingBox()).height < 45, 'one line');
    assert.match(await page.locator('.overview').innerText(), /rack=r12 5\d %/);
    const common = await page.locator('.overview a:has-text("rack=r12")').getAttribute('href');
    assert.match(decodeURIComponent(common), /^(?=.*rack="r12")(?=.*=alertname)/);
    await group(page, 'NodeDown').locator('summary').first().click();
    assert.equal(await group(page, 'NodeDown').locator('.alert .description').first().innerText(), 'NodeDown on node-11', 'the oldest first');
    if (script) await look(page, `open-${theme}-${width}`);
    assert.equal(await page.locator('.folded').count(), 3);
    await page.locator('.folded:has-text("20 × CertificateExpired")').click();
    await eventually('the old ones are listed', async () => (await page.locator('.alert:visible').count()) === 20);
    await t.close(page);
  }
}

async function nothingMoves(t) {
  const page = await t.page({ width: 1400, height: 800 });
  await page.goto(base);
  await group(page, 'PostgresDown').locator('summary').first().click();
  await page.evaluate(() => {
    globalThis.shifts = [];
    new PerformanceObserver((list) => {
      // The marks and the line of state change their words, but must move nothing else.
      const moved = list.getEntries().flatMap(({ sources }) => sources.map(({ node }) => node));
      const isLive = (node) => (node?.closest ? node : node?.parentNode)?.closest('[data-live]');
      const shown = (node) => (node?.outerHTML ?? node?.data ?? '').slice(0, 120);
      shifts.push(...moved.filter((node) => !isLive(node)).map(shown));
    }).observe({ type: 'layout-shift' });
  });
  let x = 0;
  const whileLooking = (what, ask) => eventually(what, async () => {
    await page.mouse.move(100 + (x += 1) % 50, 400);
    return ask();
  });
  const order = () => page.locator('.group h2').allInnerTexts();
  const before = await order();
  await page.locator('.pick:visible').first().check();
  await page.locator('#pick:visible').waitFor();
  const all = storm();
  const [first] = all.filter(({ labels }) => labels.alertname === 'SwitchDown');
  const earlier = { ...first, labels: { ...first.labels, alertname: 'PowerLost' }, startsAt: new Date(Date.now() - 3.6e6).toISOString() };
  const ended = (alerts) => alerts.map((one) => ({ ...one, endsAt: new Date().toISOString() }));
  await post(base, [earlier, ...ended(all.filter(({ labels }) => labels.alertname === 'EtcdMemberDown'))]);
  await whileLooking('the new group is announced', async () => /New: PowerLost/.test(await page.locator('#news').innerText()));
  await whileLooking('the one that is gone is marked', async () => (await page.locator('.group[data-gone]').count()) === 1);
  const refused = { ...first, labels: { ...first.labels, alertname: 'Refused', team: 'dead' } };
  await post(base, [refused]);
  await whileLooking('the new warning is shown', async () => /dead .* are failing\. Since .* 1 alert is not delivered.*refused/s.test(await page.locator('#news').innerText()));
  await look(page, 'news');
  assert.deepEqual(await order(), before);
  assert.deepEqual(await page.evaluate(() => shifts), []);
  await page.locator('#news button').click();
  await eventually('the new order is shown', async () => (await order())[0] === 'PowerLost');
  await eventually('shifts are noticed', () => page.evaluate(() => shifts.length));
  assert.equal(await page.locator('#banners .banner.bad').count(), 1);
  assert.equal(await page.locator('.pick:checked').count(), 1);

  // Nobody looks at a screen on the wall: it follows by itself.
  await post(base, ended([earlier, refused]));
  await eventually('the cause is first again', async () => (await order())[0] === 'SwitchDown');
  await page.goto(`${base}/alerts?filter=PowerLost`);
  await eventually('what has ended is found', async () => {
    await page.reload();
    return /Resolved in the last week.*PowerLost.*resolved/s.test(await page.locator('main').innerText());
  });
  await t.close(page);
}

async function silencesCoverWhatWasChosen(t, script) {
  const page = await t.page({ script, width: 360, height: 740, zone: 'Europe/Berlin' });
  await page.goto(`${base}/alerts?filter=HTTPErrorsHigh`);
  await page.locator('.group:has-text("shop-chat") >> text=Silence group').click();
  assert.match(await page.locator('#preview').innerText(), /Affected alerts: 2\s+critical 2 × HTTPErrorsHigh in eu-1\/staging for shop-chat/);
  assert.equal(await page.locator('#beyond').innerText(), '');
  await page.locator('#matchers > summary').click();
  await page.locator('.matcher:has([value=staging]) [aria-label="Remove env"]').click();
  await eventually('others are named', async () => /also silences 8 alerts.*8 of group .*HTTPErrorsHigh.* for shop-pager/s.test(await page.locator('#beyond').innerText()));
  await look(page, `beyond-${script}`);

  // What is missing has the focus, and is named where one looks.
  await page.locator('[name=comment]').fill('');
  await page.locator('button:has-text("Create")').click();
  await page.locator('[name=creator][aria-invalid]:focus').waitFor();
  const { y } = await page.locator('#w-creator:has-text("Enter your name")').boundingBox();
  assert.ok(0 < y && y < 720, `the message is at ${y} px`);
  await page.keyboard.type('nina');
  await page.keyboard.press('Enter');
  await page.locator('[name=comment][aria-invalid]:focus').waitFor();
  await look(page, `missing-${script}`);
  await page.keyboard.type('new switch');
  await page.locator('[name=length]').fill('tomorrow 9am to 11am');
  await page.keyboard.press('Enter');
  const { startsAt, endsAt, shown } = await created(page);
  const hour = (at) => new Date(at).toLocaleString('en-GB', { timeZone: script ? 'Europe/Berlin' : 'UTC', timeStyle: 'short' });
  assert.deepEqual([startsAt, endsAt].map(hour), ['09:00', '11:00']);
  assert.match(shown, script ? /09:00:00 CES?T/ : /09:00:00 UTC/);

  // Enter does not store matchers that nobody has seen the preview of.
  await page.goto(`${base}/silences/new?creator=nina&comment=rack`);
  await page.locator('[name=name]:focus').waitFor();
  await page.keyboard.type('rack');
  if (!script) {
    await page.locator('[name=value]').fill('r12');
    await page.keyboard.press('Enter');
    await page.locator('#preview >> text=× NodeDown').waitFor();
  }
  await t.close(page, /status of 400/);
}

async function fewKeysSilenceTheCause(t) {
  const page = await t.page({ width: 1400, height: 800 });
  await page.goto(`${base}/settings`);
  await page.locator('[name=defaultCreator]').fill('omar');
  await page.keyboard.press('Tab');
  await page.goto(base);
  for (const key of ['j', 'n', 'k', 'o']) await page.keyboard.press(key);
  assert.match(await page.locator('.alert[data-at]').innerText(), /switch of rack r12/);
  await page.keyboard.press('s');
  await page.locator('[name=comment]:focus').waitFor();
  await look(page, 'form');
  await page.keyboard.press('Enter');
  const made = await created(page);
  assert.deepEqual([made.createdBy, made.matchers[0].value], ['omar', 'SwitchDown']);
  await t.close(page);
}

/** Somebody whose name the browser does not know yet, and who has three clicks. */
async function startShift(t) {
  const { width, shift } = given;
  const page = await t.page({ width, height: 760 });
  await page.goto(base);

  let clicks = 0;
  const click = async (selector) => {
    clicks += 1;
    assert.ok(clicks <= 3, `click ${clicks}: ${selector}`);
    await page.locator(selector).click();
  };
  const sees = async (name, selector) => {
    await page.locator(selector).first().waitFor();
    await look(page, `${shift}-${name}-${width}`);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth > innerWidth), false, name);
    if (width < 500 && shift === 'day') assert.deepEqual(await violations(page), [], name);
  };
  const signs = async (name) => {
    await page.locator('[name=creator]:focus').waitFor();
    await page.keyboard.type(name);
    await click('.save button');
    await sees('done', `.owner:has-text("${name} ${stormSize}")`);

    const owners = (await api('acknowledgements')).map(({ createdBy }) => createdBy);
    assert.deepEqual([owners.length, ...new Set(owners)], [stormSize, name]);
  };
  return { page, click, sees, signs };
}

async function nightShiftAcknowledges(t) {
  const { page, click, sees, signs } = await startShift(t);
  await sees('storm', 'summary .escalates');

  const counts = await page.locator('.group').evaluateAll((all) => all.map(({ dataset }) => Number(dataset.count)));
  assert.equal(counts.length, 15, 'escalation adds no group');
  assert.equal(counts.reduce((sum, count) => sum + count), (await api('alerts')).length, 'each alert is listed once');
  assert.match(await page.locator('.alert .escalates').first().textContent(), /escalates to director in \d+ min/);

  await click(':is(.all-share, .overview) .chip:has-text("zone=fra2")');
  await sees('names', '.chosen:has-text("fra2")');
  await click(`button:has-text("Acknowledge all ${stormSize}")`);
  await sees('form', `h1:has-text("Acknowledge these ${stormSize} alerts?")`);
  assert.match(await page.locator('#alerts').innerText(), new RegExp(`${stormSize / 5}\\s×\\sHostDown`));
  await signs('nina');
  assert.equal(await page.locator('.escalates').count(), 0);
  await t.close(page);
}

async function dayShiftTakesOver(t) {
  const { page, click, sees, signs } = await startShift(t);
  await click('.owner:has-text("nina") button');
  await sees('form', `h1:has-text("Take over these ${stormSize} alerts from nina?")`);
  await signs('omar');

  await page.goto(`${base}/acknowledgements`);
  await sees('tab', '.tabs a:has-text("active 0")');
  await t.close(page);
}

async function smallStorm(t) {
  await post(base, storm());
  await eventually('all nodes have all groups', async () => {
    const counts = await Promise.all(given.nodes.map(async (node) => (await (await fetch(`${node}/api/v2/alerts/groups`)).json()).length));
    return counts.every((count) => count === 21);
  });
  await causeIsOnTheFirstScreen(t);
  if (given.repeats) return;

  for (const script of [true, false]) await silencesCoverWhatWasChosen(t, script);
  await fewKeysSilenceTheCause(t);
  await nothingMoves(t);
}

await test({ night: nightShiftAcknowledges, day: dayShiftTakesOver }[given.shift] ?? smallStorm);
