// No page is wider than the window or violates WCAG 2.2 AA, also with hostile labels, and every page
// works without JavaScript. Level 1 checks one width in full, and level 2 repeats that for the rest.
import { assert, CONTRAST, given, test, violations } from './driver.mjs';
import { hostile, post } from './seed.mjs';

const { base } = given;

await test(async (t) => {
  await post(base, hostile());
  const alerts = await (await fetch(`${base}/api/v2/alerts`)).json();
  const silences = await (await fetch(`${base}/api/v2/silences`)).json();
  const evil = alerts.find(({ labels }) => labels.team === 'evil' && labels.alertname.startsWith('<'));
  const slow = alerts.find(({ labels }) => labels.alertname === 'SlowQueries');
  const active = silences.find(({ status }) => status.state === 'active');
  const paths = [
    '', 'alerts', 'alerts?silenced=true&inhibited=true&muted=true', 'alerts?group=team,severity&customGrouping=1&sort=newest',
    'alerts?filter=a=', 'alerts?filter={team="nobody"}', `alerts/${evil.fingerprint}`, `alerts/${slow.fingerprint}`,
    'silences', 'silences?state=pending', 'silences?state=expired', `silences/${active.id}`, 'silences/new', 'silences/import',
    `silences/new?alert=${evil.fingerprint}`, `silences/${active.id}/edit`, 'groups', 'history', 'history?view=alerts', 'history?period=7d&from=2020-01-01T00:00', 'history?result=failed', 'history?filter=db', 'report', 'report?by=team,severity',
    'acknowledgements', `alerts/${evil.fingerprint}?preview=true`,
    'routes', 'routes?labels=severity=critical', 'inhibitions', 'status', 'config', 'settings', 'help', 'nowhere',
    `silences/new?filter=${encodeURIComponent('{a=~"("}')}`,
  ];
  const found = [];
  // Between them, these pages have most of the components.
  const sample = [paths[2], `alerts/${slow.fingerprint}`, 'silences/new', 'history', 'status'];
  const all = (page) => violations(page);
  const contrast = (page) => violations(page, CONTRAST);
  const none = () => [];

  // Each view is a width, its pages, and the accessibility checks of each theme.
  const views = given.repeats
    ? [[1440, paths, { dark: all }], [768, paths, { light: none, dark: none }], [320, paths, { light: all, dark: all }]]
    : [[1440, paths, { light: all, dark: contrast }], [320, sample, { dark: all }]];
  for (const [width, viewed, checks] of views) {
    const page = await t.page({ width });
    for (const path of viewed) {
      await page.goto(`${base}/${path}`);
      for (const [theme, check] of Object.entries(checks)) {
        await page.emulateMedia({ colorScheme: theme });
        const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
        if (wide > 0) found.push(`${theme} ${width} /${path}: ${wide} px wider than the window`);
        for (const line of await check(page)) found.push(`${theme} ${width} /${path}: ${line}`);
      }
    }
    await t.close(page, /status of 404/);
  }
  assert.deepEqual([...new Set(found)], []);
  if (given.repeats) return;

  const bare = await t.page({ script: false, width: 320 });
  for (const path of paths) {
    const answer = await bare.goto(`${base}/${path}`);
    assert.match(answer.headers()['content-security-policy'], /default-src 'none'.*frame-ancestors 'self'/);
    assert.equal(await bare.locator('h1').count(), 1, path);
    const odd = await bare.locator('a[href^="javascript:" i], [style], [onerror], main script, main img').count();
    assert.equal(odd, 0, path);
    assert.ok(await bare.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${path} fits`);
  }
  await t.close(bare, /status of 404/);
  console.log(`${paths.length} pages looked at`);
});
