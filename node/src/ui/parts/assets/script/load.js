// Loads pages, and puts their parts in place of the present ones.

const ALL_PARTS = ['#top', '#banners', '#main', '#foot'];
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

/** The newest request wins. `live` means that the reader has not asked for the page. */
const load = async (url, { parts = ALL_PARTS, options = {}, force = false, live = false } = {}) => {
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

    adopt(page, parts, until, live);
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

const adopt = (page, parts, until, live) => {
  $('#lost')?.remove();
  readServerClock(page);
  document.title = page.title || document.title;
  document.body.dataset.versions = page.body.dataset.versions ?? '';
  if (parts.includes('#main')) document.body.dataset.topics = page.body.dataset.topics ?? '';

  const show = (selectors) => {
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
  const showAll = () => {
    endHold(!parts.includes('#banners'));
    show(parts);
  };

  if (live && isReading() && !isBrief) {
    const hasList = parts.length > 2 && (hasSelection() || Boolean($('#list [data-key]')));
    hold(page, hasList, showAll);
    show(parts.filter((one) => one === '#top' || (one !== '#banners' && !hasList)));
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

const refresh = (live = true) => {
  // A refresh would abort the running request, and in a storm no request would ever finish.
  isRefreshDue = live && Boolean(runningLoad);
  if (isRefreshDue) return;

  // The result of a form has no address, so a refresh would lose it.
  const frame = ['#top', '#banners'];
  const isResult = !document.body.dataset.topics;
  if (isResult || $('[data-form], [data-import], [data-settings], .trials'))
    return load(location.href, { parts: frame, live });

  const filter = $('[data-type]');
  if (filter && filter.value !== filter.defaultValue)
    return load(urlOf(filter.form), { parts: [...frame, ...FILTERED_PARTS], live });

  return load(location.href, { live });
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
