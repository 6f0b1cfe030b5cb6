// The reader's settings, which only this browser stores.

const applyLook = () => {
  for (const name of ['theme', 'density']) document.documentElement.dataset[name] = saved(name);
};

const fillInSettings = () => {
  const name = saved('defaultCreator');
  for (const field of $$('[data-creator]')) if (!field.touched) field.value ||= name;
  for (const field of $$('[data-own-zone]')) field.value ||= zone();

  // Nobody takes over their own alerts.
  for (const button of $$('[data-owner]'))
    button.hidden = Boolean(name) && button.dataset.owner === name;

  // Alertmanager's web UI stores the day as JSON, and cannot start with another form.
  const day = saved('firstDayOfWeek').replaceAll('"', '');
  const button = $('[data-week]');
  if (button && day) {
    button.value = `${day.toLowerCase()} 9:00`;
    button.textContent = `${day} 9:00`;
  }
};

const startSettings = () => {
  fillInSettings();
  for (const field of $('form[data-settings]')?.elements ?? [])
    field.value = saved(field.name) || field.value;

  on('change', ({ target }) => {
    if (!target.closest('form[data-settings]')) return;

    save(target.name, target.value);
    applyLook();
    applyZone();
    listen();
    $('#saved').textContent = 'Saved.';
  });

  const isStartPage = location.pathname.endsWith('/') && !location.search;
  if (isStartPage && saved('startView').startsWith('alerts')) location.replace(saved('startView'));
};
