// Copies links and the configuration.

/** `navigator.clipboard` needs TLS. */
const copy = (text, control) => {
  const put = (event) => {
    event.preventDefault();
    event.clipboardData.setData('text/plain', text);
  };
  on('copy', put);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', put);

  const label = control.textContent;
  control.textContent = isCopied ? 'Copied' : 'Could not copy';
  setTimeout(() => write(control, label), 1500);
  return isCopied;
};

const startClipboard = () => {
  for (const button of $$('[data-lines]')) button.hidden = false;

  on('click', (event) => {
    const button = event.target.closest?.('[data-lines]');
    if (button) {
      const lines = $$('.code code').map((line) => `${line.textContent}\n`);
      copy(lines.join(''), button);
    }

    const link = clickedLink(event);
    if (link?.matches('[data-copy]') && copy(link.href, link)) event.preventDefault();
  });
};
