// The table of figures: all nodes in sum, then each node. With many nodes only those that differ have a row of their own.
import { h, memo } from './dom.js';
import { bullet, zoneText } from './nodes.js';
import { ceiling, last, middle, spark } from './series.js';
import { bytes, clock, ms, num } from './text.js';

const MANY = 12;

const rate = x => num(x, x > 0 && x < 9.95 ? 1 : 0);
// isSlow compares a value with what is usual for this node, and with what most nodes have now.
const isSlow = (value, values, most = Infinity) => value > 20 && (value > 3 * most || value > 3 * middle(values));

// The columns of the statistics. look gives a value that stands out its colour.
const COLUMNS = [
  { name: 'requests', title: 'Requests/s', unit: '/s', show: rate, look: () => '' },
  { name: 'errors', title: 'Errors/s', unit: ' errors', show: rate, look: v => v >= 1 ? 'hot' : '' },
  { name: 'p50_ms', title: 'p50 ms', unit: ' ms', show: ms, look: (v, ...usual) => isSlow(v, ...usual) ? 'warm' : '' },
  { name: 'p99_ms', title: 'p99 ms', unit: ' ms', show: ms, look: (v, ...usual) => isSlow(v, ...usual) ? 'warm' : '' },
  { name: 'fsync_p99_ms', title: 'fsync p99 ms', unit: ' ms', show: ms, look: (v, ...usual) => isSlow(v, ...usual) ? 'warm' : '' },
];

// rates turns the numbers of each step into numbers a second.
const rates = memo(stats => {
  const each = node => ({ ...node, requests: perSecond(node.requests), errors: perSecond(node.errors) });
  const perSecond = values => (values || []).map(v => v == null ? null : (v * 1000) / stats.step_ms);
  return stats && { ...stats, nodes: stats.nodes.map(each), all: each(stats.all) };
});

// compared returns for each column the top of the scale that all nodes share, and what most of them have now.
const compared = memo(stats => COLUMNS.map(c => {
  const series = (stats?.nodes || []).map(n => n[c.name] || []);
  return { top: ceiling(series), most: series.length > 1 ? middle(series.map(last)) : Infinity };
}));

// figures returns the table. since tells for a node that is down when it went, mark the moment of the worst problem.
export function figures({ nodes, stats: counts, problems, selected }) {
  const stats = rates(counts), all = [...nodes.values()], rows = all.map(node => rowOf(node, stats, problems));
  const scales = compared(stats);
  const own = all.length > MANY ? rows.filter(r => stands(r, selected, scales)).slice(0, MANY) : rows;
  const others = rows.filter(r => !own.includes(r) && r.stats);
  return h('table', { class: 'matrix' }, h('caption', {}, 'Figures of the last 15 minutes'),
    h('thead', {}, h('tr', {}, h('th', { scope: 'col' }, '15 minutes'), COLUMNS.map(c => h('th', { scope: 'col', class: 'num' }, c.title)),
      ['Disk free', 'Leaders', 'Replicas'].map(t => h('th', { scope: 'col', class: 'num' }, t)))),
    h('tbody', {}, sumRow(all, stats, markOf(stats, problems)), own.map(r => row(nodes, r, scales)), others.length > 0 && own !== rows && rangeRow(others, own.length)));
}

function rowOf(node, stats, problems) {
  const found = stats?.nodes?.find(n => n.name === node.name);
  return { node, fresh: !found, stats: found?.answers && node.alive ? found : null, problem: problems.find(p => p.subject === node.name) };
}

const stands = (r, selected, scales) => r.node.name === selected || r.problem || r.node.gone === 'down'
  || COLUMNS.some((c, i) => r.stats && c.look(last(r.stats[c.name] || []) ?? 0, r.stats[c.name] || [], scales[i].most));

// began returns when a problem began, 0 if that is not known.
const began = problem => Math.max(0, Date.parse(problem?.since) || 0);

// markOf returns the step in which the worst problem began.
function markOf(stats, problems) {
  const since = began(problems[0]), steps = stats?.all?.requests?.length || 0;
  if (!since || !steps) return -1;
  const back = Math.round((Date.parse(stats.end) - since) / stats.step_ms);
  return back > 1 && back < steps ? steps - 1 - back : -1;
}

const total = (all, of) => all.reduce((sum, n) => sum + (n[of] || 0), 0);

function sumRow(all, stats, mark) {
  const present = all.filter(n => n.alive);
  const free = (stats?.nodes || []).map(n => n.disk_free_bytes).filter(Boolean); // no sum: nodes may share a disk, and the fullest one matters
  return h('tr', { class: 'sum' }, h('th', { scope: 'row' }, all.length > MANY ? `${num(all.length)} nodes` : 'All nodes'),
    COLUMNS.map((c, i) => {
      const values = stats?.all?.[c.name] || [], value = last(values);
      return h('td', { class: `c${i}`, 'data-title': c.title }, h('div', { class: 'cell' },
        h('b', { class: value == null ? 'none' : c.look(value, values) }, value == null ? '–' : c.show(value)),
        value != null && spark(values, { width: 96, height: 40, top: ceiling([values], 1.25), area: true, mark })));
    }),
    h('td', { class: 'num', 'data-title': 'Disk free' }, free.length ? bytes(Math.min(...free)) : '–', free.length > 1 && h('span', { class: 'least' }, 'at least')),
    h('td', { class: 'num more' }, num(total(present, 'leaders'))), h('td', { class: 'num more' }, num(total(present, 'replicas'))));
}

function row(nodes, { node, stats, problem, fresh }, scales) {
  const name = h('th', { scope: 'row' }, bullet(nodes, node.name), ' ', node.zone && h('span', { class: 'muted small' }, zoneText(node.zone)));
  if (!stats) return silentRow(name, node, problem, scales.some(s => s.top > 1) && (fresh ? 'No figures yet' : 'No figures'));
  return h('tr', { key: node.name }, name,
    COLUMNS.map((c, i) => {
      const values = stats[c.name] || [], value = last(values);
      return h('td', { class: `c${i}`, 'data-unit': c.unit }, h('div', { class: 'cell' }, spark(values, { top: scales[i].top }),
        h('span', { class: `v ${value == null ? '' : c.look(value, values, scales[i].most)}` }, value == null ? '–' : c.show(value))));
    }),
    h('td', { class: 'num more' }, stats.disk_free_bytes ? bytes(stats.disk_free_bytes) : '–'),
    h('td', { class: 'num more' }, num(node.leaders)), h('td', { class: 'num more' }, num(node.replicas)));
}

// silentRow is for a node that is down or gives no figures, although others do.
function silentRow(name, node, problem, silence) {
  const text = node.alive ? silence : node.gone === 'stopped' ? 'Drained and stopped' : began(problem) ? `Down since ${clock(began(problem))}` : 'Down';
  return h('tr', { key: node.name, class: 'down' }, name,
    h('td', { colspan: COLUMNS.length }, text && h('b', {}, text, ' '), node.http && h('span', { class: 'muted' }, `at ${node.http}`)),
    h('td', { class: 'num muted more' }, '–'), h('td', { class: 'num muted more' }, num(node.alive ? node.leaders || 0 : 0)), h('td', { class: 'num muted more' }, num(node.alive ? node.replicas || 0 : 0)));
}

function rangeRow(rows, own) {
  const range = (values, show) => {
    const known = values.filter(v => v != null), low = Math.min(...known), high = Math.max(...known);
    return !known.length ? '–' : show(low) === show(high) ? show(low) : `${show(low)}–${show(high)}`;
  };
  const disks = range(rows.map(r => r.stats.disk_free_bytes), bytes).replace(/\u00a0([A-Z]+)–(.*\u00a0\1)$/, '–$2'); // one unit for both
  return h('tr', { class: 'range' }, h('th', { scope: 'row' }, own ? `${num(rows.length)} others` : 'Each node'),
    COLUMNS.map((c, i) => h('td', { class: `num c${i}`, 'data-unit': c.unit }, range(rows.map(r => last(r.stats[c.name] || [])), c.show))),
    h('td', { class: 'num more' }, disks),
    ['leaders', 'replicas'].map(of => h('td', { class: 'num more' }, range(rows.map(r => r.node[of]), num))));
}
