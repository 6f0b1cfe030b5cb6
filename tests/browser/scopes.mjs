// Silences for Kubernetes alerts that have resolved: scopes, previews, hints, and what was muted.
import { assert, eventually, given, test, violations } from './driver.mjs';
import { post } from './seed.mjs';

const { base } = given;
const api = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();

const SITE = { cluster: 'prod-north', prometheus: 'monitoring/main', severity: 'warning' };
const STATE = { ...SITE, job: 'kube-state-metrics', instance: '10.2.0.4:8080', endpoint: 'http' };
const restarts = (pod, more) => ({ ...STATE, alertname: 'PodRestartsOften', namespace: 'mail', pod, uid: `u-${pod}`, container: 'relay', ...more });
const nodeDown = { ...STATE, alertname: 'NodeStoppedReporting', namespace: 'monitoring', node: 'mx-03', pod: 'kube-state-metrics-5c7d' };
const diskFull = { ...SITE, alertname: 'SpoolAlmostFull', severity: 'critical', namespace: 'monitoring', job: 'node-exporter', instance: 'mx-03:9100', pod: 'node-exporter-h2' };
const PAST = [restarts('relay-a'), restarts('relay-b'), restarts('relay-c', { severity: 'critical' }), restarts('relay-s', { cluster: 'staging' }), nodeDown, diskFull];

const send = (sets, endsAt) => post(base, sets.map((labels) => ({ labels, endsAt })));
const texts = (page, selector) => page.locator(selector).allInnerTexts();

/** Returns the alerts as the API listed them while they fired. */
async function fireAndResolve(sets) {
  await send(sets);
  const alerts = await api('alerts');
  await eventually('the history has the alerts', async () => {
    const history = JSON.stringify(await api('history/alerts'));
    return sets.every(({ pod }) => history.includes(pod));
  });

  await send(sets, new Date().toISOString());
  await eventually('the alerts have resolved', async () => (await api('alerts')).length === 0);
  return alerts;
}

async function openForm(page, alerts, pod) {
  await page.goto(`${base}/alerts/${alerts.find(({ labels }) => labels.pod === pod).fingerprint}`);
  await page.locator('main a:text-is("Silence")').click();
  await page.waitForURL(/silences\/new/);
}

async function checkScopes(page, alerts) {
  await openForm(page, alerts, nodeDown.pod);
  assert.deepEqual(await texts(page, '.scopes label'), ['Only NodeStoppedReporting mx-03, monitoring, prod-north', 'Everything on mx-03 (prod-north)']);
  assert.ok(await page.locator('[value=own]').isChecked());

  const bottom = await page.locator('[value=save]').evaluate((button) => button.getBoundingClientRect().bottom + scrollY);
  assert.ok(bottom <= 844, `Create ends at ${bottom}`);
  assert.equal(await page.locator(':is([name=starts], [name=ends], [name=annotation]):visible').count(), 0);

  await page.locator('#reach-host summary').click();
  assert.match(await page.locator('#reach-host').innerText(), /^Matches 2 alerts of the last week: 0 firing, 1 critical\s+critical\s+1 × SpoolAlmostFull/i);
}

async function checkHint(page) {
  await page.goto(`${base}/silences/new`);
  await page.locator('[name=name]').fill('instance=mx-03');
  await page.locator('button:text-is("Preview")').click();
  await page.locator('.hint:has-text("Nearest: instance=mx-03:9100")').waitFor();

  await page.locator('[name=value]').first().fill('mx-03:9100');
  await page.locator('button:text-is("Preview")').click();
  await page.locator('text=Matches 1 alert of the last week: 0 firing, 1 critical').waitFor();
  assert.equal(await page.locator('#scopes .hint').count(), 0);
  assert.deepEqual(await texts(page, '.scopes label'), ['Only these matchers', 'Everything on mx-03']);
}

async function checkReplacedPod(page, alerts) {
  await openForm(page, alerts, 'relay-a');
  assert.deepEqual(await texts(page, '.reach summary'), ['Matches 1 alert of the last week: 0 firing', 'Matches 2 alerts of the last week: 0 firing']);
  await page.locator('[name=creator]').fill('ann');
  await page.locator('[name=scope][value=pod]').check();
  await page.locator('[value=save]').click();
  await page.waitForURL(/done=created/);

  const later = await fireAndResolve([restarts('relay-d'), restarts('relay-e', { severity: 'critical' }), restarts('relay-t', { cluster: 'staging' }), restarts('till-0', { namespace: 'shop' })]);
  assert.deepEqual(later.filter(({ status }) => status.silencedBy.length).map(({ labels }) => labels.pod), ['relay-d']);

  await fetch(`${base}/api/v2/silence/${page.url().match(/[0-9a-f-]{36}/)[0]}`, { method: 'DELETE' });
  await page.reload();
  assert.match(await page.locator('#muted').innerText(), /Has muted 1 alert\s+PodRestartsOften relay-d, mail, prod-north\s+This list may be incomplete/);
}

await test(async (t) => {
  const alerts = await fireAndResolve(PAST);

  for (const options of [{ width: 390, script: false }, { width: 1440, theme: 'dark' }, { width: 390 }]) {
    const page = await t.page({ height: 844, ...options });
    for (const check of [checkScopes, checkHint]) {
      await check(page, alerts);
      if (options.script !== false) assert.deepEqual(await violations(page), []);
    }
    await t.close(page);
  }

  const page = await t.page({ width: 390, height: 844 });
  await checkReplacedPod(page, alerts);
  assert.deepEqual(await violations(page), []);
  await t.close(page);
});
