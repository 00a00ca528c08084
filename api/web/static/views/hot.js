// Hot spots: what is busy, large, contended or stuck.
import { keyOf, showKey } from '../bytes.js';
import { h, memo } from '../dom.js';
import { feeds } from '../feeds.js';
import { halves, long } from '../long.js';
import { nodesOf } from '../nodes.js';
import { panel } from '../panel.js';
import { link } from '../route.js';
import { sayPlain } from '../say.js';
import { empty, loading } from '../states.js';
import { bytes, num, span } from '../text.js';
import { otherToken } from '../token.js';
import { unrolled } from '../unrolled.js';

export const hot = { title: 'Hot spots', feeds: ['hot', 'ring', 'cluster'], draw };

function draw() {
  const { data, denied } = feeds.hot;
  if (denied) return empty('This token can’t see hot spots.', denied.message, h('div', { class: 'row' }, h('button', { class: 'btn', onclick: otherToken }, 'Use another token')));
  if (!data || !feeds.cluster.data) return loading();
  const loads = data.partitions.map(p => p.requests_per_second), sizes = data.partitions.map(p => p.bytes), mean = list => list.reduce((a, x) => a + x, 0) / (list.length || 1);
  return [
    sayPlain(...sentence(data, mean(loads))),
    data.clients && h('div', { class: 'clients' }, clients(data.clients, data.silent_nodes)),
    h('div', { class: 'head' }, h('h2', {}, 'Partitions'), h('span', { class: 'muted' }, `Requests/s upwards, data downwards. Average ${num(mean(loads), mean(loads) < 10 ? 1 : 0)}/s and ${bytes(mean(sizes))}.`)),
    h('div', { class: 'scroll', tabindex: 0, role: 'group', 'aria-label': 'Partitions', mounted: showPeak }, chart(data.partitions, feeds.ring.data, nodesOf(feeds.cluster.data))),
    h('div', { class: 'three' }, busyKeys(data.keys || []), locks(data.locks || []), transactions(data.transactions || [])),
  ];
}

const chart = memo(unrolled);

// showPeak scrolls to the busiest partition where the chart is wider than the window.
const showPeak = box => setTimeout(() => { box.scrollLeft = (box.querySelector('.peak')?.getBBox().x || 0) - box.clientWidth / 2; }, 0);

function sentence({ partitions, keys, transactions, clients }, mean) {
  const total = mean * partitions.length, share = x => `${num((100 * x.requests_per_second) / total)}\u00a0%`, stands = x => x?.requests_per_second > Math.max(100, total / 10);
  const busiest = list => list.reduce((a, b) => (b.requests_per_second || 0) > (a?.requests_per_second || 0) ? b : a, null);
  const old = transactions?.find(t => t.age_ms > 10_000), key = busiest(keys || []), partition = busiest(partitions), contended = keys?.[0];
  if (old) return [`A transaction has been running for ${span(old.age_ms / 1000)}.`, waitText(old) && `It waits for ${waitText(old)}${old.blocked_by ? `, which transaction ${old.blocked_by} holds` : ''}.`];
  if (stands(key)) return [`One key gets ${share(key)} of all requests: ${keyText(key)}.`, isContended(key) ? `Transactions wait for it. ${CONTENTION}` : STALE];
  if (stands(partition) && partitions.length > 10) return [`Partition ${num(partition.id)} gets ${share(partition)} of all requests.`, 'Spread its keys, or let reads that tolerate slightly old values use all replicas, with consistency=stale.'];
  if (isContended(contended)) return [`Transactions wait for each other at ${keyText(contended)}.`, CONTENTION];
  if (isNoisy(clients)) return [`One client causes ${percent(clients[0].share)} of the work: ${clientText(clients[0])}.`, 'If other programs are slow, look at this one first.'];
  return ['No hot spots.', partitions.length > 1 ? 'The load is spread evenly, and nothing is stuck.' : 'Nothing is stuck.'];
}

// isNoisy reports whether the first of several clients does most of a load that is worth a look.
const isNoisy = list => list?.length > 1 && list[0].share > 2 / 3 && Math.max(list[0].requests_per_second, list[0].keys_per_second) > 1000;
const percent = share => `${num(100 * share)}\u00a0%`;
const clientText = c => keyText({ key: c.name });

const isContended = key => key?.conflicts_per_minute >= 10;

// The figures do not tell how a key is read or changed, so each advice names the case in which it helps.
const CONTENTION = 'If they also change another hot key, give both keys one {tag}. If they read it only to compute a new number, use the operation “add”.';
const STALE = 'If these are reads that tolerate slightly old values, consistency=stale lets them use all replicas.';

const keyText = k => showKey(keyOf(k.name == null && k.name_b64 == null ? k : { key: k.name, key_b64: k.name_b64 }));
const waitText = t => t.waits_for || t.waits_for_b64 ? keyText({ key: t.waits_for, key_b64: t.waits_for_b64 }) : '';

const table = (heads, rows, none) => rows.length ? h('div', { class: 'sideways' }, h('table', { class: 'tight' }, h('thead', {}, h('tr', {}, heads.map((t, i) => h('th', { scope: 'col', class: i && t !== 'Holder' && t !== 'Waits for' ? 'num' : null }, t)))), h('tbody', {}, rows))) : h('p', { class: 'muted' }, none);

const figure = (x, unit = '') => h('td', { class: `num ${x ? '' : 'muted'}` }, x ? num(x) + unit : '–');

const SHOWN_CLIENTS = 5;
const rate = x => h('td', { class: 'num' }, num(x, x < 10 ? 1 : 0));

// clients lists who causes the most work, over HTTP and the Redis port. Work/s is that at the client's busiest node, to which its limit applies.
const clients = (list, silent) => panel('Clients', table(['Client', 'Share', 'Work/s', 'Limit', 'Wait', 'Requests/s', 'Keys/s', 'Data/s'], list.slice(0, SHOWN_CLIENTS).map(c => h('tr', { key: c.name },
  h('td', {}, long(clientText(c))), h('td', { class: 'num' }, percent(c.share)), figure(c.work_per_second), figure(c.max_work), figure(Math.round(c.wait_ms ?? 0), ' ms'),
  rate(c.requests_per_second), rate(c.keys_per_second), h('td', { class: 'num' }, bytes(c.bytes_per_second)))),
'None has sent requests in the last 10 s.'), silent && h('p', { class: 'muted' }, `Not included, because they do not answer: ${silent.join(', ')}.`));

// busyKeys lists keys that many requests want, or that transactions wait for.
const busyKeys = keys => panel('Keys', table(['Key', 'Requests/s', 'Conflicts/min', 'Wait p99'], keys.map(k => h('tr', { key: keyText(k) },
  h('td', {}, h('a', { class: 'mono long', href: link('keys', { key: keyOf(k) }), title: keyText(k) }, halves(keyText(k)))), figure(k.requests_per_second), figure(k.conflicts_per_minute), figure(k.wait_p99_ms, ' ms'))),
'None stands out.'), keys.some(k => k.conflicts_per_minute) && h('p', { class: 'muted' }, 'Conflicts: requests that met a transaction on the same key, or waited for their turn.'));

const locks = list => panel('Locks', table(['Lock', 'Holder', 'Expires in', 'Waiting'], list.map(l => h('tr', { key: keyText(l) },
  h('td', {}, long(keyText(l))), h('td', {}, h('span', { class: 'long', title: l.owner }, halves(l.owner || ''))), h('td', { class: 'num' }, span(l.ttl_ms / 1000)),
  h('td', { class: `num ${l.waiting ? '' : 'muted'}` }, l.waiting ? h('b', {}, num(l.waiting)) : '0'))), 'None is held.'));

const transactions = list => panel('Transactions over 1 s', table(['Transaction', 'Waits for', 'Age'], list.map(t => h('tr', { key: t.id },
  h('td', {}, long(t.id)), h('td', {}, waitText(t) ? long(waitText(t), t.blocked_by ? `${waitText(t)}, held by transaction ${t.blocked_by}` : waitText(t)) : '–'), h('td', { class: 'num' }, span(t.age_ms / 1000)))), 'None: all finish faster.'));
