// The one script of the pages. Everything works without it: it keeps pages fresh, answers while one types, and knows keys.
'use strict';
(() => {
  const $ = (query, from = document) => from.querySelector(query);
  const $$ = (query, from = document) => [...from.querySelectorAll(query)];
  const saved = (name, value) => {
    try {
      if (value === undefined) return localStorage.getItem(name) ?? '';
      if (value === '') localStorage.removeItem(name);
      else localStorage.setItem(name, value);
    } catch {
      /* a browser that keeps nothing */
    }
    return '';
  };

  // Look, before the first paint.
  const dress = () => {
    for (const name of ['theme', 'density']) document.documentElement.dataset[name] = saved(name);
  };
  dress();

  // Addresses of Alertmanager's page: everything behind `#/` is a path of ours.
  const old = () => {
    const found = /^#\/(alerts|silences|status|settings)?(.*)$/.exec(location.hash);
    if (!found) return false;
    const root = new URL(
      $('script[src*="assets/script-"]')
        .getAttribute('src')
        .replace(/assets\/.*/, ''),
      location.href,
    );
    location.replace(new URL((found[1] ?? 'alerts') + found[2].replace(/^\/(?=$|\?)/, ''), root));
    return true;
  };
  addEventListener('hashchange', old);
  if (old()) return;

  // Times.
  const unit = [
    [1209600, 'w', 604800, 'd', 86400],
    [86400, 'd', 86400, 'h', 3600],
    [3600, 'h', 3600, 'min', 60],
  ];
  const span = (s) => {
    for (const [from, large, size, small, less] of unit) {
      if (s < from) continue;
      const rest = Math.floor((s % size) / less);
      return `${Math.floor(s / size)} ${large}${rest ? ` ${rest} ${small}` : ''}`;
    }
    return s < 60 ? `${s} s` : `${Math.floor(s / 60)} min`;
  };
  const zone = () =>
    saved('zone') === 'utc' ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone;
  let layout;
  /** `2026-11-24 15:05:12 CET` */
  const exact = (at) => {
    const two = '2-digit';
    layout ??= new Intl.DateTimeFormat('en-GB', {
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
    const part = Object.fromEntries(
      layout.formatToParts(at).map(({ type, value }) => [type, value]),
    );
    return `${part.year}-${part.month}-${part.day} ${part.hour}:${part.minute}:${part.second} ${part.timeZoneName}`;
  };
  const write = (node, text) => {
    if (node.textContent !== text) node.textContent = text;
  };
  let ahead = 0; // the server's clock minus ours
  /** `15:05`, `yesterday 15:05`, or the exact time. */
  const recent = (at) => {
    const day = (one) => Date.parse(exact(one).slice(0, 10)) / 86400000;
    const prefix = ['', 'yesterday '][day(new Date(Date.now() + ahead)) - day(at)];
    return prefix === undefined ? exact(at) : prefix + exact(at).slice(11, 16);
  };
  const times = () => {
    for (const tick of $$('[data-clock]'))
      write(tick, exact(new Date(tick.dataset.clock)).slice(11, 16));
    for (const name of $$('[data-zone]')) write(name, exact(new Date()).slice(20));
    for (const time of $$('time')) {
      const at = new Date(time.dateTime);
      if (Number.isNaN(at.getTime())) continue;
      if (time.classList.contains('recent')) {
        time.title = exact(at);
        write(time, recent(at));
        continue;
      }
      if (!time.classList.contains('ago')) {
        write(time, exact(at));
        continue;
      }
      const gap = Math.round((Date.now() + ahead - at) / 1000);
      time.title = exact(at);
      write(time, gap === 0 ? 'now' : gap > 0 ? `${span(gap)} ago` : `in ${span(-gap)}`);
    }
  };

  // Makes a part of the page like a newer one and leaves alone what the reader holds: focus, ticks, open details, typed text.
  const key = (node) => node.dataset?.key ?? node.dataset?.part ?? node.id ?? '';
  /** Fields that the reader touched after `until` keep what is in them. */
  const morph = (from, to, until) => {
    if (from.nodeName !== to.nodeName || key(from) !== key(to)) return from.replaceWith(to);
    if (from.nodeType === 1 && from.matches('[data-own]')) return;
    if (from.nodeType !== 1) {
      if (from.data !== to.data) from.data = to.data;
      return;
    }
    const isEdited = from.value !== from.defaultValue;
    // A group follows when the list as a whole opens or collapses.
    if (from.dataset.open !== to.dataset.open) from.open = to.open;
    for (const { name, value } of [...to.attributes]) {
      if (name !== 'open' && from.getAttribute(name) !== value) from.setAttribute(name, value);
    }
    for (const { name } of [...from.attributes]) {
      if (name !== 'open' && name !== 'data-at' && !to.hasAttribute(name))
        from.removeAttribute(name);
    }
    if (from.matches('input, select')) {
      if (from.touched > until) return;
      if (from === document.activeElement) {
        // A computed value also replaces that of a field which has only got the focus.
        if (until && !isEdited && from.value !== from.defaultValue) {
          from.value = from.defaultValue;
          from.select();
        }
        return;
      }
      if (from.type === 'checkbox' || from.type === 'radio') return;
      if (from.nodeName === 'INPUT') {
        from.value = to.getAttribute('value') ?? '';
        return;
      }
    }
    const known = new Map(
      $$(':scope > *', from)
        .filter(key)
        .map((node) => [key(node), node]),
    );
    let here = from.firstChild;
    for (const next of [...to.childNodes]) {
      const name = key(next);
      const found = name
        ? known.get(name)
        : here && !key(here) && here.nodeName === next.nodeName
          ? here
          : null;
      if (!found) {
        from.insertBefore(next, here);
        continue;
      }
      if (found === here) here = here.nextSibling;
      else from.insertBefore(found, here);
      morph(found, next, until);
    }
    while (here) {
      const next = here.nextSibling;
      here.remove();
      here = next;
    }
    if (from.nodeName === 'SELECT' && from !== document.activeElement)
      from.value = $('option[selected]', from)?.value ?? from.options[0]?.value;
  };

  // Nothing moves while somebody looks: what is gone is struck through, and what is new is announced at the window's edge.
  const LOOKS_MS = 20000;
  let active = Date.now();
  for (const name of ['pointermove', 'pointerdown', 'keydown', 'wheel'])
    addEventListener(
      name,
      () => {
        active = Date.now();
      },
      { passive: true },
    );
  const selects = () => !getSelection().isCollapsed;
  const looks = () => Date.now() - active < LOOKS_MS || selects();
  let held; // shows what was fetched last and is kept back
  const acted = new Set(); // keys of the groups in which the reader has acknowledged something; their rows follow at once
  const make = (name, more, ...inside) => {
    const node = Object.assign(document.createElement(name), more);
    node.append(...inside);
    return node;
  };
  /** What has a key within a part, by its key and that of its group. */
  const keyed = (part, page) =>
    new Map(
      $$(`${part} [data-key]`, page).map((node) => [
        `${key(node.closest('.group') ?? part)}/${key(node)}`,
        node,
      ]),
    );
  /** Marks what a newer page lacks, and returns what it has more of. */
  const compare = (part, page) => {
    const [now, next] = [keyed(part, document), keyed(part, page)];
    // What is missing may only have been folded away, or pushed out of a list that is cut short.
    const folded = (from) =>
      $$(`${part} .folded`, from).reduce((sum, one) => sum + Number(one.dataset.count), 0);
    const isMoved = folded(document) < folded(page) || $(`${part} .pages`, page);
    const isCut = (name) =>
      isMoved || next.get(name.replace(/(.*)\/.*/, '$1/$1'))?.querySelector('.more');
    for (const [name, node] of now)
      node.toggleAttribute('data-gone', !next.has(name) && !isCut(name));
    return [...next]
      .filter(
        ([name, node]) =>
          !now.has(name) || Number(now.get(name).dataset.count) < Number(node.dataset.count),
      )
      .map(([, node]) => node);
  };
  const follow = (page) => {
    const next = keyed('#list', page);
    for (const [name, node] of keyed('#list', document)) {
      if (!acted.has(name.split('/')[0]) || !next.has(name)) continue;
      const [from, to] = [node, next.get(name)].map((one) => $('.about', one) ?? one);
      morph(from, to.cloneNode(true), 0);
    }
  };
  /** Updates the marks of a held list. Each part keeps its height, so that no row moves. */
  const followMarks = (page) => {
    const name = (node) => key(node.closest('.group') ?? node) + node.className;
    const next = new Map($$('[data-live]', page).map((node) => [name(node), node]));
    const parts = $$('[data-live]').filter((node) => next.has(name(node)));
    const heights = parts.map((node) => node.getBoundingClientRect().height);

    for (const [index, node] of parts.entries()) {
      morph(node, next.get(name(node)).cloneNode(true), 0);
      if (heights[index] > 0) node.style.height = `${heights[index]}px`;
    }
  };
  const announce = (page, hasList) => {
    const notes = compare('#banners', page).map((node) => node.cloneNode(true));
    const states = (from) =>
      $$('#list [data-key]', from)
        .map((node) => key(node) + node.className + node.dataset.count)
        .join();
    if (hasList && states(document) !== states(page)) {
      const fresh = compare('#list', page).map(
        (node) => $('[data-name]', node.closest('.group') ?? node)?.textContent,
      );
      const names = [...new Set(fresh)].filter(Boolean);
      const more = names.length > 3 ? ` and ${names.length - 3} more` : '';
      const text = names.length
        ? `New: ${names.slice(0, 3).join(', ')}${more}`
        : 'The list has changed';
      notes.push(
        make('button', { className: 'button primary', onclick: () => held?.() }, `${text} · Show`),
      );
      follow(page);
    }
    return notes;
  };
  /** Anew each time it differs, so that nothing within it moves either. */
  const tell = (notes) => {
    const sum = notes.map((node) => key(node) || node.textContent).join();
    if ($('#news > *')?.sum !== sum) $('#news').replaceChildren(make('div', { sum }, ...notes));
  };

  let asked = 0;
  let running, begun, rest;
  let isBrief = false; // the list is the short one of somebody who types
  let due = false; // a refresh, once the running request is answered
  /** Fetches a page and takes over the parts named; the newest request wins. `live`: nobody has asked for it. */
  const load = async (
    url,
    {
      parts = ['#top', '#banners', '#main', '#foot'],
      options = {},
      force = false,
      live = false,
    } = {},
  ) => {
    const mine = ++asked;
    clearTimeout(rest);
    const until = force ? performance.now() : 0;
    running?.abort();
    running = new AbortController();
    begun = Date.now();
    let answer;
    try {
      answer = await fetch(url, {
        signal: running.signal,
        headers: { accept: 'text/html' },
        ...options,
      });
      if (answer.redirected && options.method) {
        location.assign(answer.url);
        return;
      }
      const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
      if (mine !== asked) return;
      if (!$('#main', page)) {
        lost(`This node did not return a page (status ${answer.status})`);
        return;
      }
      found();
      const now = $('#foot time', page);
      if (now) ahead = Math.round((new Date(now.dateTime) - Date.now()) / 1000) * 1000;
      document.title = page.title || document.title;
      document.body.dataset.versions = page.body.dataset.versions ?? '';
      const show = (some) => {
        for (const part of some) {
          const [from, to] = [$(part), $(part, page)];
          if (from && to) morph(from, to.cloneNode(true), until);
        }
        times();
        sign();
        picked();
        week();
        awaitFlush();
      };
      const all = () => {
        held = undefined;
        acted.clear();
        tell(parts.includes('#banners') ? [] : $$('#news .banner'));
        show(parts);
      };
      if (live && looks() && !isBrief) {
        const hasList = parts.length > 2 && (selects() || Boolean($('#list [data-key]')));
        held = all;
        tell(announce(page, hasList));
        followMarks(page);
        show(parts.filter((one) => one === '#top' || (one !== '#banners' && !hasList)));
      } else {
        all();
      }
      isBrief = !$('#top', page);
      document.dispatchEvent(new CustomEvent('shown', { detail: String(url) }));
    } catch (error) {
      if (error.name !== 'AbortError') lost();
    } finally {
      if (mine === asked) {
        running = undefined;
        if (due) refresh();
      }
    }
  };
  const visit = (url) => {
    history.pushState(null, '', url);
    return load(url).then(() => scrollTo({ top: 0, behavior: 'instant' }));
  };
  addEventListener('popstate', () => {
    if (!old()) load(location.href, { force: true });
  });
  const query = (form, button) => {
    const url = new URL(form.action);
    const data = new FormData(form);
    if (button?.name) data.append(button.name, button.value);
    url.search = new URLSearchParams([...data].filter(([, value]) => value !== '')).toString();
    return url;
  };

  // Freshness.
  let stream, heard, late, since;
  let gap = false; // changes may have been missed
  const topics = () => document.body.dataset.topics.split(' ');
  /** What a form has answered is at no address: a refresh would take it away. */
  const reading = () => $('[data-form], [data-import], [data-settings], [data-take=ask], .trials');
  const still = () => saved('refresh') === 'off';
  const refresh = (live = true) => {
    // It would take the place of what the reader asked for, and when alerts pour in none would ever be answered.
    due = live && Boolean(running) && Date.now() - begun < 30000;
    if (due) return;
    const typed = $('[data-type]');
    if (reading()) return load(location.href, { parts: ['#top', '#banners'], live });
    if (typed && typed.value !== typed.defaultValue)
      return load(query(typed.form), { parts: ['#top', '#banners', ...typing], live });
    return load(location.href, { live });
  };
  let flush;
  /** No event marks the start of a request, so the page loads again when a notification is due. */
  const awaitFlush = () => {
    const waits = $$('.waiting time').map((time) => new Date(time.dateTime) - Date.now() - ahead);
    const wait = Math.min(...waits.filter((one) => one > -1000));

    clearTimeout(flush);
    if (wait < 30000 && !still()) flush = setTimeout(refresh, wait + 2000);
  };
  const COUNT = /^\((\d+|\?)\)/;
  const typing = ['#problem', '#state', '#list', '.strip'];
  const lost = (why = 'No connection to this node') => {
    since ??= new Date(Date.now() + ahead);
    held = undefined;
    document.title = document.title.replace(COUNT, '(?)');
    if ($('#lost')) return;
    const text = `${why}. What you see is from ${exact(since)}; trying again.`;
    $('#news').replaceChildren(
      make('p', { id: 'lost', className: 'banner bad', role: 'alert' }, text),
    );
  };
  const found = () => {
    since = undefined;
    $('#lost')?.remove();
  };
  const alive = () => {
    heard = Date.now();
  };
  /** The stream is silent. Either the node is gone, or a proxy buffers the stream and the page must poll. */
  const probe = async () => {
    gap = true;
    try {
      const address = new URL(`${document.body.dataset.root}-/healthy`, document.baseURI);
      const { status } = await fetch(address, {
        signal: AbortSignal.timeout(1000),
        cache: 'no-store',
      });
      if (status >= 500) lost();
      else refresh();
    } catch {
      lost();
    }
  };
  const listen = () => {
    stream?.close();
    clearInterval(late);
    if (still() || document.hidden || !topics().join('')) return;
    alive();
    const { root, versions } = document.body.dataset;
    stream = new EventSource(new URL(`${root}events?since=${versions}`, document.baseURI));
    stream.addEventListener('hello', () => {
      alive();
      found();
      if (gap) refresh();
      gap = false;
    });
    stream.addEventListener('beat', alive);
    stream.addEventListener('changed', ({ data }) => {
      alive();
      const changed = data.split(' ');
      if (changed.includes('cluster') || topics().some((topic) => changed.includes(topic)))
        refresh();
    });
    stream.onerror = probe;
    late = setInterval(() => {
      if (Date.now() - heard > 4000) {
        probe();
        listen();
      }
    }, 1000);
  };
  document.addEventListener('visibilitychange', () => {
    if (!still() && !document.hidden) refresh(false);
    listen();
  });

  /** Fills in the reader's name and zone, and hides *Take over* for the reader's own alerts. */
  const sign = () => {
    const name = saved('defaultCreator');
    for (const one of $$('[data-creator]')) if (!one.touched) one.value ||= name;
    for (const one of $$('[data-own-zone]')) one.value ||= zone();
    for (const button of $$('[data-owner]'))
      button.hidden = Boolean(name) && button.dataset.owner === name;
  };

  // What is ticked.
  const picked = () => {
    for (const one of $$('[data-picked]'))
      write(one, `${$$('#list .pick:checked').length} selected`);
  };

  // The button that ends a silence with the week. Alertmanager's page keeps the day in JSON, and cannot start without it.
  const week = () => {
    const day = saved('firstDayOfWeek').replaceAll('"', '');
    const button = $('[data-week]');
    if (!button || !day) return;
    button.value = `${day.toLowerCase()} 9:00`;
    button.textContent = `${day} 9:00`;
  };

  /** Without TLS there is no `navigator.clipboard`. */
  const copy = (text, from) => {
    const put = (event) => {
      event.preventDefault();
      event.clipboardData.setData('text/plain', text);
    };
    document.addEventListener('copy', put);
    const done = document.execCommand('copy');
    document.removeEventListener('copy', put);
    const before = from.textContent;
    from.textContent = done ? 'Copied' : 'Could not copy';
    setTimeout(() => {
      from.textContent = before;
    }, 1500);
    return done;
  };

  // Views that the reader keeps, in this browser only.
  const views = () => {
    try {
      return JSON.parse(saved('savedViews') || '[]');
    } catch {
      return [];
    }
  };
  const drawViews = () => {
    const place = $('#views');
    if (!place) return;
    const kept = views().map(({ name, to }, at) => {
      const link = make('a', { href: document.body.dataset.root + to, textContent: `★ ${name}` });
      link.dataset.soft = '';
      const drop = make('button', { type: 'button', className: 'plain', textContent: '×' });
      drop.setAttribute('aria-label', `Forget the view ${name}`);
      drop.dataset.drop = at;
      return make('span', { className: 'view' }, link, drop);
    });
    const name = make('input', {
      placeholder: 'its name',
      required: true,
      maxLength: 40,
      autocomplete: 'off',
    });
    name.setAttribute('aria-label', 'Name of this view');
    const form = make(
      'form',
      {},
      name,
      make('button', { className: 'button', textContent: 'Save' }),
    );
    form.dataset.keep = '';
    place.replaceChildren(
      ...kept,
      make('details', {}, make('summary', { textContent: 'Save this view' }), form),
    );
    place.hidden = false;
  };
  const keep = (all) => {
    saved('savedViews', all.length ? JSON.stringify(all) : '');
    drawViews();
  };

  const field = (target) => target.matches?.('input, select, textarea');
  const ready = () => {
    times();
    sign();
    setInterval(times, 10000);
    setInterval(() => {
      if (!looks()) held?.();
    }, 1000);
    // A hidden tab has no stream, but the count in its title must stay true.
    setInterval(() => {
      if (!still() && (!document.hidden || COUNT.test(document.title))) refresh();
    }, 30000);
    awaitFlush();
    picked();
    drawViews();
    listen();

    document.addEventListener('click', (event) => {
      const link = event.target.closest?.('a');
      const chip = event.target.closest?.('button.chip');
      const meant = (matcher) =>
        event.altKey || event.shiftKey
          ? matcher.replace(/^("(?:[^"\\]|\\.)*"|[^=]*)=/, '$1!=')
          : matcher;
      if (chip) chip.value = meant(chip.value);
      // A heading opens and closes its group, so its labels cannot be buttons.
      const heading = event.target.closest?.('.group[open] [data-filter]');
      if (heading) {
        event.preventDefault();
        visit(query($('#filters'), { name: 'filter', value: meant(heading.dataset.filter) }));
      }
      const drop = event.target.closest?.('[data-drop]');
      if (drop) keep(views().filter((_, at) => at !== Number(drop.dataset.drop)));
      const lines = event.target.closest?.('[data-lines]');
      if (lines)
        copy(
          $$('.code code')
            .map((line) => `${line.textContent}\n`)
            .join(''),
          lines,
        );
      const chosen = event.target.closest?.('.chosen > span');
      if (chosen) takeBack(chosen.parentNode);
      if (link && saved('leaveOut') && /silences\/new\?(alert|view)=/.test(link.href))
        link.search += `&without=${encodeURIComponent(saved('leaveOut'))}`;
      if (!link || event.metaKey || event.ctrlKey || event.shiftKey || event.button) return;
      if (link.matches('[data-copy]')) {
        if (copy(link.href, link)) event.preventDefault();
      } else if (link.matches('[data-refresh]')) {
        event.preventDefault();
        refresh(false);
      } else if (link.matches('[data-soft]')) {
        event.preventDefault();
        visit(link.href);
      }
    });
    // A filter that is in effect goes back into the line, to be changed.
    const takeBack = (chosen) => {
      const text = $('span', chosen).textContent;
      visit($('a', chosen).href).then(() => {
        const line = $('#filter');
        line.value = text;
        line.focus();
      });
    };
    document.addEventListener('submit', (event) => {
      const form = event.target;
      const button = event.submitter;
      if (form.matches('[data-keep]')) {
        event.preventDefault();
        const to = $('.links [data-copy]')
          .getAttribute('href')
          .slice(document.body.dataset.root.length);
        const name = $('input', form).value.trim();
        keep([...views().filter((one) => one.name !== name), { name, to }]);
        return;
      }
      if (form.id === 'pick' && saved('leaveOut')) {
        form.append(make('input', { type: 'hidden', name: 'without', value: saved('leaveOut') }));
      }
      if (form.matches('[data-take]')) {
        take(event, form, button);
      } else if (form.matches('[data-soft]')) {
        event.preventDefault();
        visit(query(form, button)).then(() => {
          const typed = $('[data-type]', form);
          if (typed && form.id === 'filters') typed.value = '';
        });
      } else if (form.matches('[data-form]')) {
        saved('defaultCreator', $('[data-creator]', form).value);
        if (button?.name === 'do' && button.value !== 'preview') return;
        event.preventDefault();
        compute(form, button);
      }
    });
    /** Who is on an alert: the name is kept here, and the page stays where it is. */
    const take = async (event, form, button) => {
      const name = form.elements.creator;
      if (form.dataset.take) {
        if (name) saved('defaultCreator', name.value);
        return;
      }
      if (button.matches('[data-ask]')) return;
      event.preventDefault();
      name.value = saved('defaultCreator');
      const what = make('input', { type: 'hidden', name: button.name, value: button.value });
      form.append(what);
      try {
        const answer = await fetch(form.action, {
          method: 'POST',
          body: new URLSearchParams(new FormData(form)),
          redirect: 'manual',
        });
        if (answer.type === 'opaqueredirect') {
          what.remove();
          getSelection().removeAllRanges();
          const group = button.closest('.group');
          if (group) acted.add(key(group));
          refresh(Boolean(group));
          return;
        }
      } catch {
        /* the browser tells it better */
      }
      // A question or a mistake, which is a page of its own. A refresh of the list may have taken out what was added to the form.
      form.append(what);
      if (!form.isConnected) document.body.append(form);
      form.submit();
    };
    document.addEventListener('input', ({ target }) => {
      target.touched = performance.now();
      if (target.matches('[data-form] [name=length]')) preferLength(target.form);
      if (target.matches('[data-type]')) {
        const whole = query(target.form);
        // A row or group that a short list leaves out would come back without its tick, or no longer open.
        if ($('#list :is(.pick:checked, [open]:not([data-open]), [data-open]:not([open]))')) {
          load(whole, { parts: typing });
          return;
        }
        // The first screen at once, the rest when the typing rests.
        const brief = new URL(whole);
        brief.searchParams.set('part', 'list');
        const mine = asked + 1;
        load(brief, { parts: typing }).then(() => {
          if (mine === asked) rest = setTimeout(() => load(whole, { parts: typing }), 400);
        });
      }
    });
    document.addEventListener('change', (event) => {
      const { target } = event;
      if (target.matches('.pick')) picked();
      if (target.matches('[data-go]')) {
        target.form.requestSubmit();
      }
      const form = target.closest('form');
      if (
        form?.matches('[data-form]') &&
        ($('.cli[open]', form) || !target.matches('[name=creator], [name=comment]'))
      )
        compute(form);
      if (form?.matches('[data-settings]')) {
        saved(target.name, target.value);
        dress();
        layout = undefined;
        times();
        listen();
        $('#saved').textContent = 'Saved.';
      }
    });
    // The command line has every field in it.
    document.addEventListener(
      'toggle',
      ({ target }) => {
        if (target.open && target.matches('[data-form] .cli')) compute(target.closest('form'));
      },
      true,
    );
    document.addEventListener('reset', () =>
      setTimeout(() => {
        for (const box of $$('.pick:checked')) box.checked = false;
        picked();
      }),
    );
    /** Lets the duration decide the end, even if the form is sent before the end is computed. */
    const preferLength = (form) => {
      form.was_ends.value = form.ends.value;
      form.by.value = 'length';
    };
    const compute = (form, button) => {
      if (button?.name === 'quick') {
        $('[name=length]', form).value = button.value;
        preferLength(form);
      }
      const data = new URLSearchParams(new FormData(form));
      data.append(button?.name || 'do', button?.value || 'preview');
      return load(form.action, {
        parts: ['#main'],
        options: { method: 'POST', body: data },
        force: true,
      });
    };

    const form = $('form[data-form]');
    if (form) {
      // The name is known, and the server could not know that.
      if (form.creator.matches('[autofocus]:not([aria-invalid])') && form.creator.value)
        form.comment.focus();
      if (!form.zone.value && zone() !== 'UTC') {
        form.zone.value = zone();
        if (form.by.value === 'length') compute(form);
        else
          location.replace(
            `${location.pathname}${location.search || '?'}&zone=${encodeURIComponent(zone())}`,
          );
      }
    }
    const file = $('[data-file]');
    if (file) {
      file.hidden = false;
      $('input', file).addEventListener('change', async ({ target }) => {
        $('#json').value = await target.files[0].text();
        $('[value=look]').click();
      });
    }
    week();
    const lines = $('[data-lines]');
    if (lines) lines.hidden = false;
    const settings = $('form[data-settings]');
    if (settings) for (const one of settings.elements) one.value = saved(one.name) || one.value;
    if (/^alerts/.test(saved('startView')) && /\/$/.test(location.pathname) && !location.search)
      location.replace(saved('startView'));

    // Keys.
    let row = 0; // where the marked one was, in case that it goes
    let prefix = false;
    const rows = () => $$('.group[open] .alert, .group:not([open]), .folded, .silence');
    const mark = (next) => {
      if (!next) return;
      $('[data-at]')?.removeAttribute('data-at');
      row = rows().indexOf(next);
      next.setAttribute('data-at', '');
      next.scrollIntoView({ block: 'nearest' });
      ($(':scope > summary', next) ?? $('a.name', next) ?? next).focus({ preventScroll: true });
    };
    /** The first row of a group, or the group if it is collapsed. */
    const enter = (group) => mark(group?.open ? $('.alert', group) : group);
    const move = (by) => {
      const all = rows();
      const marked = $('[data-at]');
      // A marked group may have been opened, and a marked row collapsed.
      const at = all.findIndex((one) => marked?.contains(one) || one.contains(marked));
      const from = at < 0 ? row - (by > 0 ? 1 : 0) : at - (by > 0 && marked.open ? 1 : 0);
      mark(all[Math.max(0, Math.min(all.length - 1, from + by))]);
    };
    const go = { a: 'alerts', s: 'silences', g: 'groups', h: 'history', r: 'routes', t: 'status' };
    document.addEventListener('keydown', (event) => {
      if (
        event.key === 'Backspace' &&
        event.target.id === 'filter' &&
        event.target.value === '' &&
        $('.chosen')
      ) {
        event.preventDefault();
        takeBack($$('.chosen').at(-1));
        return;
      }
      if (event.key === 'Escape') {
        document.activeElement?.blur();
        return;
      }
      if (
        saved('keys') === 'off' ||
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        (field(event.target) && event.target.type !== 'checkbox')
      )
        return;
      const at = $('[data-at]');
      const group = at?.closest('.group');
      const root = document.body.dataset.root;
      const acts = {
        '/': () => $('#filter, #labels')?.focus(),
        '?': () => location.assign(`${root}help`),
        j: () => move(1),
        k: () => move(-1),
        n: () => {
          const all = $$('.group');
          enter(all[all.indexOf(group) + 1]);
        },
        o: () => {
          if (group) {
            group.open = !group.open;
            enter(group);
          }
        },
        r: () => at && $('.side a[rel]', at)?.click(),
        u: () => held?.(),
        x: () => at && at !== group && $('.pick', at)?.click(),
        e: () => {
          const notes = at && $('details', at);
          if (notes) notes.open = !notes.open;
        },
        i: () => at && $('[name=take]', at)?.click(),
        s: () => {
          if ($$('.pick:checked').length && $('#pick')) $('#pick').requestSubmit();
          else if (at) $('a.act', at)?.click();
        },
        g: () => {
          prefix = true;
          setTimeout(() => {
            prefix = false;
          }, 2000);
        },
      };
      const act =
        prefix && go[event.key] ? () => location.assign(root + go[event.key]) : acts[event.key];
      if (!act) return;
      event.preventDefault();
      act();
    });
  };
  if (document.readyState === 'loading') document.addEventListener('DOMContentLoaded', ready);
  else ready();
})();
