// Indexes: all with their state, or one with a query and its totals.
import { keyOf, showKey } from '../bytes.js';
import { h } from '../dom.js';
import { heading, shown } from '../entries.js';
import { feeds } from '../feeds.js';
import { drawForm, newForm, request } from '../form.js';
import { open } from '../item.js';
import { begin } from '../query.js';
import { drawRecords, readRecords } from '../records.js';
import { mayRead } from '../rights.js';
import { change, link, route } from '../route.js';
import { sayPlain } from '../say.js';
import { walk } from '../shortcuts.js';
import { empty, loading } from '../states.js';
import { bytes, num } from '../text.js';
import { otherToken } from '../token.js';
import { computeTotals, drawTotals } from '../totals.js';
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
  begin(null);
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
  if (form.id !== id || form.misfits !== misfits) {
    if (form.id !== id) form = newForm(id, x);
    Object.assign(form, { misfits, totals: false });
    submit();
  }
  return [misfits ? h('p', { class: 'quiet' }, 'A misfit is no JSON, or has a field that does not fit its type.') : drawForm(form, submit),
    h('div', { class: `keys journal${key ? ' open' : ''}` }, form.totals ? drawTotals() : drawRecords(key),
      key && h('div', { key, class: 'record', mounted: panel => panel.scrollIntoView({ block: 'nearest' }) }, drawValue(key)))];
}

function submit() {
  open.key = ''; // a record that was read earlier could contradict its row
  if (form.totals) computeTotals(request(form));
  else readRecords(request(form), form.suggestions);
}
