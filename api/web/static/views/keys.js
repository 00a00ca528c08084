// Keys: browse them like directories, and look at one.
import { showKey } from '../bytes.js';
import { h } from '../dom.js';
import { newKey } from '../edit.js';
import { drawEntries } from '../entries.js';
import { foldersOf, nameIn, parentOf } from '../folders.js';
import { numberIn } from '../journal.js';
import { listing, read, reload } from '../listing.js';
import { isAdmin, mayRead, mayWrite, rights } from '../rights.js';
import { change, link, route } from '../route.js';
import { walk } from '../shortcuts.js';
import { empty } from '../states.js';
import { bytes, plural, span } from '../text.js';
import { otherToken } from '../token.js';
import { drawValue } from '../value.js';

export const keys = { title: 'Keys', feeds: ['cluster', 'ring'], draw, enter: () => reload(), escape: () => change({ key: '' }) };

function draw() {
  const prefix = route.params.get('prefix') || '', key = route.params.get('key');
  if (prefix !== listing.prefix) read(prefix);
  const first = listing.rows.map(r => numberIn(prefix, r.key)).find(Boolean), journal = first && !route.params.has('plain');
  const body = !mayRead(prefix) ? denied(prefix) : journal ? drawEntries(prefix, first, key) : results(prefix, key);
  return h('div', { class: `keys${key ? ' open' : ''}${journal ? ' journal' : ''}` },
    h('section', { 'aria-label': 'Keys' }, search(prefix, journal), h('div', { class: 'bar1' }, crumbs(prefix), first && otherForm(prefix, journal)), body), key && drawValue(key));
}

// otherForm switches between a journal's table and the list of its folder, which may have other keys too.
const otherForm = (prefix, journal) => h('a', { class: 'form', href: link('keys', { prefix, plain: journal ? 1 : null }) }, journal ? 'Show as keys' : 'Show as a journal');

let typing = 0;
function type(event) {
  const prefix = event.target.value;
  clearTimeout(typing);
  typing = setTimeout(() => change({ prefix, from: '', upto: '' }), 200);
}

const search = (prefix, journal) => h('div', { class: 'bar1' },
  h('label', { class: 'field mono grow' }, h('span', { class: 'muted' }, 'Prefix'), h('input', { 'data-search': true, value: prefix, autocomplete: 'off', spellcheck: 'false', oninput: type }), h('kbd', { 'aria-hidden': 'true' }, '/')),
  !journal && mayWrite(prefix) && h('button', { class: 'btn', onclick: () => newKey(prefix) }, 'New key'));

function crumbs(prefix) {
  const parts = [...new Set([...foldersOf(prefix), prefix])].filter(Boolean), name = i => showKey(nameIn(parts[i - 1] || '', parts[i]));
  return h('nav', { class: 'crumbs mono', 'aria-label': 'Prefix' }, prefix ? h('a', { href: link('keys') }, 'all keys') : h('b', {}, 'all keys'),
    parts.map((part, i) => [h('span', { 'aria-hidden': 'true' }, '›'), i === parts.length - 1 ? h('b', {}, name(i)) : h('a', { href: link('keys', { prefix: part }) }, name(i))]));
}

// denied names what the token may read.
function denied(prefix) {
  const own = rights.self?.read || [], names = own.map((p, i) => [i > 0 && (i === own.length - 1 ? ' and ' : ', '), h('a', { class: 'mono', href: link('keys', { prefix: p }) }, p)]);
  return empty(prefix ? `This token can’t read keys under ${showKey(prefix)}.` : 'This token can’t read all keys.', own.length ? ['It may read ', names, '.', prefix && ` Ask an administrator for the permission “read ${showKey(prefix)}”.`] : 'It may read no keys.',
    h('div', { class: 'row' }, h('button', { class: 'btn', onclick: otherToken }, 'Use another token')));
}

function results(prefix, open) {
  const { rows, error, more, next } = listing;
  if (error) return empty('The keys can’t be listed.', error.message, h('div', { class: 'row' }, h('button', { class: 'btn', onclick: reload }, 'Try again')));
  if (!rows.length) return listing.prefix === prefix && empty(prefix ? `No key begins with “${showKey(prefix)}”.` : 'There are no keys yet.', next ? ['The next key in order is ', h('a', { class: 'mono', href: link('keys', { prefix: parentOf(next), key: next }) }, showKey(next)), '.'] : prefix ? 'Nor does any follow in order.' : isAdmin() && 'Programs write them, and so does “New key”.');
  return [h('table', { class: 'list', onkeydown: walk }, h('thead', {}, h('tr', {}, h('th', { scope: 'col' }, 'Key'), ['Size', 'Version', 'Expires'].map(t => h('th', { scope: 'col', class: 'num' }, t)))),
    h('tbody', {}, rows.map(r => row(r, prefix, open)))),
  h('div', { class: 'foot' }, h('span', { class: 'muted' }, `${plural(rows.length, 'entry', 'entries')}, in byte order`), more && h('button', { class: 'btn', onclick: () => read(prefix, more) }, 'Show more'))];
}

function row(r, prefix, open) {
  const base = parentOf(prefix), name = showKey(r.key !== base && foldersOf(r.key).includes(base) ? nameIn(base, r.key) : r.key);
  const to = r.folder ? link('keys', { prefix: r.key }) : link('keys', { prefix, key: r.key, plain: route.params.get('plain') });
  return h('tr', { key: `${r.folder ? 'd' : 'k'}${r.key}`, class: r.key === open ? 'sel' : null }, h('td', { class: 'mono' }, h('a', { href: to, title: showKey(r.key), 'aria-current': r.key === open ? 'true' : null }, r.folder ? h('b', {}, name) : name)),
    r.folder ? [h('td'), h('td'), h('td')] : [h('td', { class: 'num' }, r.size != null ? bytes(r.size) : '–'), h('td', { class: 'num' }, String(r.version)),
      h('td', { class: `num ${r.expires ? '' : 'muted'}` }, r.expires ? `in ${span((r.expires - Date.now()) / 1000)}` : 'never')]);
}
