// The key that is shown: what the node has answered about it.
import { keyPath, textOf } from './bytes.js';
import { send } from './client.js';
import { collectionOf } from './collection.js';
import { isCounter } from './journal.js';
import { indent } from './json.js';
import { redraw } from './route.js';

export const MOST = 64 << 10; // bytes that are shown

const COUNTER = 'application/vnd.ringkv.journal;id=', OF_GROUP = /^application\/vnd\.ringkv\.(position|group)$/;

// open is the key that is shown, with what the node answered.
export const open = { key: '', error: null, item: null, mode: '' };

// load reads a key again.
export async function load(key) {
  const path = keyPath(key), fresh = open.key !== key;
  Object.assign(open, { key, error: null }, fresh && { item: null, mode: '' });
  if (!path) {
    open.error = { message: 'A browser can’t ask for this key. Use “ringkv get”.' };
    return redraw();
  }
  try {
    const item = await readItem(key);
    item.counter = item.type.startsWith(COUNTER) || await isCounter(item);
    if (open.key === key) open.item = item;
  } catch (err) {
    if (open.key === key) Object.assign(open, { error: err, item: null });
  }
  return redraw();
}

// readItem returns a key's value and facts.
export async function readItem(key) {
  const response = await send('GET', keyPath(key)), ttl = response.headers.get('Ringkv-Ttl-Ms');
  const value = new Uint8Array(await response.arrayBuffer()), text = textOf(value), type = response.headers.get('Content-Type') || 'none';
  const [version] = /\d+/.exec(response.headers.get('ETag')); // a proxy that compresses turns "7" into W/"7" or "7-gzip", which never match
  return {
    key, value, text, lines: text != null && text.length <= MOST ? indent(text) : null, version, type, collection: collectionOf(type, value),
    expires: ttl ? Date.now() + Number(ttl) : 0, partition: response.headers.get('Ringkv-Partition'),
  };
}

// protection is "" unless nodes refuse edits of the item.
export const protection = item => item.type.startsWith(COUNTER) ? 'Only appends and “ringkv journal” change a counter.'
  : OF_GROUP.test(item.type) ? 'Only workers and “ringkv group” change a group’s key.' : '';

// readOnly returns why the editor must not change an item, "" if it may. Edited as text, a collection would lose its lengths and its order.
export const readOnly = item => item.collection ? 'Change it through the Redis port' : item.text == null ? 'Only text can be changed here' : '';
