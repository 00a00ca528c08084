// Changes of keys. Each is sent on the condition that the key is still at the version that was shown.
import { keyPath, showKey } from './bytes.js';
import { send } from './client.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { load, readItem, readOnly } from './item.js';
import { indent } from './json.js';
import { mixesEnds, withEndsOf } from './lineends.js';
import { reload } from './listing.js';
import { confirm } from './members.js';
import { again } from './query.js';
import { change, redraw, go, route } from './route.js';

const headers = version => version ? { 'If-Match': `"${version}"` } : { 'If-None-Match': '*' }; // version "": the key must not exist

const relist = () => route.view === 'indexes' ? again() : reload();

function shown(key) {
  load(key);
  relist();
}

// A draft is what an editor holds: the text, and when the key expires. That is "keep", "never", or a unit of SECONDS with an amount.
const SECONDS = { seconds: 1, minutes: 60, hours: 3600, days: 86400 };
const ttlMs = draft => Math.ceil(draft.amount * SECONDS[draft.expires] * 1000);
const expiryQuery = draft => draft.expires === 'keep' ? '?keepttl=true' : draft.expires === 'never' ? '' : `?ttl=${ttlMs(draft)}ms`;

// store writes a draft, and keeps the key's type.
const store = (item, draft, version) => send('PUT', keyPath(item.key) + expiryQuery(draft), {
  headers: { ...headers(version), ...(item.type && item.type !== 'none' && { 'Content-Type': item.type }) }, body: new Blob([draft.text]),
});

export const deleteKey = item => confirm({
  title: `Delete ${showKey(item.key)}?`, text: `This can’t be undone. The key is deleted only if it is still at version ${item.version}, the one shown.`, yes: 'Delete', danger: true,
  act: () => send('DELETE', keyPath(item.key), { headers: headers(item.version) }),
  done: () => { change({ key: '' }); relist(); },
});

// changeValue opens the editor. draft is what was typed before.
export const changeValue = (item, draft = { text: item.text, expires: 'keep' }) => editor({ title: `Change ${showKey(item.key)}`, draft, save: now => storeOver(item, now) });

// storeOver writes a draft over the version that its writer saw. It returns true when that is done.
async function storeOver(item, draft) {
  try {
    await store(item, draft, item.version);
  } catch (err) {
    if (err.status !== 412) throw err;
    return conflict(item, draft);
  }
  shown(item.key);
  return true;
}

export function newKey(prefix) {
  let key = prefix;
  editor({
    title: 'New key', draft: { text: '', expires: 'never' },
    above: h('label', { class: 'field mono' }, h('span', { class: 'muted' }, 'Key'), h('input', { 'data-focus': true, value: prefix, autocomplete: 'off', spellcheck: 'false', oninput: event => { key = event.target.value; } })),
    save: async draft => {
      if (!key || key === prefix) throw new Error('Enter the whole key.');
      if (!keyPath(key)) throw new Error('A browser can’t write this key. Use “ringkv put”.');
      await store({ key, type: indent(draft.text) ? 'application/json' : 'text/plain; charset=utf-8' }, draft, '').catch(err => {
        throw err.status === 412 ? new Error('This key exists. Open it to change it.') : err;
      });
      go('keys', { prefix: route.params.get('prefix'), key });
      shown(key);
      return true;
    },
  });
}

// editor shows a dialog with a draft. It stays open until save returns true, opens another dialog, or somebody cancels.
function editor({ title, draft, above, beside, save }) {
  let error = '', busy = false;
  const now = { amount: '', ...draft };
  const area = h('label', { class: 'stacked' }, h('b', {}, beside ? 'Your text' : 'Value'),
    h('textarea', { class: 'mono', 'data-focus': !above, rows: 14, spellcheck: 'false', value: draft.text, oninput: event => { now.text = event.target.value; } }));
  const note = mixesEnds(draft.text) && h('p', { class: 'muted small' }, 'This value mixes kinds of line ends. If you add or remove lines, others may get another kind.');
  const run = async close => {
    [busy, error] = [true, ''];
    redraw();
    try {
      if (now.expires in SECONDS && !(ttlMs(now) > 0)) throw new Error(`Enter after how many ${now.expires} the key expires.`);
      if (await save({ ...now, text: withEndsOf(draft.text, now.text) })) close();
    } catch (err) {
      [busy, error] = [false, err.message];
      redraw();
    }
  };
  openDialog(close => ({
    title, wide: true, body: [above, beside ? h('div', { class: 'two' }, beside, area) : area, note, expiry(now, !above), error && h('p', { class: 'hot', role: 'alert' }, error)],
    buttons: [h('button', { class: 'btn', 'data-cancel': true, onclick: close }, 'Cancel'), h('button', { class: 'btn main', disabled: busy, onclick: () => run(close) }, 'Save')],
  }));
}

// expiry has the fields that set when a draft expires. exists says that the key has an expiry to keep.
const expiry = (draft, exists) => h('div', { class: 'expiry' },
  h('label', { class: 'field' }, h('span', { class: 'muted' }, 'Expires'), h('select', { value: draft.expires, onchange: event => { draft.expires = event.target.value; redraw(); } },
    exists && h('option', { value: 'keep' }, 'as before'), h('option', { value: 'never' }, 'never'), Object.keys(SECONDS).map(unit => h('option', { value: unit }, `after some ${unit}`)))),
  draft.expires in SECONDS && h('label', { class: 'field' }, h('input', { type: 'number', min: 0, step: 'any', mounted: field => { field.value = draft.amount; }, oninput: event => { draft.amount = event.target.value; } }), h('span', { class: 'muted' }, draft.expires)));

// conflict says that somebody else has changed the key. What was typed is kept.
async function conflict(item, draft) {
  const current = await readItem(item.key).catch(err => {
    if (err.status === 404) return null;
    throw err;
  });
  const name = showKey(item.key), state = current ? `It is at version ${current.version} now; you edited ${item.version}.` : `It was deleted; you edited version ${item.version}.`;
  const overwrite = () => confirm({
    title: `Overwrite ${name}?`, text: current ? `The other change, version ${current.version}, is lost.` : 'The key is created again.', yes: 'Overwrite', danger: true,
    act: () => store(item, draft, current?.version || ''), done: () => shown(item.key),
  });
  openDialog(() => ({
    title: `Not saved: ${name} has changed.`, body: h('p', {}, `${state} Your text is kept.`),
    buttons: [h('button', { class: 'btn', 'data-cancel': true, onclick: () => changeValue(item, draft) }, 'Back to my text'), h('button', { class: 'btn', onclick: overwrite }, 'Overwrite…'),
      current && !readOnly(current) && h('button', { class: 'btn main', onclick: () => compare(current, draft) }, 'Compare')],
  }));
}

// compare shows both texts. Saving there replaces the version that it shows.
const compare = (current, draft) => editor({
  title: `Two versions of ${showKey(current.key)}`, draft, save: now => storeOver(current, now),
  beside: h('div', {}, h('h3', {}, `Stored, version ${current.version}`), h('pre', { class: 'code', tabindex: 0 }, current.text)),
});
