// What if: the ring as it would be after nodes were added, drained or removed. Nothing changes until somebody carries it out.
import { after, newcomers } from '../after.js';
import { postJSON } from '../client.js';
import { copy, h } from '../dom.js';
import { feeds } from '../feeds.js';
import { icon } from '../marks.js';
import { drain, remove } from '../members.js';
import { bullet, fill, nodesOf, zoneText } from '../nodes.js';
import { panel } from '../panel.js';
import { isAdmin } from '../rights.js';
import { around, bothSizes } from '../ring.js';
import { change, link, redraw, route } from '../route.js';
import { sayPlain } from '../say.js';
import { about, bytes, list, num, plural } from '../text.js';

// asked is the last request for a plan: its changes as text, and the answer or the error.
const asked = { text: '', plan: null, error: '' };

const read = () => {
  try {
    const value = JSON.parse(route.params.get('plan'));
    return Array.isArray(value) ? value : [];
  } catch {
    return [];
  }
};

const write = changes => change({ plan: JSON.stringify(changes) });

function request(changes) {
  const names = verb => changes.filter(c => c.do === verb && c.name).map(c => c.name);
  const add = changes.filter(c => c.do === 'add' && c.name).map(({ name, zone, weight }) => ({ name, ...(zone && { zone }), ...(weight > 0 && { weight: Number(weight) }) }));
  const body = { add, drain: names('drain'), remove: names('remove') };
  return Object.fromEntries(Object.entries(body).filter(([, value]) => value.length));
}

async function ask(body) {
  const text = JSON.stringify(body);
  if (text === asked.text) return;
  Object.assign(asked, { text, error: '', plan: Object.keys(body).length ? asked.plan : null });
  if (!Object.keys(body).length) return;
  try {
    const plan = await postJSON('/v1/admin/plan', body);
    if (asked.text === text) asked.plan = plan;
  } catch (err) {
    if (asked.text === text) Object.assign(asked, { plan: null, error: err.message });
  }
  redraw();
}

export function drawPlan() {
  const changes = read(), body = request(changes), added = (body.add || []).map(n => n.name);
  ask(body);
  const nodes = nodesOf(feeds.cluster.data, added.join('\n')), { plan, error } = asked;
  const close = h('a', { class: 'btn', href: link('ring') }, 'Close the plan');
  return [
    sayPlain(plan ? title(body, plan) : 'What would a change move?', plan ? `This is a plan: nothing has changed yet. ${leastText(plan)}` : 'Add, drain or remove nodes here. Nothing changes by that.', close),
    h('div', { class: 'ringview' }, plan && figure(plan, nodes, added),
      h('div', { class: 'side' }, whatIf(changes, nodes), error && h('p', { class: 'note', role: 'alert' }, icon.warning(), h('span', {}, error)),
        plan && [balance(plan, nodes, changes), plan.warnings?.map(w => h('p', { class: 'note' }, icon.warning(), h('span', {}, w))), plan.note && h('p', { class: 'note' }, plan.note)], plan && changes.length > 0 && carryOut(changes, plan, nodes))),
  ];
}

const leastText = plan => plan.replicas_moved <= plan.least_possible ? `${num(plan.least_possible)} is the least possible.` : `The least possible is ${num(plan.least_possible)}.`;

function title(body, plan) {
  const parts = [body.add && `adding ${list(body.add.map(n => n.zone ? `${n.name} in ${zoneText(n.zone)}` : n.name))}`, body.drain && `draining ${list(body.drain)}`, body.remove && `removing ${list(body.remove)}`];
  const text = list(parts.filter(Boolean));
  return `${text.charAt(0).toUpperCase()}${text.slice(1)} would move ${plural(plan.replicas_moved, 'replica')}, ${bytes(plan.bytes)}${plan.seconds ? `, in about ${about(plan.seconds)}` : ''}.`;
}

function figure(plan, nodes) {
  const placed = after(feeds.ring.data, plan), fresh = newcomers(placed), to = [...new Set(fresh.map(t => t.node))];
  const centre = around(to.slice(0, 7), name => ({ inside: `+${fresh.filter(t => t.node === name).length}`, fresh: !feeds.cluster.data.nodes.some(n => n.name === name) }));
  const options = { placement: placed, nodes, centre, threads: fresh.length <= 80 ? fresh : [], pale: true, label: `The ring after the change: ${plural(fresh.length, 'replica')} would be new.` };
  return h('figure', {}, bothSizes(options), h('figcaption', { class: 'legend' }, 'The ring after the change. Outer band: leaders. Inner bands: followers. Pale: unchanged.'));
}

function whatIf(changes, nodes) {
  const set = (i, values) => write(changes.map((c, k) => k === i ? { ...c, ...values } : c));
  const add = (verb, values) => () => write([...changes, { do: verb, ...values }]);
  const members = feeds.cluster.data.nodes.filter(n => n.state !== 'left').map(n => n.name), free = members.filter(name => !changes.some(c => c.name === name));
  return panel('What if I …',
    h('ul', { class: 'whatif' }, changes.map((c, i) => h('li', {}, h('span', { class: 'verb' }, c.do), c.do === 'add' ? newNode(c, values => set(i, values)) : member(c, [c.name, ...free], values => set(i, values)),
      h('button', { class: 'icon', 'aria-label': `Take out: ${c.do} ${c.name}`, onclick: () => write(changes.filter((_, k) => k !== i)) }, icon.outage())))),
    h('div', { class: 'row' }, h('button', { class: 'btn', onclick: add('add', { name: nextName(nodes), zone: '', weight: 1 }) }, 'Add a node'),
      h('button', { class: 'btn', disabled: !free.length, onclick: add('drain', { name: free[0] }) }, 'Drain a node'), h('button', { class: 'btn', disabled: !free.length, onclick: add('remove', { name: free[0] }) }, 'Remove a node')));
}

// nextName continues n1, n2, n3.
function nextName(nodes) {
  const last = [...nodes.keys()].at(-1) || 'n0', number = last.match(/\d+$/)?.[0];
  return number ? last.slice(0, -number.length) + (Number(number) + 1) : `${last}-2`;
}

const entry = (label, value, size, set) => h('span', { class: 'field' }, h('input', { 'aria-label': label, size, value, autocomplete: 'off', spellcheck: 'false', onchange: event => set(event.target.value.trim()) }));

const newNode = (c, set) => [entry('Name', c.name, 4, name => set({ name })), h('span', { class: 'pair' }, 'in zone', entry('Zone', c.zone || '', 3, zone => set({ zone }))),
  h('span', { class: 'pair' }, 'weight', entry('Weight', String(c.weight ?? 1), 2, weight => set({ weight: Math.max(1, Math.round(Number(weight)) || 1) })))];

const member = (c, names, set) => h('span', { class: 'field' }, h('select', { 'aria-label': 'Node', value: c.name, onchange: event => set({ name: event.target.value }) }, names.map(name => h('option', { value: name }, name))));

function balance(plan, nodes, changes) {
  const zones = new Map(changes.filter(c => c.do === 'add').map(c => [c.name, c.zone]));
  const most = Math.max(1, ...plan.nodes.map(n => Math.max(n.replicas, nodes.get(n.name)?.replicas || 0)));
  const changed = (was, is) => was === is ? num(is) : [`${num(was)} → `, h('b', {}, num(is))];
  const shown = plan.nodes.length > 12 ? plan.nodes.filter(n => n.replicas !== (nodes.get(n.name)?.replicas || 0)).slice(0, 12) : plan.nodes;
  return panel('Replicas and leaders', h('table', { class: 'tight' },
    h('thead', {}, h('tr', {}, ['Node', 'Zone', 'Replicas'].map(t => h('th', { scope: 'col' }, t)), h('th', {}), h('th', { scope: 'col', class: 'num' }, 'Leaders'))),
    h('tbody', {}, shown.map(n => {
      const old = nodes.get(n.name), was = old?.replicas || 0, width = x => `${(100 * x) / most}%`;
      return h('tr', { key: n.name, class: was === n.replicas ? 'muted' : null }, h('th', { scope: 'row' }, bullet(nodes, n.name)), h('td', {}, old?.zone || zones.get(n.name) || '–'),
        h('td', { class: 'wide' }, h('span', { class: 'amount' }, h('i', { class: 'was', style: { width: width(was) } }), h('i', { style: { width: width(n.replicas), background: fill(old) } }))),
        h('td', { class: 'num' }, changed(was, n.replicas)), h('td', { class: 'num' }, changed(old?.leaders || 0, n.leaders)));
    }))));
}

function carryOut(changes, plan, nodes) {
  if (!isAdmin()) return panel('Carry it out', h('p', {}, 'This token lacks the permission “admin”, so it can’t change the cluster.'));
  const effect = c => `${plural(nodes.get(c.name)?.replicas || 0, 'replica')} ${nodes.get(c.name)?.replicas === 1 ? 'moves' : 'move'} to other nodes: ${bytes(plan.bytes)} in this plan.`;
  const orders = changes.filter(c => c.do !== 'add' && nodes.has(c.name));
  return panel('Carry it out', changes.filter(c => c.do === 'add').map(c => newMachine(c)),
    orders.length > 0 && h('div', { class: 'row' }, orders.map(c => c.do === 'drain'
      ? h('button', { class: 'btn main', onclick: () => drain(c.name, effect(c)) }, `Drain ${c.name}…`) : h('button', { class: 'btn danger', onclick: () => remove(c.name, effect(c)) }, `Remove ${c.name}…`))));
}

function newMachine(c) {
  const host = location.hostname.includes(':') ? `[${location.hostname}]` : location.hostname;
  const command = ['ringkv serve', `--name ${c.name}`, c.zone && `--zone ${c.zone}`, c.weight > 1 && `--weight ${c.weight}`, location.protocol === 'https:' && '--secret-file cluster.secret', `--join ${host}:7946`].filter(Boolean).join(' ');
  return [h('p', {}, 'A node joins when it starts. On the new machine, with its own addresses added:'), h('pre', { class: 'cmd', tabindex: 0 }, command),
    h('div', { class: 'row' }, h('button', { class: 'btn main', onclick: event => copy(command, event.target, event.target.closest('.panel').querySelector('.cmd')) }, 'Copy the command'))];
}
