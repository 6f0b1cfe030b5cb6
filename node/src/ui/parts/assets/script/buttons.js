// Keeps a click from acting on a button that a live update has just changed.
//
// People aim before they press, and release later still. An update in between can turn "I'm on it"
// into "Take over", give "Withdraw" another owner's acknowledgement, or move another row's button
// under the pointer. Such a click was meant for the old button, so it does nothing.

/** People need this long to notice a change, also the result of their own click. */
const SETTLE_MS = 600;

/** When and by what the reader last began to press a button. */
let press = { at: 0, isByPointer: false, isBySpaceBar: false };

const isAction = (button) => (button.getAttribute('formmethod') ?? button.form?.method) === 'post';

/** The versions of the silences and acknowledgements that a button would change, as one text. */
const shownVersions = (button, fieldsByForm) => {
  // Acknowledging changes no acknowledgement that exists.
  if (button.name === 'take') return '';

  // A button for one alert has a field of its own. Any other acts on all fields of its form.
  const all = fieldsByForm.get(button.form) ?? [];
  const own = all.filter(({ value }) => value.endsWith(`@${button.value}`));
  return (own.length ? own : all).map(({ value }) => value).join();
};

/** What each button of the page does, and where it is. */
const surveyButtons = () => {
  const fieldsByForm = new Map();
  for (const field of $$('#main [name=shown]')) {
    if (!fieldsByForm.has(field.form)) fieldsByForm.set(field.form, []);
    fieldsByForm.get(field.form).push(field);
  }

  const describe = (button) => {
    const { name, value, form } = button;
    const meaning = [form.getAttribute('action'), name, value, shownVersions(button, fieldsByForm)];

    return [button, { meaning: meaning.join(' '), box: button.getBoundingClientRect() }];
  };
  return new Map($$('#main button').filter(isAction).map(describe));
};

/** Whether a pointer on the middle of the `former` box would now miss the button. */
const hasMoved = (former, box) =>
  Math.abs(former.top - box.top) > box.height / 2 ||
  Math.abs(former.left - box.left) > box.width / 2;

const unsettle = (button) => {
  button.setAttribute('aria-disabled', 'true');
  clearTimeout(button.settleTimer);
  button.settleTimer = setTimeout(() => button.removeAttribute('aria-disabled'), SETTLE_MS);
};

/** Runs an update that the reader has not asked for, and notes the buttons that it changes. */
const watchButtons = (update) => {
  const before = surveyButtons();
  update();

  for (const [button, { meaning, box }] of surveyButtons()) {
    const former = before.get(button);

    if (former?.meaning !== meaning) button.changedAt = performance.now();
    else if (hasMoved(former.box, box)) button.movedAt = performance.now();
    else continue;
    unsettle(button);
  }
};

/** The keyboard's focus moves with a button, so only a pointer is misled by a move. */
const isMeantForOldButton = (button) => {
  const isRecent = (time) => time > press.at - SETTLE_MS;

  return isRecent(button.changedAt) || (press.isByPointer && isRecent(button.movedAt));
};

const startWatchingButtons = () => {
  const notePress = ({ type, key, repeat }) => {
    if (repeat) return;

    const isByPointer = type === 'pointerdown';
    press = { at: performance.now(), isByPointer, isBySpaceBar: key === ' ' };
  };

  // A click without a pointer comes from a key or from assistive software. Only the space bar
  // clicks when it is released, and so has been pressed earlier.
  const noteClick = (event) => {
    if (event.detail === 0 && !press.isBySpaceBar) notePress(event);
  };

  on('pointerdown', notePress, true);
  on('keydown', notePress, true);
  on('click', noteClick, true);
};
