// A night with five short outages, and then a storm of `storm` alerts, at least 404.
// With `into`, pictures of the pages go there.
import { assert, eventually, given, test, violations } from './driver.mjs';
import { post } from './seed.mjs';

const { base, into } = given;
const NIGHT = ['ReplicaLag', 'CertificateExpiring', 'BackupFailed', 'QueueStuck', 'ClockSkew'];
const STORM = ['KubePodNotReady', 'KubePodCrashLooping', 'TargetDown', 'KubeContainerWaiting'];
const PHONE = { width: 360, height: 740 };

const ago = (minutes) => new Date(Date.now() - minutes * 60_000).toISOString();
const json = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();

/** An alert of 15 labels, as kube-prometheus sends them. */
function alert(alertname, number, startsAt) {
  const node = `worker-${number % 40}`;
  const labels = {
    alertname, severity: NIGHT.includes(alertname) ? 'warning' : 'critical', node,
    namespace: `team-${number % 101}`, pod: `checkout-7d9f8b6c5d-${number}`, instance: `${node}:9100`,
    cluster: 'prod-eu-1', container: 'kube-rbac-proxy', endpoint: 'https', job: 'kube-state-metrics',
    prometheus: 'monitoring/k8s', region: 'eu-central-1', service: 'kube-state-metrics',
    team: 'platform', uid: `0b9d973f-c678-4e63-8f12-${number}`,
  };
  const annotations = {
    summary: `${alertname} needs attention.`,
    description: `Pod ${labels.namespace}/${labels.pod} on ${node} has been in a bad state for longer than 15 minutes.`,
    runbook_url: 'https://runbooks.example.com/kubernetes',
  };
  return { labels, annotations, startsAt };
}

async function play(alerts, resolves) {
  const outages = async (state) => {
    const name = `alertname=~"${[...new Set(alerts.map(({ labels }) => labels.alertname))].join('|')}"`;
    const found = (await json(`history/outages?limit=1000&filter=${encodeURIComponent(name)}`)).outages;
    const told = found.filter((one) => one.state === state && one.notified.length > 0);
    return told.reduce((sum, one) => sum + one.alerts, 0);
  };

  // A storm takes a debug build seconds of CPU time, so only the time without progress is limited.
  const untilAll = async (state) => {
    let count = 0;
    while (count < alerts.length) {
      count = await eventually(`more than ${count} alerts are notified and ${state}`, async () => {
        const current = await outages(state);
        return current > count && current;
      });
    }
    assert.equal(count, alerts.length);
  };

  await post(base, alerts);
  await untilAll('firing');
  if (!resolves) return;

  await post(base, alerts.map((one) => ({ ...one, endsAt: ago(0) })));
  await untilAll('resolved');
}

async function look(page, name) {
  assert.ok(await page.locator('body').evaluate((body) => body.scrollWidth <= innerWidth), `${name} fits`);
  assert.deepEqual(await violations(page), [], name);
  if (into) await page.screenshot({ path: `${into}/${name}.png` });
}

async function assertOnFirstScreen(page, selectors) {
  for (const selector of selectors) {
    const { y, height } = await page.locator(selector).first().boundingBox();
    assert.ok(y + height <= PHONE.height, `${selector} ends at ${y + height}`);
  }
}

await test(async (t) => {
  for (const [number, name] of NIGHT.entries()) await play([alert(name, number, ago(1))], true);

  await play([0, 101, 202].map((number) => alert('NodeFilesystemAlmostOutOfSpace', number, ago(14))));
  const phone = await t.page(PHONE);
  await phone.goto(`${base}/alerts`);
  await look(phone, 'phone-list');
  await assertOnFirstScreen(phone, ['.description', '.alert .since', 'a:text-is("Runbook")', '.alert .take']);

  await phone.locator('.alert .name').first().click();
  await phone.waitForURL(/alerts\/\w+$/);
  await assertOnFirstScreen(phone, ['.lead.whole', 'p:has-text("Firing since")', 'a:text-is("Runbook")']);
  await look(phone, 'phone-alert');

  const link = await eventually('a message has a link', async () => {
    const { groups } = await json('alerts/preview?filter=alertname%3DNodeFilesystemAlmostOutOfSpace');
    return /\/ack\/[\w-]+/.exec(JSON.stringify(groups))?.[0];
  });
  await phone.goto(base + link);
  await assertOnFirstScreen(phone, ['.description', '.since', 'a:text-is("Runbook")', '#save button']);
  await look(phone, 'phone-message');

  const storm = Array.from({ length: given.storm }, (_, number) => alert(STORM[number % 4], number, ago(0)));
  await play(storm, true);

  const page = await t.page();
  for (const name of NIGHT) {
    await page.goto(`${base}/alerts`);
    await page.locator('nav a:text-is("History")').click();
    await page.locator(`.outages a:text-is("${name}")`).click();
    await page.locator(`h1:text-is("${name}")`).waitFor();
    assert.match(await page.locator('main').innerText(), /needs attention[^]*Fired for .*; notified chat/);
  }

  await page.goto(`${base}/history`);
  assert.equal(await page.locator('.outages tbody tr').count(), NIGHT.length + STORM.length + 1);
  await look(page, 'history');

  await page.locator('.outages a:text-is("101 outages of TargetDown")').click();
  await page.locator('h2:text-is("101 outages in the chosen period")').waitFor();
  await page.locator('a[rel=next]').click();
  await page.locator('.pages :text("Page 2")').waitFor();
  await t.close(page);

  await phone.goto(`${base}/history`);
  await look(phone, 'phone-history');
  await t.close(phone);
});
