// Loads pages, and puts their parts in place of the present ones.

const ALL_PARTS = ['#top', '#banners', '#main', '#foot'];
const FRAME_PARTS = ['#top', '#banners'];
/** The parts that follow the filter while somebody types. */
const FILTERED_PARTS = ['#problem', '#state', '#list', '.strip'];
const RETRIES_AFTER_MS = [3000, 6000];
const LOAD_MAX_MS = 30000;
const TITLE_COUNT = /^\((\d+|\?)\)/;

let loadCount = 0;
let runningLoad;
let isRefreshDue = false;
/** Whether the list is the short one that is shown while somebody types. */
let isBrief = false;

/** A frozen node never responds, but a balancer sends the next request to another node. */
const fetchPage = (url, options) =>
  new Promise((resolve, reject) => {
    const headers = { accept: 'text/html' };
    const request = () => fetch(url, { headers, cache: 'no-store', ...options });

    const retry = () => {
      showLost();
      request().then(settle(resolve), () => {});
    };
    const timers = RETRIES_AFTER_MS.map((delay) => setTimeout(retry, delay));
    const settle = (finish) => (result) => {
      timers.forEach(clearTimeout);
      finish(result);
    };
    request().then(settle(resolve), settle(reject));
  });

const abortLoad = () => {
  runningLoad?.controller.abort();
  runningLoad = undefined;
};

/**
 * Loads a page; the newest request wins. `isUnasked` means that the reader has not asked for the page.
 * A `live` update is also held back while somebody reads the list.
 */
const load = async (url, { parts = ALL_PARTS, options = {}, force = false, ...kind } = {}) => {
  const number = ++loadCount;
  const until = force ? performance.now() : 0;
  const controller = new AbortController();
  abortLoad();
  runningLoad = { controller };
  const limit = setTimeout(() => controller.abort(new Error('no response')), LOAD_MAX_MS);

  try {
    const response = await fetchPage(url, { signal: controller.signal, ...options });
    if (response.redirected && options.method) return location.assign(response.url);

    const page = new DOMParser().parseFromString(await response.text(), 'text/html');
    if (number !== loadCount) return;
    if (!$('#main', page))
      return showLost(`This node did not return a page (status ${response.status})`);

    adopt(page, { parts, until, ...kind });
    document.dispatchEvent(new CustomEvent('shown', { detail: String(url) }));
  } catch (error) {
    if (error.name !== 'AbortError') showLost();
  } finally {
    clearTimeout(limit);
    controller.abort();
    if (number === loadCount) {
      runningLoad = undefined;
      if (isRefreshDue) refresh();
    }
  }
};

/** A newer page may lack the form that acknowledges, and the text that somebody types into it. */
const isTypingNote = () =>
  $$('#who input').some(
    (field) => field === document.activeElement || (field.touched && field.value),
  );

/** Puts parts of a loaded page in place of the present ones. */
const showParts = (page, selectors, until) => {
  for (const selector of selectors) {
    const from = $(selector);
    const to = $(selector, page);
    if (from && to) morph(from, to.cloneNode(true), until);
  }

  showTimes();
  fillInSettings();
  countSelected();
  offerFile();
  awaitFlush();
};

const adopt = (page, { parts, until, live = false, isUnasked = false }) => {
  $('#lost')?.remove();
  readServerClock(page);
  document.title = page.title || document.title;
  document.body.dataset.versions = page.body.dataset.versions ?? '';
  if (parts.includes('#main')) document.body.dataset.topics = page.body.dataset.topics ?? '';

  // An update that the reader has not asked for must spoil neither a note nor a click.
  const guard = isUnasked ? watchButtons : (update) => update();
  const isSafe = (part) => !isUnasked || FRAME_PARTS.includes(part) || !isTypingNote();

  const showAll = () =>
    guard(() => {
      endHold(!parts.includes('#banners'));
      showParts(page, parts.filter(isSafe), until);
    });

  if (live && isReading() && !isBrief) {
    const hasList = parts.length > 2 && (hasSelection() || Boolean($('#list [data-key]')));
    const unheld = parts.filter((one) => one === '#top' || (one !== '#banners' && !hasList));

    guard(() => {
      hold(page, hasList, showAll);
      showParts(page, unheld.filter(isSafe), until);
    });
  } else {
    showAll();
  }
  isBrief = !$('#top', page);
};

const visit = async (url) => {
  history.pushState(null, '', url);
  await load(url);
  scrollTo({ top: 0, behavior: 'instant' });
};

const urlOf = (form, button) => {
  const data = new FormData(form);
  if (button?.name) data.append(button.name, button.value);

  const url = new URL(form.action);
  url.search = new URLSearchParams([...data].filter(([, value]) => value !== '')).toString();
  return url;
};

const refresh = (live = true, isUnasked = live) => {
  // A refresh would abort the running request, and in a storm no request would ever finish.
  isRefreshDue = live && Boolean(runningLoad);
  if (isRefreshDue) return;

  // The result of a form has no address, so a refresh would lose it.
  const isResult = !document.body.dataset.topics;
  if (isResult || $('[data-form], [data-import], [data-settings], .trials'))
    return load(location.href, { parts: FRAME_PARTS, live, isUnasked });

  const filter = $('[data-type]');
  if (filter && filter.value !== filter.defaultValue)
    return load(urlOf(filter.form), {
      parts: [...FRAME_PARTS, ...FILTERED_PARTS],
      live,
      isUnasked,
    });

  return load(location.href, { live, isUnasked });
};

const showLost = (reason = 'No connection to this node') => {
  showHeld = undefined;
  document.title = document.title.replace(TITLE_COUNT, '(?)');
  if ($('#lost')) return;

  // The footer changes only together with the page's data.
  const { dateTime } = $('#foot time');
  const age = make('time', { dateTime, className: 'ago' });
  const texts = [`${reason}. What you see is from `, age, '; trying again.'];

  showNews(make('p', { id: 'lost', className: 'banner bad', role: 'alert' }, ...texts));
  showTimes();
};
