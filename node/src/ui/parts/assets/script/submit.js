// Sends the forms that change something. A button is busy until its response, and a request
// without a response leaves the page as it is.

const UNANSWERED_AFTER_MS = 8000;
/** Stands for the action of a notice that the response to any action removes. */
const ANY_ACTION = '*';

/** Returns the function that frees the button. A shield covers whatever comes to lie there. */
const occupy = (button) => {
  const shield = make('div', { className: 'shield' });
  const { top, left, width, height } = button.getBoundingClientRect();
  for (const [name, pixels] of Object.entries({ top, left, width, height }))
    shield.style[name] = `${pixels}px`;

  button.setAttribute('aria-busy', 'true');
  document.body.append(shield);

  return () =>
    setTimeout(() => {
      button.removeAttribute('aria-busy');
      shield.remove();
    }, SETTLE_MS);
};

/** The notice stays until it is dismissed, or the same action gets a response. */
const showNotice = (text, action) => {
  const notice = make('p', { id: 'unanswered', className: 'banner bad', role: 'alert' }, text);
  notice.action = action;
  notice.append(make('button', { className: 'plain', onclick: () => notice.remove() }, 'Dismiss'));

  $('#unanswered')?.remove();
  $('#news').append(notice);
};

const showUnanswered = (reason, action) =>
  showNotice(`${reason} It may not have been carried out; check before you try again. `, action);

/** Shows a question, a mistake or a result, as the browser would after the form's request. */
const showResponse = (page, url) => {
  abortLoad();
  if (url !== location.href) history.pushState(null, '', url);
  Object.assign(document.body.dataset, page.body.dataset);

  $('#main').replaceChildren();
  adopt(page, { parts: ALL_PARTS, until: performance.now() });
  listen();

  scrollTo({ top: 0, behavior: 'instant' });
  ($('#main [autofocus]') ?? $('#main')).focus({ preventScroll: !$('#main [autofocus]') });
};

const send = (form, button, url) => {
  const body = new URLSearchParams(new FormData(form, button));
  body.set('visitor', saved('defaultCreator'));
  if (button.name === 'withdraw' || form.dataset.take === '')
    body.set('creator', saved('defaultCreator'));

  const isInPlace = form.dataset.take === '' && !button.matches('[data-ask]');
  const redirect = isInPlace ? 'manual' : 'follow';
  return fetch(url, { method: 'POST', body, headers: { accept: 'text/html' }, redirect });
};

const submit = async (event) => {
  const form = event.target;
  const button = event.submitter ?? $('button', form);
  const method = button?.getAttribute('formmethod') ?? form.method;
  if (event.defaultPrevented || method !== 'post' || !button) return;

  event.preventDefault();
  if (button.matches('[aria-busy]')) return;

  if (isMeantForOldButton(button))
    return showNotice('Nothing was done, because the page changed as you clicked. ', ANY_ACTION);

  const url = button.hasAttribute('formaction') ? button.formAction : form.action;
  const action = `${form.id} ${button.name} ${button.value}`;
  const settledAt = Date.now() + SETTLE_MS;
  const free = occupy(button);

  // A slow request goes on after the notice, because its response may still come.
  const giveUp = () => {
    showUnanswered('The action got no response.', action);
    free();
  };
  const timer = setTimeout(giveUp, UNANSWERED_AFTER_MS);

  try {
    const response = await send(form, button, url).finally(() => clearTimeout(timer));
    if ([action, ANY_ACTION].includes($('#unanswered')?.action)) $('#unanswered').remove();

    if (response.redirected) {
      // The next page has no shield, so it must not come before a second click could.
      await new Promise((resolve) => setTimeout(resolve, settledAt - Date.now()));
      location.assign(response.url);
      setTimeout(free, UNANSWERED_AFTER_MS);
      return;
    }

    if (response.type === 'opaqueredirect') {
      await showAcknowledged(form, button);
    } else {
      const page = new DOMParser().parseFromString(await response.text(), 'text/html');
      if ($('#main', page)) showResponse(page, url);
      else showUnanswered(`The action has failed with status ${response.status}.`, action);
    }
    free();
  } catch {
    giveUp();
  }
};

// The window gets the event after the listeners that preview or filter.
const startSubmitting = () => addEventListener('submit', submit);
