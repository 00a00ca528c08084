// Ring: where each partition is, what moves, and what a change would move.
import { h } from '../dom.js';
import { feeds } from '../feeds.js';
import { TAU } from '../geometry.js';
import { keyFinder, located } from '../locate.js';
import { movesPanel, progress, receivers } from '../moves.js';
import { bullet, nodesOf, zoneText } from '../nodes.js';
import { panel } from '../panel.js';
import { placement } from '../placement.js';
import { around, bothSizes } from '../ring.js';
import { change, route } from '../route.js';
import { sayPlain } from '../say.js';
import { loading } from '../states.js';
import { planLink } from '../steps.js';
import { about, bytes, list, num, plural } from '../text.js';
import { drawPlan } from './plan.js';

export const ring = { title: 'Ring', feeds: ['cluster', 'ring', 'moves', 'stats', 'hot'], draw, escape: () => change({ partition: '', node: '' }) };

const MOST_THREADS = 80;

function draw() {
  const { cluster, ring: answer, moves } = feeds;
  if (!cluster.data || !answer.data) return loading();
  if (route.params.get('plan')) return drawPlan();
  const nodes = nodesOf(cluster.data), placed = placement(answer.data, nodes, moves.data), all = moves.data?.moves || [];
  const selected = located(placed.parts.length);
  return [
    sayPlain(...sentence(all, placed, nodes), h('a', { class: 'btn', href: planLink([]) }, 'Plan a change…')),
    h('div', { class: 'ringview' }, picture(placed, nodes, all, selected),
      h('div', { class: 'side' }, all.length > 0 && movesPanel(all, nodes),
        keyFinder(placed, nodes), nodesPanel(nodes))),
  ];
}

function sentence(moves, placed, nodes) {
  const unled = placed.parts.filter(p => !p.leader).length;
  const keys = unled ? `${plural(unled, 'partition')} ${unled === 1 ? 'has' : 'have'} no leader: those keys are unavailable.` : 'All keys are available.';
  if (!feeds.moves.data) return [`${plural(placed.parts.length, 'partition')} on ${plural(nodes.size, 'node')}.`, feeds.moves.denied ? `${keys} ${feeds.moves.denied.message}` : keys];
  if (!moves.length) return [`${plural(placed.parts.length, 'partition')} on ${plural(nodes.size, 'node')}, and nothing moves.`, keys];
  const { left } = progress(feeds.moves.data), to = receivers(moves);
  const where = to.length && to.length <= 3 ? ` to ${list(to)}` : '';
  return [`${plural(moves.length, 'partition')} ${moves.length === 1 ? 'is' : 'are'} moving${where}${left ? `, ${about(left)} left` : ''}.`, keys];
}

const isQueued = m => m.step ? !m.bytes_done : false;

function picture(placed, nodes, moves, selected) {
  const to = receivers(moves), marked = nodes.has(route.params.get('node')) ? route.params.get('node') : null;
  const busy = moves.length > MOST_THREADS ? moves.filter(m => !isQueued(m)).slice(0, MOST_THREADS) : moves;
  const threads = busy.flatMap(m => receivers([m]).map(node => ({ node, part: m.partition, queued: isQueued(m) })));
  const centre = around(to.slice(0, 7), name => ({ inside: plural(moves.filter(m => receivers([m]).includes(name)).length, 'move') }));
  const options = { placement: placed, nodes, threads, centre, selected, marked, label: 'Ring of partitions. The arrow keys choose one.' };
  if (!centre.length && marked) options.middle = [marked, `leads ${plural(nodes.get(marked).leaders || 0, 'partition')},`, `holds ${plural(nodes.get(marked).replicas || 0, 'replica')}`];
  const gaps = placed.parts.some(p => p.followers.some(f => f.state)), unled = placed.parts.some(p => !p.leader);
  return h('figure', {}, bothSizes(options, choose(placed.parts.length)), h('figcaption', { class: 'legend' }, 'Outer band: leaders. Inner bands: followers.',
    unled && h('span', {}, h('span', { class: 'swatch unled' }), ' no leader'), gaps && h('span', {}, h('span', { class: 'swatch' }), ' missing'),
    threads.some(t => !t.queued) && h('span', {}, h('span', { class: 'stroke' }), ' copying'), threads.some(t => t.queued) && h('span', {}, h('span', { class: 'stroke queued' }), ' queued')));
}

// choose makes the ring answer to clicks and arrow keys. A second key may come before the ring is drawn again.
function choose(partitions) {
  const select = part => change({ partition: part, key: '' });
  return {
    tabindex: 0, role: 'group', class: 'chooser',
    onclick: event => {
      const name = event.target.closest('[data-node]')?.dataset.node;
      if (name) return change({ node: route.params.get('node') === name ? '' : name });
      const box = event.currentTarget.getBoundingClientRect(), x = event.clientX - box.x - box.width / 2, y = event.clientY - box.y - box.height / 2;
      if (Math.hypot(x, y) > box.width * 0.28) select(Math.floor((((Math.atan2(x, -y) + TAU) % TAU) / TAU) * partitions));
    },
    onkeydown: event => {
      const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
      if (!step) return;
      event.preventDefault();
      const selected = located(partitions);
      select(selected < 0 ? 0 : (selected + step + partitions) % partitions);
    },
  };
}

function nodesPanel(nodes) {
  const data = new Map((feeds.stats.data?.nodes || []).map(n => [n.name, n.data_bytes]));
  const state = n => n.gone || (n.state === 'active' ? '' : n.state), marked = route.params.get('node');
  return panel('Nodes', h('table', { class: 'tight' }, h('thead', {}, h('tr', {}, ['Node', 'Zone'].map(t => h('th', { scope: 'col' }, t)), ['Leaders', 'Replicas', 'Data'].map(t => h('th', { scope: 'col', class: 'num' }, t)))),
    h('tbody', {}, [...nodes.values()].map(n => h('tr', { key: n.name, class: n.name === marked ? 'sel' : null },
      h('th', { scope: 'row' }, h('button', { class: 'plainbutton', 'aria-pressed': String(n.name === marked), 'aria-label': `Mark the replicas of ${n.name}`, onclick: () => change({ node: n.name === marked ? '' : n.name }) }, bullet(nodes, n.name))),
      h('td', {}, [zoneText(n.zone).replace(/^zone /, ''), state(n)].filter(Boolean).join(', ')), h('td', { class: 'num' }, num(n.leaders || 0)), h('td', { class: 'num' }, num(n.replicas || 0)),
      h('td', { class: 'num' }, data.get(n.name) ? bytes(data.get(n.name)) : '–'))))));
}
