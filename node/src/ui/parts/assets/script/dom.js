// Helpers for elements, and for the browser's storage.

const $ = (query, from = document) => from.querySelector(query);
const $$ = (query, from = document) => [...from.querySelectorAll(query)];
const on = (type, listener, options) => document.addEventListener(type, listener, options);

const make = (name, properties, ...children) => {
  const node = Object.assign(document.createElement(name), properties);
  node.append(...children);
  return node;
};

const hiddenField = (name, value) => make('input', { type: 'hidden', name, value });

/** An unchanged text keeps its selection. */
const write = (node, text) => {
  if (node.textContent !== text) node.textContent = text;
};

/** Phones add a blank after a completed word, and the server trims names too. */
const saved = (name) => {
  try {
    return (localStorage.getItem(name) ?? '').trim();
  } catch {
    return '';
  }
};

const save = (name, value) => {
  try {
    if (value === '') localStorage.removeItem(name);
    else localStorage.setItem(name, value);
  } catch {
    // The browser stores nothing.
  }
};
