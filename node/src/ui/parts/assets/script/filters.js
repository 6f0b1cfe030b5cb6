// Filters lists while somebody types, or clicks a label.

/** Moves a filter that is in effect back into the field. */
const editFilter = async (chosen) => {
  const text = $('span', chosen).textContent;
  await visit($('a', chosen).href);

  const field = $('#filter');
  field.value = text;
  field.focus();
};

const filterByClick = (event) => {
  const isNegated = event.altKey || event.shiftKey;
  const meant = (matcher) =>
    isNegated ? matcher.replace(/^("(?:[^"\\]|\\.)*"|[^=]*)=/, '$1!=') : matcher;

  const chip = event.target.closest?.('button.chip');
  if (chip) chip.value = meant(chip.value);

  // A heading opens and closes its group, so its labels cannot be buttons.
  const label = event.target.closest?.('.group[open] [data-filter]');
  if (label) {
    event.preventDefault();
    visit(urlOf($('#filters'), { name: 'filter', value: meant(label.dataset.filter) }));
  }

  const chosen = event.target.closest?.('.chosen > span');
  if (chosen) editFilter(chosen.parentNode);
};

/** Loads the first screen at once, and the whole list after a pause. */
const filterByTyping = async (form) => {
  const whole = urlOf(form);
  const loadWhole = () => load(whole, { parts: FILTERED_PARTS });

  // A row or group that the short list leaves out would lose its tick, or close.
  if ($('#list :is(.pick:checked, [open]:not([data-open]), [data-open]:not([open]))'))
    return loadWhole();

  const brief = new URL(whole);
  const number = loadCount + 1;
  brief.searchParams.set('part', 'list');
  await load(brief, { parts: FILTERED_PARTS });

  setTimeout(() => {
    if (number === loadCount) loadWhole();
  }, 400);
};

const startFilters = () => {
  on('click', filterByClick);
  on('input', ({ target }) => {
    if (target.matches('[data-type]')) filterByTyping(target.form);
  });
  on('change', ({ target }) => {
    if (target.matches('[data-period]'))
      for (const name of ['from', 'to']) target.form[name].value = '';
    if (target.matches('[data-go]')) target.form.requestSubmit();
  });

  on('submit', async (event) => {
    const form = event.target;
    if (!form.matches('[data-soft]')) return;

    event.preventDefault();
    await visit(urlOf(form, event.submitter));

    const field = $('[data-type]', form);
    if (field && form.id === 'filters') field.value = '';
  });

  on('keydown', (event) => {
    const isEmpty = event.target.id === 'filter' && event.target.value === '';
    if (event.key !== 'Backspace' || !isEmpty || !$('.chosen > span')) return;

    event.preventDefault();
    editFilter($$('.chosen > span').at(-1).parentNode);
  });
};
