// Shows times in the reader's zone, and keeps ages current.

const UNITS = [
  [1209600, 'w', 604800, 'd', 86400],
  [86400, 'd', 86400, 'h', 3600],
  [3600, 'h', 3600, 'min', 60],
];

let serverAheadMs = 0;
let timeFormat;

const serverNow = () => Date.now() + serverAheadMs;

const zone = () =>
  saved('zone') === 'utc' ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone;

/** `2 h 5 min` */
const span = (seconds) => {
  for (const [from, large, largeSize, small, smallSize] of UNITS) {
    if (seconds < from) continue;

    const rest = Math.floor((seconds % largeSize) / smallSize);
    return `${Math.floor(seconds / largeSize)} ${large}${rest ? ` ${rest} ${small}` : ''}`;
  }
  return seconds < 60 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`;
};

/** `2026-11-24 15:05:12 CET` */
const exact = (at) => {
  const two = '2-digit';
  timeFormat ??= new Intl.DateTimeFormat('en-GB', {
    timeZone: saved('zone') === 'utc' ? 'UTC' : undefined,
    timeZoneName: 'short',
    hourCycle: 'h23',
    year: 'numeric',
    month: two,
    day: two,
    hour: two,
    minute: two,
    second: two,
  });

  const parts = timeFormat.formatToParts(at).map(({ type, value }) => [type, value]);
  const { year, month, day, hour, minute, second, timeZoneName } = Object.fromEntries(parts);
  return `${year}-${month}-${day} ${hour}:${minute}:${second} ${timeZoneName}`;
};

/** `15:05` */
const clock = (at) => exact(at).slice(11, 16);

/** `15:05`, `yesterday 15:05`, or the exact time. */
const recent = (at) => {
  const day = (one) => Date.parse(exact(one).slice(0, 10)) / 86400000;
  const prefix = ['', 'yesterday '][day(new Date(serverNow())) - day(at)];

  return prefix === undefined ? exact(at) : prefix + clock(at);
};

/** `5 min ago` or `in 5 min` */
const distance = (at) => {
  const seconds = Math.round((serverNow() - at) / 1000);
  if (seconds === 0) return 'now';

  return seconds > 0 ? `${span(seconds)} ago` : `in ${span(-seconds)}`;
};

const showTimes = () => {
  for (const tick of $$('[data-clock]')) write(tick, clock(new Date(tick.dataset.clock)));
  for (const name of $$('[data-zone]')) write(name, exact(new Date()).slice(20));

  for (const time of $$('time')) {
    const at = new Date(time.dateTime);
    if (Number.isNaN(at.getTime())) continue;

    if (time.matches('.recent, .ago')) {
      time.title = exact(at);
      write(time, time.matches('.recent') ? recent(at) : distance(at));
    } else {
      write(time, exact(at));
    }
  }
};

const readServerClock = (page) => {
  const now = $('#foot time', page);
  if (now) serverAheadMs = Math.round((new Date(now.dateTime) - Date.now()) / 1000) * 1000;
};

const applyZone = () => {
  timeFormat = undefined;
  showTimes();
};

const startTimes = () => {
  showTimes();
  setInterval(showTimes, 10000);
};
