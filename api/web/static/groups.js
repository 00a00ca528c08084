// The consumer groups, those with a warning first.
import { keyOf, showKey } from './bytes.js';
import { h } from './dom.js';
import { long } from './long.js';
import { panel } from './panel.js';
import { num, span } from './text.js';

const HEADS = ['Positions', 'Journals', 'Effects', 'State', 'Lag', 'Max. lag', 'Workers', 'Failing', 'Stopped'];

const isBehind = g => g.lag_ms > g.max_lag_ms;
const waits = g => (g.state ?? 'active') !== 'active';
const warns = g => isBehind(g) || g.stopped > 0 || waits(g);
const idOf = g => keyOf({ key: g.positions, key_b64: g.positions_b64 });

// groupsPanel joins definitions and reports. A group may lack either.
export function groupsPanel(...lists) {
  const groups = [...Map.groupBy(lists.flat().filter(Boolean), idOf).values()].map(parts => Object.assign({}, ...parts));
  return groups.length > 0 && h('div', { key: 'groups', class: 'groups' }, panel('Consumer groups',
    h('div', { class: 'sideways', tabindex: 0, role: 'group', 'aria-label': 'Consumer groups' }, h('table', { class: 'tight' },
      h('thead', {}, h('tr', {}, HEADS.map((text, i) => h('th', { scope: 'col', class: i > 3 ? 'num' : null }, text)))),
      h('tbody', {}, groups.toSorted((a, b) => warns(b) - warns(a)).map(row))))));
}

const name = (key, key_b64) => long(showKey(keyOf({ key, key_b64 })));
const td = content => h('td', {}, content);
const cell = (text, stands, kind = 'num') => h('td', { class: stands ? `${kind} warm` : kind }, stands ? h('b', {}, text) : text);

const row = g => h('tr', { key: idOf(g) }, td(name(g.positions, g.positions_b64)),
  g.state ? definition(g) : [td('–'), td('–'), td('–')], g.max_lag_ms ? report(g) : HEADS.slice(4).map(() => cell('–')));

function definition(g) {
  const effects = [...(g.effects || []).map(e => name(e)), ...(g.effects_b64 || []).map(e => name(null, e))];
  return [td(name(g.journals, g.journals_b64)), td(effects.length ? effects : g.effects ? 'none' : 'unknown'),
    cell(g.id ? g.state.replace('_', ' ') : 'not adopted', waits(g), '')];
}

const report = g => [cell(span(g.lag_ms / 1000), isBehind(g)), cell(span(g.max_lag_ms / 1000)),
  cell(g.workers ? num(g.workers) : 'none', !g.workers), cell(num(g.failing), g.failing > 0), cell(num(g.stopped), g.stopped > 0)];
