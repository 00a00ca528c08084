// The monitored consumer groups, those with a warning first.
import { keyOf, showKey } from './bytes.js';
import { h } from './dom.js';
import { long } from './long.js';
import { panel } from './panel.js';
import { num, span } from './text.js';

const HEADS = ['Positions', 'Lag', 'Max. lag', 'Workers', 'Failing', 'Stopped'];

const isBehind = g => g.lag_ms > g.max_lag_ms;
const warns = g => isBehind(g) || g.stopped > 0;

export const groupsPanel = groups => groups?.length > 0 && h('div', { key: 'groups', class: 'groups' }, panel('Consumer groups',
  h('div', { class: 'sideways', tabindex: 0, role: 'group', 'aria-label': 'Consumer groups' }, h('table', { class: 'tight' },
    h('thead', {}, h('tr', {}, HEADS.map((text, i) => h('th', { scope: 'col', class: i ? 'num' : null }, text)))),
    h('tbody', {}, groups.toSorted((a, b) => warns(b) - warns(a)).map(row))))));

function row(g) {
  const key = keyOf({ key: g.positions, key_b64: g.positions_b64 });
  return h('tr', { key }, h('td', {}, long(showKey(key))), cell(span(g.lag_ms / 1000), isBehind(g)), cell(span(g.max_lag_ms / 1000)),
    cell(g.workers ? num(g.workers) : 'none', !g.workers), cell(num(g.failing), g.failing > 0), cell(num(g.stopped), g.stopped > 0));
}

const cell = (text, stands) => h('td', { class: stands ? 'num warm' : 'num' }, stands ? h('b', {}, text) : text);
