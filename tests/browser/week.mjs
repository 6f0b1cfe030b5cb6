// A Kubernetes cluster whose critical alerts go to a pager and a chat: History, an alert's timeline
// and Noisiest tell each story once.
import { assert, eventually, given, test, violations } from './driver.mjs';
import { post } from './seed.mjs';

const { base } = given;
const EPISODES = 7;
const EXPORTER = {
  job: 'kube-state-metrics', instance: '10.244.3.8:8080', container: 'kube-state-metrics',
  pod: 'kube-state-metrics-7b9c6d-w4n8z',
};

const now = () => new Date().toISOString();
const json = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();
const texts = (page, selector) => page.locator(selector).allInnerTexts();

const alert = (alertname, severity, summary, labels) => ({
  labels: { alertname, severity, cluster: 'prod-eu1', prometheus: 'monitoring/k8s', ...labels },
  annotations: { summary },
});
const LAG = alert('PostgresReplicationLag', 'critical', 'The replica of orders lags.', { datid: '16384', datname: 'orders', namespace: 'databases', instance: 'pg-2:9187', job: 'postgres' });
const STEADY = [
  alert('Watchdog', 'critical', 'Always fires.', {}),
  alert('CPUThrottlingHigh', 'info', 'A container is throttled.', { namespace: 'shop', pod: 'cart-0' }),
  alert('KubeJobFailed', 'warning', 'A job has failed.', { ...EXPORTER, namespace: 'databases', job_name: 'backup-2938' }),
  alert('KubeDeploymentReplicasMismatch', 'critical', 'A deployment lacks replicas.', { ...EXPORTER, namespace: 'shop', deployment: 'cart' }),
  ...Array.from({ length: 45 }, (_, number) => alert('KubePodNotReady', 'warning', 'A pod is unready.', { namespace: 'search', pod: `index-${number}` })),
];

const notified = (name, count) => eventually(`${count} notifications of ${name}`, async () => {
  const [row] = await json(`history/report?filter=alertname%3D${name}`);
  return row?.notifications >= count;
});

async function open(page, path) {
  await page.goto(base + path);
  assert.ok(await page.locator('body').evaluate((body) => body.scrollWidth <= innerWidth), `${path} fits`);
  assert.deepEqual(await violations(page), [], path);
}

/** Returns the link of a message whose episode is dropped later. */
async function flap() {
  let link;
  for (let episode = 0; episode < EPISODES; episode += 1) {
    const startsAt = now();
    await post(base, [{ ...LAG, startsAt }]);
    await notified(LAG.labels.alertname, 4 * episode + 2);
    if (episode === 1) {
      const preview = await json(`alerts/preview?filter=alertname%3D${LAG.labels.alertname}`);
      [link] = /\/ack\/[\w-]+/.exec(JSON.stringify(preview));
    }

    await post(base, [{ ...LAG, startsAt, endsAt: now() }]);
    await notified(LAG.labels.alertname, 4 * episode + 4);
  }
  return link;
}

async function checkHistory(page, later) {
  await open(page, '/history');
  const rows = await texts(page, '.outages tbody tr');
  assert.equal(rows.length, 4, rows.join('\n'));
  assert.match(rows.find((row) => row.includes('deployment=cart')), /chat by slack; pager by webhook/);
  assert.match(rows.find((row) => row.includes('instance=pg-2')), /datname=orders.*chat, pager/s);
  assert.doesNotMatch(rows.join(), /kube-state-metrics|10\.244/);
  assert.equal(await page.locator('.lane:has-text("PostgresReplicationLag") .unknown').count(), 1);
  assert.match(await page.locator('.folded').innerText(), /2 in the background\s+CPUThrottlingHigh, Watchdog/);

  // Of the alerts that fired throughout, only the critical alert keeps its row.
  await page.goto(`${base}/history?from=${later}`);
  assert.deepEqual(await texts(page, '.outages th a'), ['KubeDeploymentReplicasMismatch']);
  assert.equal(await page.locator('.unknown').count(), 0);
  await page.locator('.folded').click();
  await page.locator('h2:has-text("4 background outages")').waitFor();
  await page.locator('.chip:has-text("job_name=backup-2938")').waitFor();
}

async function checkResolvedAlert(page, link) {
  const [{ fingerprint }] = await json(`history/alerts?filter=alertname%3D${LAG.labels.alertname}`);
  await open(page, `/alerts/${fingerprint}`);
  assert.match(await page.locator('main').innerText(), new RegExp(`${EPISODES} times this week`));
  assert.deepEqual(await texts(page, 'main h2'), ['What happened']);

  const episodes = await texts(page, '.episode summary');
  assert.equal(episodes.filter((line) => /Fired for .*; notified chat, pager$/.test(line)).length, 5);

  const lines = await page.locator('.facts dd').allTextContents();
  assert.match(lines[0], /^notified .*: resolved$/);
  assert.equal(lines.filter((line) => line === 'fired again').length, 5);
  assert.match(lines.at(-1), /^fired; .* no longer known$/);

  for (const path of [`/alerts/${fingerprint}`, link]) {
    await page.goto(base + path);
    await page.locator('main a:text-is("Silence")').click();
    await page.locator('input[value="pg-2:9187"]').waitFor({ state: 'attached' });
  }
}

async function checkNoisiest(page) {
  const messages = () => texts(page, '[data-label="Messages without repeats"]');
  await open(page, '/report');
  assert.equal((await messages())[0], `${4 * EPISODES}`);

  await page.locator('[name=receiver]').selectOption('pager');
  await eventually('only pages count', async () => (await messages()).join() === `${2 * EPISODES},1,1`);
  assert.match(await page.locator('.report th a').first().getAttribute('href'), /receiver=pager/);
}

await test(async (t) => {
  const endsAt = new Date(Date.now() + 3_600_000).toISOString();
  await post(base, STEADY.map((one) => ({ ...one, startsAt: now(), endsAt })));
  await notified('KubePodNotReady', 45);
  const link = await flap();
  const later = now();

  // The API neither merges, folds nor sorts by messages.
  assert.equal((await json('history/outages?filter=alertname%3DWatchdog')).total, 2);
  assert.equal((await json('history/report'))[0].labels.alertname, 'KubePodNotReady');

  for (const width of [390, 1440]) {
    const page = await t.page({ width, height: 844, theme: width === 390 ? 'dark' : 'light' });
    await checkHistory(page, later);
    await checkResolvedAlert(page, link);
    await checkNoisiest(page);

    await open(page, '/alerts');
    assert.match(await page.locator('summary:has-text("A deployment lacks replicas.") .named .chip').last().innerText(), /shop$/);
    assert.match(await page.locator('.group:has-text("KubeJobFailed") .place').innerText(), /backup-2938/);
    await t.close(page);
  }
});
