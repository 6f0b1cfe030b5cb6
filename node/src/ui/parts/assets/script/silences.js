// The forms that create and import silences.

/** Lets the duration decide the end, even if the form is sent before the end is computed. */
const preferLength = (form) => {
  form.was_ends.value = form.ends.value;
  form.by.value = 'length';
};

const preview = (form, button) => {
  if (button?.name === 'quick') {
    $('[name=length]', form).value = button.value;
    preferLength(form);
  }

  const body = new URLSearchParams(new FormData(form));
  body.append(button?.name || 'do', button?.value || 'preview');
  load(form.action, { parts: ['#main'], options: { method: 'POST', body }, force: true });
};

/** The server knows neither the reader's name nor the zone. */
const prepareForm = (form) => {
  if (form.creator.matches('[autofocus]:not([aria-invalid])') && form.creator.value)
    form.comment.focus();
  if (form.zone.value || zone() === 'UTC') return;

  form.zone.value = zone();
  if (form.by.value === 'length') return preview(form);

  const query = `${location.search || '?'}&zone=${encodeURIComponent(zone())}`;
  location.replace(location.pathname + query);
};

const startSilenceForm = () => {
  on('submit', (event) => {
    const { target: form, submitter: button } = event;
    if (!form.matches('[data-form]')) return;

    if (button?.name === 'do' && button.value !== 'preview') return;

    event.preventDefault();
    preview(form, button);
  });
  on('input', ({ target }) => {
    if (target.matches('[data-form] [name=length]')) preferLength(target.form);
  });

  // Only the command line shows the creator and the comment.
  on('change', ({ target }) => {
    const form = target.closest('form[data-form]');
    if (form && ($('.cli[open]', form) || !target.matches('[name=creator], [name=comment]')))
      preview(form);
  });
  const previewCommand = ({ target }) => {
    if (target.open && target.matches('[data-form] .cli')) preview(target.closest('form'));
  };
  on('toggle', previewCommand, true);

  const form = $('form[data-form]');
  if (form) prepareForm(form);
};

/** Only the script can read a chosen file. */
const offerFile = () => $('[data-file]')?.removeAttribute('hidden');

const startImport = () => {
  offerFile();
  on('change', async ({ target }) => {
    if (!target.matches('[data-file] input')) return;

    $('#json').value = await target.files[0].text();
    $('[value=look]').click();
  });
};
