// Decides when to refresh: after the node's events, and by timers.

let stream;
let lastEventAt;
let silenceTimer;
let flushTimer;
let mayHaveMissedEvents = false;

const isLive = () => saved('refresh') !== 'off';
const topics = () => document.body.dataset.topics.split(' ');

/** No event marks the start of a request, so the page loads again when a notification is due. */
const awaitFlush = () => {
  const waits = $$('.waiting time').map((time) => new Date(time.dateTime) - serverNow());
  const wait = Math.min(...waits.filter((one) => one > -1000));

  clearTimeout(flushTimer);
  if (wait < 30000 && isLive()) flushTimer = setTimeout(refresh, wait + 2000);
};

/** The stream is silent because the node is gone, or because a proxy buffers the stream. */
const probe = async () => {
  mayHaveMissedEvents = true;

  try {
    const url = new URL(`${document.body.dataset.root}-/healthy`, document.baseURI);
    const { status } = await fetch(url, { signal: AbortSignal.timeout(1000), cache: 'no-store' });

    if (status >= 500) showLost();
    else refresh();
  } catch {
    showLost();
  }
};

const noteEvent = () => {
  lastEventAt = Date.now();
};

const listen = () => {
  stream?.close();
  clearInterval(silenceTimer);
  if (!isLive() || document.hidden) return;

  noteEvent();
  const { root, versions } = document.body.dataset;
  stream = new EventSource(new URL(`${root}events?since=${versions}`, document.baseURI));
  stream.onerror = probe;
  for (const type of ['hello', 'beat', 'changed']) stream.addEventListener(type, noteEvent);

  stream.addEventListener('hello', () => {
    if (mayHaveMissedEvents) refresh();
    mayHaveMissedEvents = false;
  });
  // Only a loaded page ends the notice: the stream may come from another node than the pages.
  stream.addEventListener('beat', () => {
    if ($('#lost')) refresh();
  });
  stream.addEventListener('changed', ({ data }) => {
    const changed = data.split(' ');
    if (['cluster', ...topics()].some((topic) => changed.includes(topic))) refresh();
  });

  silenceTimer = setInterval(() => {
    if (Date.now() - lastEventAt <= 4000) return;

    probe();
    listen();
  }, 1000);
};

const startStream = () => {
  on('visibilitychange', () => {
    // Whoever returns to the tab gets the present list at once, but has not asked for it.
    if (isLive() && !document.hidden) refresh(false, true);
    listen();
  });

  // A hidden tab has no stream, but the count in its title must stay true.
  setInterval(() => {
    if (isLive() && (!document.hidden || TITLE_COUNT.test(document.title))) refresh();
  }, 30000);

  awaitFlush();
  listen();
};
