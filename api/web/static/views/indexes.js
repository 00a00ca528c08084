// Indexes: all with their state, or one with a query.
import { keyOf, showKey, textOf, valueBytes } from '../bytes.js';
import { drawForm, request } from '../conditions.js';
import { h } from '../dom.js';
import { heading, shown, whole } from '../entries.js';
import { feeds } from '../feeds.js';
import { open } from '../item.js';
import { membersOf } from '../json.js';
import { more, result, run } from '../query.js';
import { mayRead } from '../rights.js';
import { change, link, route } from '../route.js';
import { sayPlain } from '../say.js';
import { walk } from '../shortcuts.js';
import { empty, loading } from '../states.js';
import { bytes, num, plural } from '../text.js';
import { otherToken } from '../token.js';
import { drawValue } from '../value.js';

export const indexes = { title: 'Indexes', feeds: ['indexes', 'cluster', 'ring'], draw, escape: () => change({ key: '' }) };

const CREATE = 'ringkv index create due --prefix orders/ --field /due:time';
const prefixOf = x => keyOf({ key: x.prefix, key_b64: x.prefix_b64 });
const definition = x => `${showKey(prefixOf(x)) || 'all keys'} by ${x.fields.map(f => `${shown(f.field)} (${f.type})`).join(', ')}`;

let form = {};

function draw() {
  const { data, error } = feeds.indexes, name = route.params.get('index');
  if (!data) return error ? empty('The indexes can’t be listed.', error.message) : loading();
  const x = data.indexes.find(other => other.name === name), back = h('a', { href: link('indexes') }, 'All indexes');
  if (x) return [sayPlain(route.params.has('misfits') ? 'Misfits' : 'Query', null, back), list([x]), query(x)];
  form = {};
  if (name) return empty(`There is no index ${shown(name)}.`, 'It may have been dropped, or this token can’t query it.', back);
  const some = mayRead('') ? '' : ' that this token may see';
  return data.indexes.length ? [sayPlain(`Indexes${some}`, 'Choose one to query it. Misfits are counted up to 1,000.'), list(data.indexes)]
    : empty(`There are no indexes${some}.`, 'An administrator creates one like this:', h('p', { class: 'cmd' }, CREATE));
}

const list = all => h('div', {}, h('table', { class: 'indexes', onkeydown: walk },
  h('thead', {}, h('tr', {}, ['Index', 'State', 'Size', 'Misfits'].map((name, i) => heading(name, i > 1)))),
  h('tbody', {}, all.map(x => h('tr', { key: x.name },
    h('td', {}, h('a', { href: link('indexes', { index: x.name }) }, x.name), h('p', { class: 'mono muted' }, definition(x))),
    h('td', {}, progress(x)), h('td', { class: 'num' }, bytes(x.bytes)),
    h('td', { class: 'num' }, x.misfits ? h('a', { href: link('indexes', { index: x.name, misfits: 1 }), title: 'List the misfits' },
      num(x.misfits), x.misfits >= 1000 && '+') : '0'))))));

// progress names the slowest nodes.
function progress(x) {
  const nodes = Object.entries(x.building).sort((a, b) => a[1] - b[1]).map(([node, percent]) => `${node}\u00a0${percent}%`);
  return nodes.length ? `building: ${nodes.slice(0, 3).join(', ')}${nodes.length > 3 ? ` and ${nodes.length - 3} more` : ''}` : 'ready';
}

function query(x) {
  if (!mayRead(prefixOf(x))) {
    return empty('This token can’t query the index.', 'That needs the permission to read its whole prefix.',
      h('button', { class: 'btn', onclick: otherToken }, 'Use another token'));
  }
  const id = x.name + definition(x), misfits = route.params.has('misfits'), key = route.params.get('key');
  const submit = () => {
    open.key = ''; // a record that was read earlier could contradict its row
    run(x.name, misfits ? ['"misfits":true'] : request(form), item => rowOf(item, x.fields, misfits));
  };
  if (form.id !== id) form = { id, conditions: structuredClone(x.fields) };
  // A new form, or a switch to or from the misfits, runs its query at once.
  if (form.misfits !== misfits) submit();
  form.misfits = misfits;
  return [misfits ? h('p', { class: 'quiet' }, 'A misfit is no JSON, or has a field that does not fit its type.') : drawForm(form, submit),
    h('div', { class: `keys journal${key ? ' open' : ''}` }, results(x, key),
      key && h('div', { key, class: 'record', mounted: panel => panel.scrollIntoView({ block: 'nearest' }) }, drawValue(key)))];
}

// rowOf keeps only the cells of an item, because its value may be large.
function rowOf(item, fields, misfits) {
  const value = valueBytes(item), text = textOf(value), top = membersOf(text ?? '', true);
  const quoted = f => misfits || f.type === 'number' || f.type === 'boolean';
  const cells = top ? fields.map(f => cell(fieldIn(top, f.field), quoted(f))) : whole(value, text, fields.length);
  return { key: keyOf(item), cells: [cells, h('td', { class: 'num muted' }, bytes(value.length))] };
}

// fieldIn stops at an object that repeats a name, and returns that.
function fieldIn(top, pointer) {
  const [first, ...rest] = pointer.split('/').slice(1).map(name => name.replaceAll('~1', '/').replaceAll('~0', '~'));
  return rest.reduce((json, name) => {
    const members = membersOf(json, true);
    return !members && json?.[0] === '{' ? json : members?.get(name);
  }, top.get(first));
}

function cell(json = 'null', quoted) {
  const text = shown(!quoted && /^"[^"]/.test(json) ? JSON.parse(json) : json);
  return h('td', { class: json === 'null' && 'muted', title: text }, text);
}

function results(x, chosen) {
  const { rows, cursor, call, error } = result, here = Object.fromEntries(route.params);
  const row = ({ key, cells }) => h('tr', { class: key === chosen && 'sel' },
    h('th', { scope: 'row' }, h('a', { href: link('indexes', { ...here, key }), title: showKey(key) }, showKey(key))), cells);
  const count = rows.length ? `${plural(rows.length, 'record')}${cursor ? ' so far' : ''}` : !error && 'No record matches.';
  return h('section', { 'aria-label': 'Records' }, rows.length > 0 && h('div', { class: 'sideways', tabindex: 0 },
    h('table', { class: 'entries mono', onkeydown: walk },
      h('thead', {}, h('tr', {}, heading('Key'), x.fields.map(f => heading(shown(f.field))), heading('Size', true))),
      h('tbody', {}, rows.map(row)))),
  h('div', { key: 'foot', class: 'foot' },
    h('p', { class: error ? 'hot' : 'muted', role: 'status' }, call ? 'Reading …' : error ? explain(error) : count),
    cursor && h('button', { class: 'btn', onclick: more }, 'Show more')));
}

function explain({ body, message }) {
  if (body?.code === 'index_building') return 'The index is still being built. Run the query again when it is ready.';
  return body?.where === '/cursor' ? 'The index was dropped. Run the query again.' : message.replace(/^\/\S+/, 'The value');
}
