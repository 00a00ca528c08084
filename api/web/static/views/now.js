// Now: what is wrong, whether clients are affected, and what to do; else "all is well". Then the figures.
import { h, memo } from '../dom.js';
import { feeds } from '../feeds.js';
import { figures } from '../figures.js';
import { groupsPanel } from '../groups.js';
import { icon } from '../marks.js';
import { progress } from '../moves.js';
import { bullet, down, nodesOf, zoneText } from '../nodes.js';
import { placement } from '../placement.js';
import { drawRing } from '../ring.js';
import { change, link, route } from '../route.js';
import { firstBold, sayState } from '../say.js';
import { stepAction } from '../steps.js';
import { loading } from '../states.js';
import { bytes, num, plural } from '../text.js';
import { TAU } from '../geometry.js';
import { otherToken } from '../token.js';

const MANY = 12; // nodes that get tiles in place of rows

export const now = { title: 'Now', feeds: ['cluster', 'ring', 'moves', 'stats', 'hot', 'groups'], draw };

function draw() {
  const cluster = feeds.cluster.data;
  if (!cluster) return loading();
  const nodes = nodesOf(cluster), health = feeds.health.data, problems = health?.problems || [];
  const selected = route.params.get('node') || (nodes.size > MANY ? problems.find(p => nodes.has(p.subject))?.subject : null);
  return [
    sentence(health, nodes), others(problems.slice(1)),
    h('div', { class: 'now' },
      ringFigure(feeds.ring.data, nodes, feeds.moves.data, nodes.has(selected) ? selected : null),
      h('section', { 'aria-label': 'Figures' }, totals(feeds.hot.data, feeds.ring.data), figures({ nodes, stats: feeds.stats.data, problems, selected }),
        whyNoFigures(), nodes.size > MANY && tiles(nodes, problems, selected), checks(health?.checks || []))),
    groupsPanel(!feeds.groups.error && feeds.groups.data?.groups, health?.consumer_groups),
  ];
}

// totals says how much the cluster stores. Leaders count the keys, so those of a partition without a leader are missing.
function totals(hot, ring) {
  if (!hot) return h('div', { key: 'totals' });
  const sum = (list, of) => (list || []).reduce((n, x) => n + (x[of] || 0), 0);
  const least = ring?.partitions?.some(p => !p.leader) ? 'at least ' : '', fact = (name, value) => h('div', {}, h('dt', {}, name), h('dd', {}, value));
  return h('div', { key: 'totals' }, h('dl', { class: 'across totals' }, fact('Keys', least + num(sum(hot.partitions, 'keys'))), fact('Size of keys and values', least + bytes(sum(hot.partitions, 'bytes')))));
}

// sentence says what health says. Until that is known, or if the token may not see it, the page only counts.
function sentence(health, nodes) {
  if (health) return sayState(health.state, health.summary, health.effect, steps(health.problems[0]?.steps));
  const gone = down(nodes);
  const title = gone.length ? `${num(gone.length)} of ${plural(nodes.size, 'node')} ${gone.length === 1 ? 'is' : 'are'} down.` : `${plural(nodes.size, 'node')}, all up.`;
  const why = feeds.health.denied ? feeds.health.denied.message : 'Looking for problems …';
  return sayState(gone.length ? 'warning' : 'unknown', title, [why, feeds.health.denied && [' ', h('button', { class: 'link', onclick: otherToken }, 'Use another token')]]);
}

const steps = list => list?.length > 0 && h('ol', { class: 'todo', 'aria-label': 'What to do' }, list.map(s => h('li', {}, firstBold(s.text), ' ', stepAction(s.action))));

const others = problems => problems.length > 0 && h('section', { class: 'also' }, h('h2', {}, 'Also'),
  problems.map(p => h('details', { key: `${p.code} ${p.subject || ''}` }, h('summary', {}, icon[p.state]?.(), h('b', {}, p.summary), ' ', h('span', { class: 'muted' }, p.effect)), steps(p.steps))));

const whyNoFigures = () => {
  const { denied } = feeds.stats;
  return denied && !feeds.health.denied && h('p', { class: 'muted quiet' }, denied.message);
};

const checks = list => list.length > 0 && h('ul', { class: 'checks', 'aria-label': 'Checks' },
  list.map(c => h('li', { key: c.code, class: c.state === 'ok' ? 'fine' : c.state === 'warning' ? 'warm' : 'hot' }, (icon[c.state] || icon.unknown)(), h('span', {}, h('b', {}, checkName(c.code)), h('span', { class: 'muted' }, c.summary)))),
  h('li', { key: 'passed', class: 'passed' }, icon.ok(), h('span', { class: 'muted' }, passed(list))));

function passed(list) {
  const good = list.filter(c => c.state === 'ok').length;
  return `${good === list.length ? 'All' : ''} ${num(good)} ${good === list.length ? '' : 'other '}checks passed`.trim();
}

// checkName makes "disk_space" a title: "Disk space". Codes are released, so two have a title of their own.
const TITLES = { fsync: 'fsync', sick_nodes: 'Degraded nodes' };
const checkName = code => TITLES[code] || code.charAt(0).toUpperCase() + code.slice(1).replaceAll('_', ' ');

const picture = memo((ring, nodes, moves, marked) => {
  const placed = placement(ring, nodes, moves);
  if (!placed) return null;
  const unled = placed.parts.filter(p => !p.leader).length, gaps = placed.parts.filter(p => p.followers.some(f => f.state === 'missing')).length;
  const many = nodes.size > MANY || placed.parts.length > 256;
  const label = `${plural(placed.parts.length, 'partition')}: ${unled ? `${num(unled)} without a leader` : 'all have a leader'}, ${gaps ? `${num(gaps)} lack a replica` : 'none lacks a replica'}.`;
  const options = { size: 440, placement: placed, nodes, label, marked };
  if (many) options.middle = marked ? markedText(nodes.get(marked)) : [num(nodes.size), 'nodes'];
  else Object.assign(options, inside(nodes));
  return { svg: drawRing(options), unled, gaps, partitions: placed.parts.length };
});

const markedText = node => [node.name, `leads ${plural(node.leaders || 0, 'partition')},`, `holds ${plural(node.replicas || 0, 'replica')}`];

// inside places the nodes in the ring, those of a zone together. Two nodes have the name of their zone between them.
function inside(nodes) {
  const zones = Map.groupBy(nodes.values(), n => n.zone || n.name), named = zones.size > 1 && [...zones.values()].every(z => z.length === 2);
  const centre = [], notes = [];
  let i = 0;
  for (const [zone, members] of [...zones].sort()) {
    const angle = (i++ / zones.size) * TAU, apart = Math.min(1.04, TAU / nodes.size);
    members.forEach((n, k) => centre.push({ name: n.name, angle: angle + (k - (members.length - 1) / 2) * apart, r: nodes.size > 1 ? 0.62 : 0, note: n.gone }));
    if (named) notes.push({ text: zoneText(zone), angle, r: 0.54 });
  }
  return { centre, notes };
}

function ringFigure(ring, nodes, moves, marked) {
  const drawn = picture(ring, nodes, moves, marked);
  return h('figure', { class: 'ringbox' }, drawn?.svg, drawn && h('figcaption', {}, caption(drawn, nodes, moves, marked)));
}

function caption({ unled, gaps, partitions }, nodes, moves, marked) {
  const now = progress(moves);
  if (now && !unled) {
    return [h('div', { class: 'move' }, now.from && bullet(nodes, now.from), now.from && h('span', { 'aria-label': 'to' }, '→'), now.to && bullet(nodes, now.to), now.bar, h('span', { class: 'tab' }, now.text)),
      h('p', { class: 'muted small' }, now.speed, ' ', h('a', { href: link('ring') }, 'See the moves'))];
  }
  if (unled || gaps) return h('p', { class: 'legend' }, unled > 0 && [h('span', { class: 'swatch unled' }), ' no leader: unavailable '], gaps > 0 && [h('span', { class: 'swatch' }), ' replica missing']);
  return h('p', { class: 'muted small' }, marked ? `${plural(partitions, 'partition')}, marked: those of ${marked}.` : `${plural(partitions, 'partition')}. Outer band: leaders. Inner bands: followers.`);
}

// tiles has a button for each of many nodes. It marks the node's replicas.
function tiles(nodes, problems, selected) {
  const zones = Map.groupBy(nodes.values(), n => n.zone);
  const look = n => `tile${n.name === selected ? ' out' : ''}${!n.alive ? ' gone' : problems.some(p => p.subject === n.name) ? ' ill' : ''}`;
  return h('div', { class: 'tiles' }, [...zones].sort().map(([zone, members]) => [h('span', { class: 'muted small' }, zoneText(zone)),
    h('div', {}, members.map(n => h('button', { key: n.name, class: look(n), title: n.name, 'aria-label': n.gone ? `${n.name}, ${n.gone}` : n.name, 'aria-pressed': String(n.name === selected),
      onclick: () => change({ node: n.name === selected ? '' : n.name }) }, n.label || n.name)))]));
}
