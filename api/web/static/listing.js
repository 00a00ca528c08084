// The list of keys that is shown: what the node has answered about one prefix.
//
// A node folds keys at one delimiter, and the list has two. So the page folds at the other one itself. If an answer ends inside such a
// folder, the next request skips the rest of it. That request has the folder's delimiter, because its neighbours probably have the same.
import { escapeKey, keyBytes, keyOf } from './bytes.js';
import { getJSON } from './client.js';
import { delimiterOf, folderBelow, pastFolder } from './folders.js';
import { mayRead } from './rights.js';
import { redraw, route } from './route.js';

const ROWS = 100; // that one call of read adds at least

// listing is what the list shows: the rows of one prefix, and in more the parameters of the request for further ones. reads
// counts the calls of read; all but the last one stop.
export const listing = { prefix: null, reads: 0, rows: [], more: null, error: null, next: '' };

// reload reads the list again.
export function reload() { read(route.params.get('prefix') || ''); }

// read reads the first rows of a prefix, or with listing.more adds further ones.
export async function read(prefix, more = null) {
  const call = ++listing.reads;
  Object.assign(listing, { prefix, more: null, error: null, next: '' });
  if (!mayRead(prefix)) return;
  let rows = more ? listing.rows : [], from = more || { delimiter: '/' };
  try {
    for (const enough = rows.length + ROWS; from && rows.length < enough;) {
      const page = await list({ prefix, limit: ROWS, ...from });
      if (call !== listing.reads) return;
      const entries = entriesOf(page);
      rows = [...rows, ...folded(prefix, entries)];
      from = page.next_cursor ? following(prefix, from, entries.at(-1), page.next_cursor) : null;
      if (rows.length || !from) Object.assign(listing, { rows, more: from }); // a page may be empty
      redraw();
    }
    if (!rows.length && prefix) await findNext(prefix);
  } catch (err) {
    if (call !== listing.reads) return;
    Object.assign(listing, { error: err, rows });
  }
  redraw();
}

// list requests a page, by default without values. Keys in a query are bytes, which URLSearchParams cannot encode.
export function list({ prefix = '', start = '', end = '', ...others }) {
  const query = new URLSearchParams(Object.entries({ keys_only: true, ...others }).filter(([, value]) => value));
  return getJSON(`/v1/kv?${query}${Object.entries({ prefix, start, end }).map(([name, key]) => key && `&${name}=${escapeKey(key)}`).join('')}`);
}

const fold = prefix => ({ key: prefix, folder: true });

// entriesOf returns the folders and the keys of a page, in byte order.
function entriesOf(page) {
  const folders = [...(page.prefixes || []).map(key => fold(keyOf({ key }))), ...(page.prefixes_b64 || []).map(key => fold(keyOf({ key_b64: key })))];
  const items = page.items.map(item => ({ key: keyOf(item), version: item.version, size: item.size, expires: item.ttl_ms ? Date.now() + item.ttl_ms : 0 }));
  const order = entry => String.fromCharCode(...keyBytes(entry.key));
  return [...folders, ...items].sort((a, b) => order(a) < order(b) ? -1 : 1);
}

// folded replaces the entries that lie in a folder by one row for it.
function folded(prefix, entries) {
  const rows = entries.map(entry => {
    const folder = folderBelow(prefix, entry.key);
    return folder ? fold(folder) : entry;
  });
  return rows.filter((row, i) => row.key !== rows[i - 1]?.key);
}

// following returns the parameters of the request after one whose answer has ended with the entry last, and with a cursor.
function following(prefix, from, last, cursor) {
  const folder = last && folderBelow(prefix, last.key);
  return folder ? { delimiter: delimiterOf(folder), start: pastFolder(folder) } : { ...from, cursor };
}

// findNext looks for the first key after a prefix without keys.
async function findNext(prefix) {
  const page = await list({ start: prefix, limit: 1 }).catch(() => null);
  if (listing.prefix === prefix && page?.items.length) listing.next = keyOf(page.items[0]);
}
