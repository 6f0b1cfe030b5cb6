// Selects and acknowledges alerts, and leads to their silence.

const countSelected = () => {
  for (const one of $$('[data-picked]')) write(one, `${$$('#list .pick:checked').length} selected`);
};

/** Shows the result of a button that has acknowledged or withdrawn without leaving the page. */
const showAcknowledged = (form, button) => {
  // A held list keeps its form, whose next submission is no repetition.
  if (form.token) form.token.value = crypto.getRandomValues(new Uint32Array(4)).join('');
  getSelection().removeAllRanges();

  const group = button.closest('.group');
  if (group) actedGroups.add(key(group));

  abortLoad();
  return refresh(Boolean(group));
};

const startActions = () => {
  countSelected();
  on('change', ({ target }) => {
    if (target.matches('.pick')) countSelected();
  });
  on('reset', () =>
    setTimeout(() => {
      for (const box of $$('.pick:checked')) box.checked = false;
      countSelected();
    }),
  );

  on('submit', (event) => {
    const form = event.target;
    const without = saved('leaveOut');

    if (form.id === 'pick' && without) form.append(hiddenField('without', without));

    // The author that an edit keeps is not the visitor.
    const name = $('[data-creator][name=creator]', form);
    if (name && name.value !== name.defaultValue) save('defaultCreator', name.value);
  });

  on('click', ({ target }) => {
    const link = target.closest?.('a');
    const without = saved('leaveOut');

    if (link && without && /silences\/new\?(alert|view)=/.test(link.href))
      link.search += `&without=${encodeURIComponent(without)}`;
  });
};
