// Holds the list while somebody reads it. Rows that are gone are struck through, and new rows are
// announced at the window's edge.

const HOLD_MS = 20000;

let lastInputAt = Date.now();
/** Shows the page that was loaded last and is held back. */
let showHeld;
/** The keys of groups in which the reader has acknowledged. Their rows follow at once. */
const actedGroups = new Set();

const hasSelection = () => !getSelection().isCollapsed;
const isReading = () => Date.now() - lastInputAt < HOLD_MS || hasSelection();

/** The elements of a part that have a key, by the key of their group and their own. */
const keyed = (part, page) =>
  new Map(
    $$(`${part} [data-key]`, page).map((node) => [
      `${key(node.closest('.group') ?? part)}/${key(node)}`,
      node,
    ]),
  );

/** Marks the elements that a newer page lacks, and returns its new or grown elements. */
const compare = (part, page) => {
  const now = keyed(part, document);
  const next = keyed(part, page);

  // A missing row may only have been folded, or pushed out of a list that is cut short.
  const folded = (from) =>
    $$(`${part} .folded`, from).reduce((sum, one) => sum + Number(one.dataset.count), 0);
  const isMoved = folded(document) < folded(page) || $(`${part} .pages`, page);
  const isCut = (name) =>
    isMoved || next.get(name.replace(/(.*)\/.*/, '$1/$1'))?.querySelector('.more');
  for (const [name, node] of now)
    node.toggleAttribute('data-gone', !next.has(name) && !isCut(name));

  const isNew = ([name, node]) =>
    !now.has(name) || Number(now.get(name).dataset.count) < Number(node.dataset.count);
  return [...next].filter(isNew).map(([, node]) => node);
};

const followActedGroups = (page) => {
  const next = keyed('#list', page);

  for (const [name, node] of keyed('#list', document)) {
    if (!actedGroups.has(name.split('/')[0]) || !next.has(name)) continue;

    const [from, to] = [node, next.get(name)].map((one) => $('.about', one) ?? one);
    morph(from, to.cloneNode(true), 0);
  }
};

/** Each part keeps its height, so that no row moves. */
const followMarks = (page) => {
  const name = (node) => key(node.closest('.group') ?? node) + node.className;
  const next = new Map($$('[data-live]', page).map((node) => [name(node), node]));
  const parts = $$('[data-live]').filter((node) => next.has(name(node)));
  const heights = parts.map((node) => node.getBoundingClientRect().height);

  for (const [index, node] of parts.entries()) {
    morph(node, next.get(name(node)).cloneNode(true), 0);
    if (heights[index] > 0) node.style.height = `${heights[index]}px`;
  }
};

const listStates = (page) =>
  $$('#list [data-key]', page)
    .map((node) => key(node) + node.className + node.dataset.count + $('.held a', node)?.text)
    .join();

const changeButton = (page) => {
  const groupName = (node) => $('[data-name]', node.closest('.group') ?? node)?.textContent;
  const names = [...new Set(compare('#list', page).map(groupName))].filter(Boolean);

  const more = names.length > 3 ? ` and ${names.length - 3} more` : '';
  const news = `New: ${names.slice(0, 3).join(', ')}${more}`;
  const text = `${names.length ? news : 'The list has changed'} · Show`;
  return make('button', { className: 'button primary', onclick: () => showHeld?.() }, text);
};

/** The notice of an unanswered action stays until it is dismissed. */
const showNews = (node) => $('#news').replaceChildren(node, ...$$('#unanswered'));

/** Equal notes stay in place, so that their button does not move either. */
const announce = (notes) => {
  const sum = notes.map((node) => key(node) || node.textContent).join();
  if ($('#news > *')?.sum !== sum) showNews(make('div', { sum }, ...notes));
};

/** Announces what a newer page changes, until `show` is called. */
const hold = (page, hasList, show) => {
  const notes = compare('#banners', page).map((node) => node.cloneNode(true));
  if (hasList && listStates(document) !== listStates(page)) {
    notes.push(changeButton(page));
    followActedGroups(page);
  }

  showHeld = show;
  announce(notes);
  followMarks(page);
};

const endHold = (keepsBanners) => {
  showHeld = undefined;
  actedGroups.clear();
  announce(keepsBanners ? $$('#news .banner:not(#unanswered)') : []);
};

const startHolding = () => {
  const noteInput = () => {
    lastInputAt = Date.now();
  };
  for (const type of ['pointermove', 'pointerdown', 'keydown', 'wheel'])
    on(type, noteInput, { passive: true });

  setInterval(() => {
    if (!isReading()) showHeld?.();
  }, 1000);
};
