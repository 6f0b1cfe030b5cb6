// Updates a part of the page, but keeps the focus, ticks, open details and typed text.

/** The attributes that the reader or the script sets. */
const OWN_ATTRIBUTES = ['open', 'data-at', 'aria-busy', 'aria-disabled'];

const key = (node) => node.dataset?.key ?? node.dataset?.part ?? node.id ?? '';

/** A field that the reader has touched after the time `until` keeps its value. */
const morph = (from, to, until) => {
  if (from.nodeName !== to.nodeName || key(from) !== key(to)) return from.replaceWith(to);
  if (from.nodeType !== Node.ELEMENT_NODE) {
    if (from.data !== to.data) from.data = to.data;
    return;
  }
  if (from.matches('[data-own]')) return;

  const isEdited = from.value !== from.defaultValue;
  morphAttributes(from, to);

  if (from.matches('input, select')) {
    if (from.touched > until) return;

    if (from === document.activeElement) {
      // A computed value also replaces the value of a field that only has the focus.
      if (until && !isEdited && from.value !== from.defaultValue) {
        from.value = from.defaultValue;
        from.select();
      }
      return;
    }

    if (from.type === 'checkbox' || from.type === 'radio') return;
    if (from.nodeName === 'INPUT') {
      from.value = to.getAttribute('value') ?? '';
      return;
    }
  }

  morphChildren(from, to, until);
  if (from.nodeName === 'SELECT' && from !== document.activeElement)
    from.value = $('option[selected]', from)?.value ?? from.options[0]?.value;
};

const morphAttributes = (from, to) => {
  // A group follows when the list as a whole opens or collapses.
  if (from.dataset.open !== to.dataset.open) from.open = to.open;

  for (const { name, value } of [...to.attributes]) {
    if (name !== 'open' && from.getAttribute(name) !== value) from.setAttribute(name, value);
  }
  for (const { name } of [...from.attributes]) {
    if (!OWN_ATTRIBUTES.includes(name) && !to.hasAttribute(name)) from.removeAttribute(name);
  }
};

const morphChildren = (from, to, until) => {
  const known = new Map([...from.children].filter(key).map((node) => [key(node), node]));
  let here = from.firstChild;

  for (const next of [...to.childNodes]) {
    const isAlike = here && !key(here) && here.nodeName === next.nodeName;
    const found = key(next) ? known.get(key(next)) : isAlike && here;
    if (!found) {
      from.insertBefore(next, here);
      continue;
    }

    if (found === here) here = here.nextSibling;
    else from.insertBefore(found, here);
    morph(found, next, until);
  }

  while (here) {
    const next = here.nextSibling;
    here.remove();
    here = next;
  }
};

const startMorphing = () =>
  on('input', ({ target }) => {
    target.touched = performance.now();
  });
