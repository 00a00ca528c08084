// Moves under way: how far they are in sum, and each of them.
import { h } from './dom.js';
import { bullet, fill } from './nodes.js';
import { panel } from './panel.js';
import { bytes, bytesOf, num, plural, span } from './text.js';

export const bar = (share, colour, label) => h('span', { class: 'bar', role: 'progressbar', 'aria-label': label || 'Copied', 'aria-valuenow': Math.round(share * 100), 'aria-valuemin': 0, 'aria-valuemax': 100 },
  h('i', { style: { width: `${Math.min(100, share * 100)}%`, ...(colour && { background: colour }) } }));

// receivers returns the nodes that get replicas, and leavers those that lose them.
const names = (moves, of) => [...new Set(moves.flatMap(of))];
export const receivers = moves => names(moves, m => m.to_node ? [m.to_node] : (m.to || []).filter(n => !(m.from || []).includes(n)));
export const leavers = moves => names(moves, m => (m.from || []).filter(n => !(m.to || []).includes(n)));

// progress sums up all moves, null if there are none.
export function progress(moves, nodes) {
  const list = moves?.moves || [];
  if (!list.length) return null;
  const sum = of => list.reduce((total, m) => total + (m[of] || 0), 0);
  const all = sum('bytes'), done = sum('bytes_done'), speed = sum('bytes_per_second'), to = receivers(list), from = leavers(list);
  return {
    to: to.length === 1 ? to[0] : '', from: from.length === 1 ? from[0] : '', share: all ? done / all : 0,
    bar: bar(all ? done / all : 0, nodes && to.length === 1 && fill(nodes.get(to[0]))), text: all ? bytesOf(done, all) : plural(list.length, 'partition'),
    speed: speed ? `${bytes(speed)} a second.` : '', left: Math.max(speed ? (all - done) / speed : 0, ...list.map(m => m.seconds_left || 0)),
  };
}

const SHOWN = 12;

// movesPanel lists the moves that are copying, and counts the others.
export function movesPanel(moves, nodes) {
  const sum = progress({ moves }, nodes), started = moves.filter(m => !m.step || m.bytes_done > 0), shown = started.slice(0, SHOWN), rest = moves.length - shown.length;
  const waits = moves.find(m => m.waits_for)?.waits_for;
  return panel('Moves',
    h('div', { class: 'move' }, sum.from && [bullet(nodes, sum.from), h('span', { 'aria-label': 'to' }, '→')], sum.to && bullet(nodes, sum.to), sum.bar, h('span', { class: 'tab' }, sum.text, sum.speed && `, ${sum.speed.replace(' a second.', '/s')}`)),
    shown.length > 0 && h('table', { class: 'tight' }, h('thead', {}, h('tr', {}, h('th', { scope: 'col' }, 'Partition'), h('th', { scope: 'col' }, 'Step'), h('th', {}), h('th', { scope: 'col', class: 'num' }, 'Copied'), h('th', { scope: 'col', class: 'num' }, 'Left'))),
      h('tbody', {}, shown.map(m => h('tr', { key: m.partition }, h('th', { scope: 'row' }, h('b', {}, num(m.partition))), h('td', {}, m.step || `to ${receivers([m]).join(', ')}`),
        h('td', { class: 'wide' }, m.bytes > 0 && bar(m.bytes_done / m.bytes, fill(nodes.get(m.to_node)))), h('td', { class: 'num' }, m.bytes > 0 ? bytesOf(m.bytes_done, m.bytes) : '–'), h('td', { class: 'num' }, m.seconds_left ? span(m.seconds_left) : '–'))))),
    rest > 0 && h('p', { class: 'muted' }, `${num(rest)} ${shown.length ? 'more ' : ''}${rest === 1 ? 'is' : 'are'} ${started.length > SHOWN ? 'under way or queued' : 'queued'}${waits ? `: ${waits}` : ''}.`));
}
