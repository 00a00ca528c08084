// A journal as a table, newest first. The members of JSON objects become columns.
import { showBytes, textOf, toBytes } from './bytes.js';
import { h, memo } from './dom.js';
import { MOST } from './item.js';
import { page, turnTo } from './journal.js';
import { membersOf } from './json.js';
import { reload } from './listing.js';
import { go, link, route } from './route.js';
import { empty } from './states.js';
import { bytes } from './text.js';

const COLUMNS = 10; // with more names than these, entries are shown whole
const CELL = 200; // characters of a cell that are shown

// drawEntries draws the page that the address names. first is the lowest number that is left, and open the key that is shown.
export function drawEntries(folder, first, open) {
  const [from, upto] = ['from', 'upto'].map(name => /^\d{1,18}$/.exec(route.params.get(name))?.[0]);
  turnTo(folder, from, upto);
  const { entries, error } = page;
  if (error) return empty('The entries can’t be listed.', error.message, h('div', { class: 'row' }, h('button', { class: 'btn', onclick: reload }, 'Try again')));
  if (!entries) return null;
  return [h('div', { class: 'foot pager' }, h('span', { class: 'muted' }, summary(entries, first)), pager(folder, first)),
    entries.length > 0 && table(entries, open, link('keys', { prefix: folder, from, upto }))];
}

function summary(entries, first) {
  const range = entries.length ? `Entries ${entries[0].number} to ${entries.at(-1).number}, newest first.` : 'There are no entries here.';
  return first > 1 ? `${range} Those before ${first} were trimmed or have expired.` : range;
}

function pager(prefix, first) {
  const top = page.entries[0]?.number, bottom = page.entries.at(-1)?.number;
  const button = (name, enabled, params) => h('button', { class: 'btn', disabled: !enabled, onclick: () => go('keys', { prefix, ...params() }) }, name);
  const newest = () => { // also looks for new entries
    go('keys', { prefix });
    reload();
  };
  return h('div', { class: 'seg', role: 'group', 'aria-label': 'Pages' }, h('button', { class: 'btn', onclick: newest }, 'Newest'),
    button('Newer', top && page.newer, () => ({ from: top + 1n })), button('Older', bottom > first, () => ({ upto: bottom - 1n })),
    button('Oldest', bottom !== first, () => ({ from: first })));
}

// table links each entry to the address here, with its key added.
const table = memo((entries, open, here) => {
  const texts = entries.map(e => textOf(e.value)), objects = texts.map(text => text?.length <= MOST ? membersOf(text) : null);
  const all = [...new Set(objects.flatMap(o => [...o?.keys() || []]))], names = all.length <= COLUMNS ? all : [], width = names.length || 1;
  const numeric = names.map(name => objects.every(o => !o?.has(name) || /^[-\dn]/.test(o.get(name)))); // numbers and null
  const cells = i => names.length && objects[i]?.size ? names.map((name, k) => member(objects[i].get(name), numeric[k])) : whole(entries[i].value, texts[i], width);
  const row = (e, i) => h('tr', { key: e.key, class: e.key === open ? 'sel' : null },
    h('th', { scope: 'row' }, h('a', { href: `${here}&${new URLSearchParams({ key: e.key })}`, 'aria-current': e.key === open ? 'true' : null }, String(e.number))),
    cells(i), h('td', { class: 'num muted' }, bytes(e.value.length)));
  return h('div', { class: 'sideways', tabindex: 0 }, h('table', { class: 'entries mono' },
    h('thead', {}, h('tr', {}, heading('Entry'), names.length ? names.map((name, k) => heading(shown(name), numeric[k])) : heading('Value'), heading('Size', true))),
    h('tbody', {}, entries.map((e, i) => [i > 0 && gap(entries[i - 1].number - 1n, e.number + 1n, width + 2), row(e, i)]))));
});

export const heading = (name, right) => h('th', { scope: 'col', class: right ? 'num' : null }, name);

export const shown = text => showBytes(toBytes(text.slice(0, CELL))) + (text.length > CELL ? '…' : '');

// member shows a string without its quotes, and other JSON as it is stored.
function member(json = '', right) {
  const text = shown(json.startsWith('"') ? JSON.parse(json) : json);
  return h('td', { class: right ? 'num' : null, title: text }, text);
}

// whole shows the start of a value that has no columns. text is null if the value is binary.
export function whole(value, text, colspan) {
  const start = text == null ? showBytes(value.subarray(0, CELL)) + (value.length > CELL ? '…' : '') : shown(text);
  return h('td', { class: 'whole', colspan, title: start }, start);
}

const gap = (high, low, colspan) => high >= low && h('tr', { key: `gap ${low}` },
  h('td', { class: 'warm', colspan }, high > low ? `Entries ${high} to ${low} are missing.` : `Entry ${low} is missing.`));
