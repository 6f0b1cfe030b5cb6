// Views that the reader has saved in this browser.

const savedViews = () => {
  try {
    return JSON.parse(saved('savedViews') || '[]');
  } catch {
    return [];
  }
};

const saveViews = (views) => {
  save('savedViews', views.length ? JSON.stringify(views) : '');
  drawViews();
};

const viewChip = ({ name, to }, index) => {
  const link = make('a', { href: document.body.dataset.root + to }, `★ ${name}`);
  link.dataset.soft = '';

  const forget = make('button', { type: 'button', className: 'plain' }, '×');
  forget.setAttribute('aria-label', `Forget the view ${name}`);
  forget.dataset.drop = index;

  return make('span', { className: 'view' }, link, forget);
};

const drawViews = () => {
  const place = $('#views');
  if (!place) return;

  const name = make('input', { placeholder: 'its name', required: true, maxLength: 40 });
  name.autocomplete = 'off';
  name.setAttribute('aria-label', 'Name of this view');

  const form = make('form', {}, name, make('button', { className: 'button' }, 'Save'));
  form.dataset.keep = '';

  const saving = make('details', {}, make('summary', {}, 'Save this view'), form);
  place.replaceChildren(...savedViews().map(viewChip), saving);
  place.hidden = false;
};

const startViews = () => {
  drawViews();

  on('click', ({ target }) => {
    const forget = target.closest?.('[data-drop]');
    if (forget) saveViews(savedViews().filter((_, index) => index !== Number(forget.dataset.drop)));
  });

  on('submit', (event) => {
    if (!event.target.matches('[data-keep]')) return;

    event.preventDefault();
    const link = $('.links [data-copy]').getAttribute('href');
    const to = link.slice(document.body.dataset.root.length);
    const name = $('input', event.target).value.trim();
    saveViews([...savedViews().filter((one) => one.name !== name), { name, to }]);
  });
};
