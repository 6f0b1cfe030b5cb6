// Every action on an acknowledgement or a silence, on each page that has its button, and what a
// second person can do meanwhile.
import { assert, eventually, given, settled } from './driver.mjs';
import { post, silence } from './seed.mjs';

const { base } = given;

const read = async (path) => (await fetch(`${base}/api/v2/${path}`)).json();
export const stored = async () => (await read('silences')).sort((a, b) => a.id.localeCompare(b.id));

export async function submit(path, fields) {
  const answer = await fetch(base + path, { method: 'POST', body: new URLSearchParams(fields) });
  assert.ok(answer.ok, `${path}: ${answer.status}`);
}

async function rewrite(id, fields) {
  const body = JSON.stringify({ ...(await read(`silence/${id}`)), ...fields });
  const headers = { 'content-type': 'application/json' };

  assert.ok((await fetch(`${base}/api/v2/silences`, { method: 'POST', headers, body })).ok);
}

let count = 0;
const newName = () => `N${(count += 1)}`;

/** A group of two alerts, of which a second person changes the first. */
export async function group() {
  const name = newName();
  const labels = (instance) => ({ alertname: name, instance });
  await post(base, ['a', 'b'].map((instance) => ({ labels: labels(instance) })));

  const filter = `filter=alertname%3D${name}`;
  const alerts = await read(`alerts?${filter}`);
  const [first, second] = alerts.map((alert) => alert.fingerprint);
  await eventually('the group', async () => (await read(`alerts/groups?${filter}`)).length);

  // A message's link has a hash of its group, and its time.
  const message = `/ack/${given.groupHashes[name]}-${Date.now().toString(16)}`;
  return { name, first, second, message, list: `/alerts?${filter}`, owner: `ann-${name}` };
}

async function ownedGroup() {
  const it = await group();

  await submit('/alerts', { take: `${it.first},${it.second}`, creator: it.owner, duration: '8h' });
  const isOfFirst = (one) => one.createdBy === it.owner && one.fingerprint === it.first;
  return { ...it, id: (await read('acknowledgements')).find(isOfFirst).silenceID };
}

async function ownedSilence() {
  const name = newName();
  const id = await silence(base, [['rack', name]], { comment: name, createdBy: 'ann' });

  return { id, list: `/silences?filter=rack%3D${name}` };
}

// An action names its visitor and its page. The last click comes after the second person's change.
const owned = {
  start: ownedGroup,
  actions: ({ first, list, owner }) => {
    const [alert, all] = [`/alerts/${first}`, `/acknowledgements?owner=${owner}`];
    const button = (name, value) => `button[name=${name}][value^="${value}"]`;
    const tick = `.pick[value="${first}"]`;

    return {
      'take over a row': ['carol', list, button('takeover', first)],
      'take over an alert': ['carol', alert, '.acts [name=takeover]'],
      'confirm to take over an alert': ['carol', alert, '.acts [name=takeover]', '#save button'],
      'confirm to take over all': ['carol', all, button('takeover', 'owner-'), '#save button'],
      'take over a selection': ['carol', all, tick, button('takeover', 'selected')],
      'confirm to take over a selection':
        ['carol', all, tick, button('takeover', 'selected'), '#save button'],
      'withdraw a row': [owner, list, button('withdraw', first)],
      'withdraw an alert': [owner, alert, button('withdraw', first)],
      'withdraw a group': [owner, list, button('withdraw', 'group-')],
      'withdraw a selection': [owner, all, tick, button('withdraw', 'selected')],
      'confirm to withdraw': ['carol', alert, button('withdraw', first), '.save .danger'],
    };
  },
  changes: {
    'bob takes over': ({ first }) => submit('/alerts', { takeover: first, creator: 'bob' }),
    'bob withdraws': ({ first }) =>
      submit('/alerts', { withdraw: first, creator: 'bob', confirmed: 'yes' }),
    'bob extends': ({ id }) => submit(`/silences/${id}`, { do: 'extend', visitor: 'bob' }),
  },
};

const unowned = {
  start: group,
  actions: ({ first, list, message }) => ({
    'acknowledge a row': ['carol', list, `[name=take][value="${first}"]`],
    'acknowledge an alert': ['carol', `/alerts/${first}`, '[name=take]'],
    'acknowledge a message': ['carol', message, '#save button'],
    'acknowledge a group': ['carol', list, '[name=take][value^=group-]'],
    'confirm to acknowledge all': ['carol', list, '[name=take][value=all]', '#save button'],
    'confirm to acknowledge a selection':
      ['carol', list, '.alert .pick', '[name=take][value=selected]', '#save button'],
  }),
  changes: {
    'bob acknowledges': ({ first, second }) =>
      submit('/alerts', { take: `${first},${second}`, creator: 'bob', duration: '1h' }),
  },
};

const silenced = {
  start: ownedSilence,
  actions: ({ id, list }) => ({
    'extend a silence': ['carol', `/silences/${id}`, '[value=extend]'],
    'expire a silence': ['carol', `/silences/${id}`, 'summary:has-text("Expire")', '[value=expire]'],
    'extend a row': ['carol', list, '#list [value=extend]'],
    'expire a row': ['carol', list, '#list summary:has-text("Expire")', '#list [value=expire]'],
    'extend a selection': ['carol', list, '.pick', '#bulk [value=extend]'],
    'expire a selection': ['carol', list, '.pick', '#bulk summary', '#bulk [value=expire]'],
    'edit': ['carol', `/silences/${id}/edit`, '[value=save]'],
  }),
  changes: {
    'bob edits': ({ id }) => rewrite(id, { createdBy: 'bob', comment: 'new plan' }),
    'bob extends': ({ id }) => submit(`/silences/${id}`, { do: 'extend', visitor: 'bob' }),
    'bob expires': ({ id }) => submit(`/silences/${id}`, { do: 'expire', visitor: 'bob' }),
  },
};

export const subjects = [owned, unowned, silenced];

export async function click(page, selector) {
  await page.locator(selector).first().click();
  await settled(page);
}

/** Makes all clicks of an action but the last, and returns the last one's button. */
export async function prepare(page, [visitor, path, ...clicks]) {
  await page.evaluate((name) => localStorage.setItem('defaultCreator', name), visitor);
  await page.goto(base + path);
  for (const selector of clicks.slice(0, -1)) await click(page, selector);

  const button = page.locator(clicks.at(-1)).first();
  await button.waitFor();
  return button;
}
