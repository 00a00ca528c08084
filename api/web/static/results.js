// What the records and the totals of a query both show: values, misfits and errors.
import { keyOf, showKey } from './bytes.js';
import { h } from './dom.js';
import { shown } from './entries.js';
import { icon } from './marks.js';
import { MAX_MISFITS } from './query.js';
import { link, route } from './route.js';
import { plural } from './text.js';

const MAX_DIGITS = 2200; // more than any sum has: numbers that fit are between 1e-1000 and 1e1000

// cell shows JSON text. A string keeps its quotes only if it is empty, or with quoted. A number keeps all its digits.
export function cell(json = 'null', { quoted, right } = {}) {
  const number = /^[-\d]/.test(json) && json.length <= MAX_DIGITS;
  const text = number ? json : shown(!quoted && /^"[^"]/.test(json) ? JSON.parse(json) : json);
  const classes = [json === 'null' && 'muted', right && 'num', number && 'digits'];
  return h('td', { class: classes.filter(Boolean).join(' '), title: text }, text);
}

// recordLink opens a record beside the result.
export const recordLink = key => h('a', {
  href: link('indexes', { ...Object.fromEntries(route.params), key }), title: showKey(key),
}, showKey(key));

export const note = (...content) => h('div', { class: 'note', role: 'alert' }, icon.warning(), h('div', {}, content));

// misfitNote describes the misfits that might match. effect says what follows from them.
export function misfitNote(misfits, effect, button) {
  const { count } = misfits, one = count === 1;
  return note(h('b', {}, effect), ` ${count >= MAX_MISFITS ? 'At least ' : ''}${plural(count, 'record')} might match, but `,
    one ? 'has a field that does not fit its type: ' : 'have a field that does not fit its type, such as ',
    h('span', { class: 'mono' }, recordLink(keyOf(misfits))),
    `. Correct the ${one ? 'record' : 'records'}, or choose another type: decimal also fits numbers in quotes.`, button);
}

// foot is the last line of a result. more adds further rows.
export const foot = (text, failed, more) => h('div', { key: 'foot', class: 'foot' },
  h('p', { class: failed ? 'hot' : 'muted', role: 'status' }, text), more && h('button', { class: 'btn', onclick: more }, 'Show more'));

const TOO_EARLY = 'Filters and totals need feature level 18, and the cluster has not reached it. When all nodes run the new build, ' +
  'wait an hour, or let an administrator run “ringkv upgrade finish”. Queries without filters work meanwhile.';

// explain words an error for somebody who sees the form, and not the request.
export function explain({ body: { code, where } = {}, message }) {
  if (code === 'index_building') return 'The index is still being built. Run the query again when it is ready.';
  // Behind a load balancer, the request may reach an older node, which knows neither the route nor the member.
  if (code === 'upgrade_pending' || code === 'no_route' || where === '/where') return TOO_EARLY;
  if (where === '/cursor') return 'The index was dropped. Run the query again.';
  return message.replace(/^\/\S+/, where?.endsWith('/field') ? 'The field' : 'The value');
}
