// Selects and acknowledges alerts, and leads to their silence.

const countSelected = () => {
  for (const one of $$('[data-picked]')) write(one, `${$$('#list .pick:checked').length} selected`);
};

/** Acknowledges under the stored name, without leaving the page. */
const acknowledge = async (event) => {
  const { target: form, submitter: button } = event;
  const name = form.elements.creator;
  if (form.dataset.take) {
    if (name) save('defaultCreator', name.value);
    return;
  }
  if (button.matches('[data-ask]')) return;

  event.preventDefault();
  name.value = saved('defaultCreator');
  const action = hiddenField(button.name, button.value);
  form.append(action);

  const body = new URLSearchParams(new FormData(form));
  const request = fetch(form.action, { method: 'POST', body, redirect: 'manual' });
  const response = await request.catch(() => undefined);

  if (response?.type === 'opaqueredirect') {
    action.remove();
    getSelection().removeAllRanges();

    const group = button.closest('.group');
    if (group) actedGroups.add(key(group));
    refresh(Boolean(group));
    return;
  }

  // A question or an error needs a page of its own. A refresh may have removed field or form.
  form.append(action);
  if (!form.isConnected) document.body.append(form);
  form.submit();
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
    if (form.matches('[data-take]')) acknowledge(event);
  });

  on('click', ({ target }) => {
    const link = target.closest?.('a');
    const without = saved('leaveOut');

    if (link && without && /silences\/new\?(alert|view)=/.test(link.href))
      link.search += `&without=${encodeURIComponent(without)}`;
  });
};
