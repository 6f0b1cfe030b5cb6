// The first screen of a phone while a node is down, with JavaScript and without.
import { assert, eventually, given, test, violations } from './driver.mjs';
import { post } from './seed.mjs';

const { base } = given;
const PHONE = { width: 390, height: 844 };
const PAGES = ['alerts', 'alerts?filter=worker-07', 'history', 'history?view=alerts', 'history?view=notifications',
  'silences', 'silences/new', 'acknowledgements', 'groups', 'report', 'routes', 'inhibitions', 'status', 'config'];

const json = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();
const box = (page, selector) => page.locator(selector).first().boundingBox();

function alert(alertname, node) {
  const labels = {
    alertname, node, severity: 'critical', namespace: 'shop', instance: `${node}:9100`, cluster: 'prod-eu-1',
    job: 'node-exporter', mountpoint: '/var/lib/postgresql', prometheus: 'monitoring/k8s', region: 'eu-central-1',
  };
  const annotations = { summary: `A file system of ${node} is almost full.`, runbook_url: 'https://runbooks.example.com/disk' };
  return { labels, annotations };
}

async function assertAbove(page, selector, limit) {
  const { y, height } = await box(page, selector);
  assert.ok(y + height <= limit, `${selector} ends at ${y + height}`);
}

/** The elements that have content to scroll to at their side. */
const scrollingSideways = (page) => page.evaluate(() => [...document.querySelectorAll('*')]
  .filter((one) => one === document.documentElement || /auto|scroll/.test(getComputedStyle(one).overflowX))
  .filter((one) => one.scrollWidth > one.clientWidth + 1)
  .map((one) => `${one.nodeName} ${one.className}`));

async function checkList(page) {
  await page.goto(`${base}/alerts`);
  await assertAbove(page, '.group h2', PHONE.height / 2);
  await assertAbove(page, '.alert .name', PHONE.height / 2);
  assert.equal(await page.locator('#filters :is(input, select, a, .button):visible').count(), 2);

  assert.ok((await box(page, '#banners')).height < 50, 'the findings take one line');
  await page.locator('.findings > summary').click();
  await page.locator('.findings .banner a').first().waitFor();

  const buttons = page.locator('.alert').first().locator('.button');
  assert.match((await buttons.allInnerTexts()).join(), /^I'm on it[^,]*$/);
  assert.ok((await buttons.boundingBox()).height >= 44);

  await page.goto(`${base}/history`);
  await assertAbove(page, '.outages tbody tr', PHONE.height);
  assert.match(await page.locator('.outages').innerText(), /node=worker-07/);
}

async function checkHostSilence(page, script) {
  await page.goto(`${base}/alerts?filter=alertname%3DHostSlow`);
  await page.locator('.alert a.act').click();

  const scopes = page.locator('.scopes label');
  await scopes.first().waitFor();
  assert.deepEqual(await scopes.allInnerTexts(), ['Only HostSlow worker-07, /var/lib/postgresql, shop, prod-eu-1', 'Everything on worker-07 (prod-eu-1)']);
  assert.ok(await page.locator('[name=scope][value=own]').isChecked());
  await assertAbove(page, '[value=save]', PHONE.height - await page.evaluate(() => scrollY));

  await page.locator('[name=creator]').fill('ann');
  await page.locator('[name=scope][value=host]').check();
  await page.locator('[value=save]').click();
  await page.waitForURL(/done=created/);

  const active = (await json('silences')).filter(({ status }) => status.state === 'active');
  const texts = active.map(({ matchers }) => matchers.map(({ name, value }) => `${name}=${value}`).join());
  assert.deepEqual(texts.sort(), ['host', 'hostname', 'instance', 'node'].map((name) => `${name}=worker-07(:[0-9]+)?,cluster=prod-eu-1`));

  assert.match(await page.locator('h1').innerText(), /Everything on worker-07 \(prod-eu-1\)$/);
  await page.locator('.parts summary').click();
  assert.deepEqual(await scrollingSideways(page), []);
  if (script) assert.deepEqual(await violations(page), []);

  await page.locator('.ask summary').click();
  await page.locator('[value=expire]').click();
  await page.waitForURL(/done=expired/);
  assert.ok((await json('silences')).every(({ status }) => status.state === 'expired'));
}

await test(async (t) => {
  const full = ['worker-07', 'worker-08'].map((node) => alert('NodeFilesystemAlmostOutOfSpace', node));
  await post(base, [...full, alert('HostSlow', 'worker-07')]);
  await eventually('the outages are listed', async () => (await json('history/outages')).outages.length === 2);

  for (const script of [true, false]) {
    const page = await t.page({ ...PHONE, script });
    await checkList(page);

    for (const path of PAGES) {
      await page.goto(`${base}/${path}`);
      assert.deepEqual(await scrollingSideways(page), [], path);
    }

    await checkHostSilence(page, script);
    await t.close(page);
  }

  const page = await t.page(PHONE);
  await page.goto(`${base}/alerts`);
  await page.locator('.more-filters > summary').click();
  await page.locator('.findings > summary').click();
  assert.deepEqual(await scrollingSideways(page), []);
  assert.deepEqual(await violations(page), []);

  // Only another person is offered to take over.
  await page.locator('.alert .take').first().click();
  await page.locator('[data-creator]').fill('ann');
  await page.locator('#save button').click();
  await page.locator('.held [name=withdraw]').waitFor();
  assert.equal(await page.locator('[name=takeover]:visible').count(), 0);
  await t.close(page);

  const other = await t.page(PHONE);
  await other.goto(`${base}/alerts`);
  await other.locator('.held [name=takeover]').waitFor();
  await t.close(other);
});
