// Starts the script. All pages also work without it.

const start = () => {
  startTimes();
  startMorphing();
  startHolding();
  startWatchingButtons();
  startStream();
  startActions();
  startLinks();
  startFilters();
  startViews();
  startClipboard();
  startKeys();
  startImport();
  startSubmitting();

  // The silence form needs the reader's name.
  startSettings();
  startSilenceForm();
};

// The look must be set before the first paint.
applyLook();

if (!redirectOldAddress()) {
  if (document.readyState === 'loading') on('DOMContentLoaded', start);
  else start();
}
