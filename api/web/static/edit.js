// Changes of keys. Each is sent on the condition that the key is still at the version that was shown.
import { keyPath, showKey } from './bytes.js';
import { send } from './client.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { load, readItem } from './item.js';
import { indent } from './json.js';
import { reload } from './listing.js';
import { confirm } from './members.js';
import { redraw, go, route } from './route.js';

const headers = version => version ? { 'If-Match': `"${version}"` } : { 'If-None-Match': '*' }; // version "": the key must not exist

function shown(key) {
  load(key);
  reload();
}

// store writes a value, and keeps the key's type and expiry.
const store = (item, text, version) => send('PUT', `${keyPath(item.key)}${version ? '?keepttl=true' : ''}`, {
  headers: { ...headers(version), ...(item.type && item.type !== 'none' && { 'Content-Type': item.type }) }, body: new Blob([text]),
});

export const deleteKey = item => confirm({
  title: `Delete ${showKey(item.key)}?`, text: `This can’t be undone. The key is deleted only if it is still at version ${item.version}, the one shown.`, yes: 'Delete', danger: true,
  act: () => send('DELETE', keyPath(item.key), { headers: headers(item.version) }),
  done: () => { go('keys', { prefix: route.params.get('prefix') }); reload(); },
});

// changeValue opens the editor. text is what was typed before.
export const changeValue = (item, text = item.text) => editor({ title: `Change ${showKey(item.key)}`, text, save: now => storeOver(item, now) });

// storeOver writes a text over the version that its writer saw. It returns true when that is done.
async function storeOver(item, text) {
  try {
    await store(item, text, item.version);
  } catch (err) {
    if (err.status !== 412) throw err;
    return conflict(item, text);
  }
  shown(item.key);
  return true;
}

export function newKey(prefix) {
  let key = prefix;
  editor({
    title: 'New key', text: '',
    above: h('div', { class: 'field mono' }, h('input', { 'aria-label': 'Key', value: prefix, autocomplete: 'off', spellcheck: 'false', oninput: event => { key = event.target.value; } })),
    save: async text => {
      if (!key || key === prefix) throw new Error('Enter the whole key.');
      if (!keyPath(key)) throw new Error('A browser can’t write this key. Use “ringkv put”.');
      await store({ key, type: indent(text) ? 'application/json' : 'text/plain; charset=utf-8' }, text, '').catch(err => {
        throw err.status === 412 ? new Error('This key exists. Open it to change it.') : err;
      });
      go('keys', { prefix: route.params.get('prefix'), key });
      shown(key);
      return true;
    },
  });
}

// editor shows a dialog with a text. It stays open until save returns true, opens another dialog, or somebody cancels.
function editor({ title, text, above, beside, save }) {
  let now = text, error = '', busy = false;
  const area = h('textarea', { class: 'mono', 'aria-label': 'Value', rows: 14, spellcheck: 'false', value: text, oninput: event => { now = event.target.value; } });
  const run = async close => {
    [busy, error] = [true, ''];
    redraw();
    try {
      if (await save(now)) close();
    } catch (err) {
      [busy, error] = [false, err.message];
      redraw();
    }
  };
  openDialog(close => ({
    title, wide: true, body: [above, beside ? h('div', { class: 'two' }, beside, h('div', {}, h('h3', {}, 'Your text'), area)) : area, error && h('p', { class: 'hot', role: 'alert' }, error)],
    buttons: [h('button', { class: 'btn', 'data-cancel': true, onclick: close }, 'Cancel'), h('button', { class: 'btn main', disabled: busy, onclick: () => run(close) }, 'Save')],
  }));
}

// conflict says that somebody else has changed the key. What was typed is kept.
async function conflict(item, text) {
  const current = await readItem(item.key).catch(err => {
    if (err.status === 404) return null;
    throw err;
  });
  const name = showKey(item.key), state = current ? `It is at version ${current.version} now; you edited ${item.version}.` : `It was deleted; you edited version ${item.version}.`;
  const overwrite = () => confirm({
    title: `Overwrite ${name}?`, text: current ? `The other change, version ${current.version}, is lost.` : 'The key is created again.', yes: 'Overwrite', danger: true,
    act: () => store(item, text, current?.version || ''), done: () => shown(item.key),
  });
  openDialog(() => ({
    title: `Not saved: ${name} has changed.`, body: h('p', {}, `${state} Your text is kept.`),
    buttons: [h('button', { class: 'btn', 'data-cancel': true, onclick: () => changeValue(item, text) }, 'Back to my text'), h('button', { class: 'btn', onclick: overwrite }, 'Overwrite…'),
      current?.text != null && h('button', { class: 'btn main', onclick: () => compare(current, text) }, 'Compare')],
  }));
}

// compare shows both texts. Saving there replaces the version that it shows.
const compare = (current, text) => editor({
  title: `Two versions of ${showKey(current.key)}`, text, save: now => storeOver(current, now),
  beside: h('div', {}, h('h3', {}, `Stored, version ${current.version}`), h('pre', { class: 'code', tabindex: 0 }, current.text)),
});
