// Watch: every change under a prefix or of one key, the newest first. Changes of one transaction stay together.
import { keyOf, showKey, textOf, valueBytes } from '../bytes.js';
import { h } from '../dom.js';
import { parentOf } from '../folders.js';
import { icon } from '../marks.js';
import { mayRead, rights } from '../rights.js';
import { change, link, redraw, route } from '../route.js';
import { sayPlain } from '../say.js';
import { empty } from '../states.js';
import { watchKeys } from '../stream.js';
import { clock, num, stamp } from '../text.js';

const KEPT = 500, SHOWN = 200, SECONDS = 120, SHORT = 24; // SHORT: characters of a value that is shown beside the next one

export const watch = { title: 'Watch', feeds: [], draw, enter, leave, pause };

// now is the running watch.
const now = { prefix: null, exact: false, stop: null, since: 0, state: '', problem: null, missed: 0, events: [], values: new Map(), counts: new Map(), paused: null, hidden: new Set() };

function enter() { now.ticking = setInterval(redraw, 1000); }

function leave() {
  clearInterval(now.ticking);
  now.stop?.abort();
  Object.assign(now, { prefix: null, paused: null });
}

function begin(prefix, exact) {
  now.stop?.abort();
  const stop = new AbortController();
  Object.assign(now, { prefix, exact, stop, since: Date.now(), state: 'connecting', problem: null, missed: 0, events: [], values: new Map(), counts: new Map(), paused: null });
  if (!mayRead(prefix)) return;
  watchKeys(prefix, exact, {
    event: add, gap: () => { now.missed++; redraw(); }, state: (state, problem = null) => { Object.assign(now, { state, problem }); redraw(); },
  }, stop.signal);
}

let serial = 0;

function add(kind, data) {
  const key = keyOf(data), at = Date.now(), bytes = valueBytes(data), text = bytes && textOf(bytes), second = Math.floor(at / 1000);
  now.events.unshift({ id: serial++, at, kind, key, version: data.version, txn: data.txn, was: now.values.get(key), value: text ?? (bytes ? `${num(bytes.length)} bytes, no text` : '') });
  if (now.events.length > KEPT) now.events.pop();
  now.values.delete(key);
  if (text != null && text.length <= SHORT) now.values.set(key, text);
  if (now.values.size > KEPT) now.values.delete(now.values.keys().next().value);
  if (kind !== 'now') now.counts.set(second, (now.counts.get(second) || 0) + 1);
  if (now.counts.size > 2 * SECONDS) now.counts.delete(now.counts.keys().next().value);
  redraw();
}

function pause() {
  now.paused = now.paused ? null : [...now.events];
  redraw();
}

function draw() {
  const key = route.params.get('key'), prefix = key || route.params.get('prefix') || '';
  if (prefix !== now.prefix || !!key !== now.exact) begin(prefix, !!key);
  const list = (now.paused || now.events).filter(e => !now.hidden.has(e.kind));
  return [sayPlain(title(prefix), lead(), chart()), bar(prefix), contents(prefix, list)];
}

const place = prefix => prefix ? ` ${now.exact ? 'of' : 'under'} ${showKey(prefix)}` : '';

function title(prefix) {
  const end = Math.floor(Date.now() / 1000), seconds = Math.min(10, Math.max(1, (Date.now() - now.since) / 1000));
  let changes = 0;
  for (let s = end - 9; s <= end; s++) changes += now.counts.get(s) || 0;
  const rate = changes / seconds;
  if (now.events.every(e => e.kind === 'now')) return now.exact ? `Watching ${showKey(prefix)}.` : `Watching keys${place(prefix)}.`;
  return rate >= 1 ? `About ${num(rate)} changes a second${place(prefix)}.` : changes ? `Less than one change a second${place(prefix)}.` : `No change${place(prefix)} for ${num(Math.floor((Date.now() - now.events[0].at) / 1000))} s.`;
}

function lead() {
  if (now.state === 'denied') return now.problem.message;
  if (now.state === 'waiting') return `Interrupted. It goes on from there as soon as the node answers: ${now.problem.message}`;
  return `Watching since ${clock(now.since)}, ${now.missed ? 'but changes were missed during an interruption' : 'nothing missed'}.`;
}

function chart() {
  const end = Math.floor(Date.now() / 1000), values = Array.from({ length: SECONDS }, (_, i) => now.counts.get(end - SECONDS + 1 + i) || 0), top = Math.max(4, ...values);
  return h('figure', { class: 'rate' }, h('svg', { width: 600, height: 40, viewBox: '0 0 600 40', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    h('path', { class: 'bars', d: values.map((v, i) => v && `M${i * 5 + 2} 40V${(40 - (v / top) * 38).toFixed(1)}`).filter(Boolean).join('') }), h('path', { class: 'line', d: 'M0 39.5H600' })),
  h('figcaption', { class: 'small muted' }, 'Changes a second, last 2 minutes'));
}

let typing = 0;
function type(event) {
  const prefix = event.target.value;
  clearTimeout(typing);
  typing = setTimeout(() => change(now.exact ? { key: prefix } : { prefix }), 400);
}

function bar(prefix) {
  const toggle = kind => event => { now.hidden[event.target.checked ? 'delete' : 'add'](kind); redraw(); };
  const fresh = now.paused ? now.events.findIndex(e => e === now.paused[0]) : 0;
  return h('div', { class: 'bar1 watchbar' }, h('label', { class: 'field mono' }, h('span', { class: 'muted' }, now.exact ? 'Key' : 'Prefix'), h('input', { 'data-search': true, value: prefix, autocomplete: 'off', spellcheck: 'false', oninput: type }), h('kbd', { 'aria-hidden': 'true' }, '/')),
    h('button', { class: 'btn', 'aria-pressed': String(!!now.paused), onclick: pause }, now.paused ? `Go on${fresh > 0 ? `, ${num(fresh)} new` : ''}` : 'Pause', h('kbd', { 'aria-hidden': 'true' }, 'space')),
    h('fieldset', {}, h('legend', {}, 'Show'), ['put', 'delete', 'expire'].map(kind => h('label', {}, h('input', { type: 'checkbox', checked: !now.hidden.has(kind), onchange: toggle(kind) }), kind))));
}

function contents(prefix, list) {
  if (!mayRead(prefix)) return empty(`This token can’t read ${now.exact ? showKey(prefix) : `keys${place(prefix) || ' of every prefix'}`}.`, ['It may read ', (rights.self?.read || []).map((p, i) => [i > 0 && ', ', h('a', { class: 'mono', href: link('watch', { prefix: p }) }, p)]), '.']);
  if (!list.length) return empty(now.state === 'open' ? `Connected. No change${place(prefix)} yet.` : 'Connecting …', 'Changes appear here as they are committed.');
  const shown = list.slice(0, SHOWN);
  return h('div', {}, h('table', { class: 'events' }, h('caption', {}, 'Changes, the newest first'), h('thead', {}, h('tr', {}, [['Received', 'when'], ['', 'brace'], ['Change', 'what'], ['Key', 'key'], ['Value', 'val'], ['Version', 'num version'], ['Transaction', 'txn']].map(([t, c]) => h('th', { scope: 'col', class: c }, t)))),
    h('tbody', {}, shown.map((e, i) => row(e, shown[i - 1], shown[i + 1])))));
}

function row(e, above, below) {
  const first = !e.txn || above?.txn !== e.txn, last = !e.txn || below?.txn !== e.txn, group = e.txn && !(first && last);
  return h('tr', { key: e.id, class: group ? `tx${first ? ' first' : ''}${last ? ' last' : ''}` : null }, h('td', { class: 'muted when' }, first && stamp(e.at)), h('td', { class: 'brace' }),
    h('td', { class: 'what' }, h('span', { class: `kind ${e.kind}` }, icon[e.kind]?.(), e.kind)), h('td', { class: 'mono key' }, h('a', { href: link('keys', { prefix: parentOf(e.key), key: e.key }), title: showKey(e.key) }, showKey(e.key))),
    h('td', { class: 'mono val', title: e.value.slice(0, 1000) }, e.was != null && e.kind === 'put' && h('span', { class: 'muted' }, `${e.was} → `), e.value.slice(0, 300)),
    h('td', { class: 'num version' }, String(e.version)), h('td', { class: 'mono muted txn', title: e.txn }, first && e.txn));
}
