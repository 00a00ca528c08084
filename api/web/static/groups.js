// The consumer groups with their definitions and their last reports, those with a warning first.
import { keyOf, showKey } from './bytes.js';
import { h } from './dom.js';
import { long } from './long.js';
import { panel } from './panel.js';
import { num, span } from './text.js';

const NAMES = ['Positions', 'Journals', 'Effects', 'State'], FIGURES = ['Lag', 'Max. lag', 'Workers', 'Failing', 'Stopped'];

const isBehind = g => g.lag_ms > g.max_lag_ms;
const waits = g => !!g.state && g.state !== 'active';
const warns = g => isBehind(g) || g.stopped > 0 || waits(g);
const positionsOf = g => keyOf({ key: g.positions, key_b64: g.positions_b64 });

// groupsPanel joins both lists. Either may lack a group: the token may not see the reports, or the definitions can't be listed now.
export function groupsPanel(definitions = [], reports = []) {
  const groups = [...Map.groupBy([...definitions, ...reports], positionsOf).values()].map(parts => Object.assign({}, ...parts));
  return groups.length > 0 && h('div', { key: 'groups', class: 'groups' }, panel('Consumer groups',
    h('div', { class: 'sideways', tabindex: 0, role: 'group', 'aria-label': 'Consumer groups' }, h('table', { class: 'tight' },
      h('thead', {}, h('tr', {}, NAMES.map(text => h('th', { scope: 'col' }, text)), FIGURES.map(text => h('th', { scope: 'col', class: 'num' }, text)))),
      h('tbody', {}, groups.toSorted((a, b) => warns(b) - warns(a)).map(row))))));
}

const row = g => h('tr', { key: positionsOf(g) }, h('td', {}, long(showKey(positionsOf(g)))),
  g.state ? definition(g) : NAMES.slice(1).map(() => h('td', {}, '–')), g.max_lag_ms ? report(g) : FIGURES.map(() => cell('–')));

function definition(g) {
  const effects = [...(g.effects || []).map(key => ({ key })), ...(g.effects_b64 || []).map(b64 => ({ key_b64: b64 }))].map(e => showKey(keyOf(e)) || '“”');
  return [h('td', {}, long(showKey(keyOf({ key: g.journals, key_b64: g.journals_b64 })))),
    effects.length ? h('td', {}, effects.map(e => h('div', {}, long(e)))) : h('td', { class: 'muted' }, g.effects ? 'none' : 'unknown'),
    waits(g) ? h('td', { class: 'warm' }, h('b', {}, g.state.replace('_', ' '))) : h('td', {}, g.id ? 'active' : 'not adopted')];
}

const report = g => [cell(span(g.lag_ms / 1000), isBehind(g)), cell(span(g.max_lag_ms / 1000)),
  cell(g.workers ? num(g.workers) : 'none', !g.workers), cell(num(g.failing), g.failing > 0), cell(num(g.stopped), g.stopped > 0)];

const cell = (text, stands) => h('td', { class: stands ? 'num warm' : 'num' }, stands ? h('b', {}, text) : text);
