// Keys: 1 to 6 open the views, "/" goes to the search field, Space pauses a watch, "?" lists them all.
import { h } from './dom.js';
import { openDialog } from './dialog.js';
import { go, route } from './route.js';

const KEY = 'ringkv-shortcuts';
let off = false;
try {
  off = localStorage.getItem(KEY) === 'off';
} catch { /* the browser stores nothing for this page */ }

const LIST = [['1 to 6', 'the views'], ['/', 'search'], ['Space', 'pause the watch'], ['Arrows', 'move in lists and on the ring'], ['Esc', 'close'], ['?', 'this list']];

export function listen(views) {
  const names = Object.keys(views);
  addEventListener('keydown', event => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest('input, textarea, select, dialog')) return;
    if (event.key === '?') showList();
    else if (off) return;
    else if (names[event.key - 1]) go(names[event.key - 1]);
    else if (event.key === 'Escape' && views[route.view].escape) views[route.view].escape();
    else if (event.key === '/') document.querySelector('main [data-search]')?.select();
    else if (event.key === ' ' && !event.target.closest('button, a, summary') && views[route.view].pause) views[route.view].pause();
    else return;
    event.preventDefault();
  });
}

function showList() {
  openDialog(close => ({
    title: 'Keyboard shortcuts',
    body: [
      h('dl', { class: 'facts' }, LIST.map(([key, does]) => [h('dt', {}, h('kbd', {}, key)), h('dd', {}, does)])),
      h('label', {}, h('input', { type: 'checkbox', checked: !off, onchange: event => setOff(!event.target.checked) }), 'Single keys work'),
    ],
    buttons: [h('button', { class: 'btn', 'data-cancel': true, onclick: close }, 'Close')],
  }));
}

function setOff(value) {
  off = value;
  try {
    localStorage.setItem(KEY, off ? 'off' : 'on');
  } catch { /* then it lasts until the page is closed */ }
}

// walk moves the focus in the list with the arrow keys.
export function walk(event) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key], links = [...event.currentTarget.querySelectorAll('a')], at = links.indexOf(document.activeElement);
  if (!step || at < 0) return;
  event.preventDefault();
  links[at + step]?.focus();
}
