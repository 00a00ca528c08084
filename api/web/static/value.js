// One key: its facts, its value as JSON, text or hex, and what one may do with it.
import { hex, showKey } from './bytes.js';
import { copy, h, memo } from './dom.js';
import { changeValue, deleteKey } from './edit.js';
import { feeds } from './feeds.js';
import { MOST, load, open, protection, readOnly } from './item.js';
import { entryOf } from './journal.js';
import { bullet, nodesOf } from './nodes.js';
import { mayWrite } from './rights.js';
import { link, redraw, route } from './route.js';
import { empty } from './states.js';
import { bytes, num, plural, span } from './text.js';

const ROWS = 1000, CELL = 1000; // rows of a collection, and characters of a cell, that are shown

export function drawValue(key) {
  if (key !== open.key) load(key);
  const { item, error } = open, title = h('h1', { class: 'key' }, showKey(key));
  if (error) return h('section', { class: 'value' }, title, error.status === 404 ? empty('There is no such key.', 'It may have been deleted or have expired.') : empty('This key can’t be shown.', error.message));
  if (!item) return h('section', { class: 'value' }, title);
  const modes = [item.collection?.rows && 'Table', item.lines && 'JSON', item.text != null && 'Text', 'Hex'].filter(Boolean), mode = modes.includes(open.mode) ? open.mode : modes[0];
  const choose = m => () => { open.mode = m; redraw(); };
  return h('section', { key, class: 'value', 'aria-label': 'Value' }, h('div', { class: 'head' }, title, item.text != null && h('button', { class: 'btn', onclick: event => copy(item.text, event.currentTarget, event.currentTarget.closest('.value').querySelector('.code')) }, 'Copy'),
    h('a', { class: 'btn back', href: link(route.view, { ...Object.fromEntries(route.params), key: '' }) }, 'Close')), facts(item),
    h('div', { class: 'seg', role: 'group', 'aria-label': 'Shown as' }, modes.map(m => h('button', { class: 'btn', 'aria-pressed': String(m === mode), onclick: choose(m) }, m))),
    h('p', { class: 'muted small hint' }, hint(item, mode)), mode === 'Table' ? table(item.collection) : h('pre', { class: 'code', tabindex: 0 }, body(item, mode)), actions(item));
}

function hint(item, mode) {
  const { name, element, rows } = item.collection || {};
  if (mode === 'Table') return `${name} with ${plural(rows.length, element)}${rows.length > ROWS ? `; the first ${num(ROWS)} are shown` : ''}. Change it through the Redis port.`;
  if (name && !rows) return `This is not a valid ${name.toLowerCase()}: the Redis port answers WRONGTYPE.`;
  if (item.value.length > MOST) return `The first ${bytes(MOST)} of ${bytes(item.value.length)}.`;
  return mode === 'JSON' ? 'Indented for reading. The stored bytes are not.' : mode === 'Hex' && item.text == null ? 'These bytes are not text.' : '';
}

function facts(item) {
  const nodes = nodesOf(feeds.cluster.data), leader = feeds.ring.data?.partitions?.[item.partition]?.leader;
  const fact = (name, ...value) => h('div', {}, h('dt', {}, name), h('dd', {}, value));
  return h('dl', { class: 'across' }, fact('Version', item.version), fact('Size', bytes(item.value.length)), fact('Type', item.type),
    fact('Expires', item.expires ? `in ${span((item.expires - Date.now()) / 1000)}` : 'never'),
    item.partition && fact('Partition', h('a', { href: link('ring', { partition: item.partition }) }, num(item.partition)), ' ', leader && bullet(nodes, leader)));
}

function body(item, mode) {
  if (mode === 'JSON') return item.lines.map(l => h('span', { class: 'l' }, '  '.repeat(l.depth), l.key && h('b', {}, l.key), l.rest, '\n'));
  if (mode === 'Text') return item.text.slice(0, MOST).split(/(?<=\n)/).map(line => h('span', { class: 'l' }, line));
  return dump(item.value.subarray(0, MOST / 4));
}

const cell = text => h('td', {}, text.length > CELL ? `${text.slice(0, CELL)}…` : text);

const table = memo(({ columns, rows }) => h('div', { class: 'code', tabindex: 0 },
  h('table', {}, h('thead', {}, h('tr', {}, columns.map(c => h('th', { scope: 'col' }, c)))), h('tbody', {}, rows.slice(0, ROWS).map(row => h('tr', {}, row.map(cell)))))));

// dump shows 16 bytes a line, with their offset and as characters.
function dump(value) {
  const lines = [];
  for (let at = 0; at < value.length; at += 16) {
    const part = [...value.subarray(at, at + 16)];
    lines.push(`${hex(at >> 8).padStart(4, '0')}${hex(at & 255)}  ${part.map(hex).join(' ').padEnd(47)}  ${part.map(b => b > 31 && b < 127 ? String.fromCharCode(b) : '·').join('')}\n`);
  }
  return lines.join('');
}

// actions leads from a journal's counter or entry to its table. A change of either is rarely right, so it is not the main button there.
function actions(item) {
  const entry = entryOf(item.key), journal = item.counter ? { prefix: `${item.key}/` } : entry && { prefix: entry.folder, upto: entry.number };
  const toTable = journal && h('a', { class: 'btn main', href: link('keys', journal) }, entry ? 'Show in the journal' : 'Show the journal');
  const watch = h('a', { class: 'btn', href: link('watch', { key: item.key }) }, 'Watch it');
  const refusal = mayWrite(item.key) ? protection(item) : `This token lacks the permission to write ${showKey(item.key)}.`;
  if (refusal) return [h('div', { class: 'row' }, toTable, watch), h('p', { class: 'muted quiet' }, refusal)];
  return [h('div', { class: 'row' }, toTable, h('button', { class: journal ? 'btn' : 'btn main', disabled: !!readOnly(item), title: readOnly(item) || null, onclick: () => changeValue(item) }, 'Change…'),
    watch, h('button', { class: 'btn danger last', onclick: () => deleteKey(item) }, 'Delete…')),
  journal && h('p', { class: 'muted quiet' }, `Changing or deleting ${entry ? 'an entry' : 'the counter'} can stop the journal’s consumers. To correct an entry, append another.`)];
}
