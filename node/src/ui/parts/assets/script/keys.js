// Keyboard shortcuts.

/** The page for each key after `g`. */
const PAGES = { a: 'alerts', s: 'silences', g: 'groups', h: 'history', r: 'routes', t: 'status' };

/** The position of the marked row, in case that the row disappears. */
let markedIndex = 0;
let awaitsPageKey = false;

const markableRows = () => $$('.group[open] .alert, .group:not([open]), .folded, .silence');

const markRow = (row) => {
  if (!row) return;

  $('[data-at]')?.removeAttribute('data-at');
  markedIndex = markableRows().indexOf(row);
  row.setAttribute('data-at', '');

  row.scrollIntoView({ block: 'nearest' });
  ($(':scope > summary', row) ?? $('a.name', row) ?? row).focus({ preventScroll: true });
};

const enterGroup = (group) => markRow(group?.open ? $('.alert', group) : group);

const moveMark = (step) => {
  const rows = markableRows();
  const marked = $('[data-at]');

  // A marked group may have been opened, and a marked row collapsed.
  const index = rows.findIndex((one) => marked?.contains(one) || one.contains(marked));
  const isBeforeRow = step > 0 && (index < 0 || marked.open);
  const from = (index < 0 ? markedIndex : index) - (isBeforeRow ? 1 : 0);
  markRow(rows[Math.max(0, Math.min(rows.length - 1, from + step))]);
};

const openPage = (path) => location.assign(document.body.dataset.root + path);

/** Each action gets the marked row and its group, which may both be missing. */
const SHORTCUTS = {
  '/': () => $('#filter, #labels')?.focus(),
  '?': () => openPage('help'),
  j: () => moveMark(1),
  k: () => moveMark(-1),
  n: (_, group) => {
    const groups = $$('.group');
    enterGroup(groups[groups.indexOf(group) + 1]);
  },
  o: (_, group) => {
    group?.toggleAttribute('open');
    enterGroup(group);
  },
  r: (row) => row && $('.side a[rel]', row)?.click(),
  u: () => showHeld?.(),
  x: (row, group) => row && row !== group && $('.pick', row)?.click(),
  e: (row) => row && $('details', row)?.toggleAttribute('open'),
  i: (row) => row && $('[name=take]', row)?.click(),
  s: (row) => {
    if ($('.pick:checked') && $('#pick')) $('#pick').requestSubmit();
    else if (row) $('a.act', row)?.click();
  },
  g: () => {
    awaitsPageKey = true;
    setTimeout(() => {
      awaitsPageKey = false;
    }, 2000);
  },
};

const startKeys = () =>
  on('keydown', (event) => {
    if (event.key === 'Escape') return document.activeElement?.blur();

    const isTyping = event.target.matches?.('input:not([type=checkbox]), select, textarea');
    const hasModifier = event.ctrlKey || event.metaKey || event.altKey;
    if (saved('keys') === 'off' || hasModifier || isTyping) return;

    const page = awaitsPageKey && PAGES[event.key];
    const action = page ? () => openPage(page) : SHORTCUTS[event.key];
    if (!action) return;

    const row = $('[data-at]');
    event.preventDefault();
    action(row, row?.closest('.group'));
  });
