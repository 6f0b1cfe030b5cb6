// Follows links without a page load, and redirects the addresses of Alertmanager's web UI.

/** Everything after `#/` is one of our paths. Returns whether the page is being left. */
const redirectOldAddress = () => {
  const found = /^#\/(alerts|silences|status|settings)?(.*)$/.exec(location.hash);
  if (!found) return false;

  // The body may not have been parsed yet.
  const source = $('script[src*="assets/script-"]').getAttribute('src');
  const root = new URL(source.replace(/assets\/.*/, ''), location.href);
  location.replace(new URL((found[1] ?? 'alerts') + found[2].replace(/^\/(?=$|\?)/, ''), root));
  return true;
};

/** The link of a click that asks for no new tab or window. */
const clickedLink = (event) =>
  event.metaKey || event.ctrlKey || event.shiftKey || event.button
    ? null
    : event.target.closest?.('a');

const startLinks = () => {
  addEventListener('hashchange', redirectOldAddress);
  addEventListener('popstate', () => {
    if (!redirectOldAddress()) load(location.href, { force: true });
  });

  on('click', (event) => {
    const link = clickedLink(event);
    if (!link?.matches('[data-refresh], [data-soft]')) return;

    event.preventDefault();
    if (link.matches('[data-refresh]')) refresh(false);
    else visit(link.href);
  });
};
