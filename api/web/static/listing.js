// The list of keys that is shown: what the node has answered about one prefix.
import { keyOf } from './bytes.js';
import { getJSON } from './client.js';
import { mayRead } from './rights.js';
import { redraw, route } from './route.js';

// listing is what the list shows: the rows of one prefix, and the cursor of the next page.
export const listing = { prefix: null, rows: [], cursor: '', error: null, next: '', folds: true };

// reload reads the list again.
export function reload() { read(route.params.get('prefix') || ''); }

// read reads the first page of a prefix, or adds the page at a cursor.
export async function read(prefix, cursor = '') {
  if (!cursor) Object.assign(listing, { prefix, error: null, next: '' });
  if (!mayRead(prefix)) return;
  const query = new URLSearchParams({ prefix, keys_only: true, limit: 100, ...(listing.folds && { delimiter: '/' }), ...(cursor && { cursor }) });
  try {
    const page = await getJSON(`/v1/kv?${query}`);
    if (listing.prefix !== prefix) return;
    const rows = rowsOf(page);
    listing.rows = cursor ? [...listing.rows, ...rows] : rows;
    listing.cursor = page.next_cursor || '';
    if (!listing.rows.length && listing.cursor) return read(prefix, listing.cursor); // a page may be empty
    if (!listing.rows.length && prefix) await findNext(prefix);
  } catch (err) {
    if (err.status === 400 && listing.folds && /delimiter/.test(err.message)) { // an older build
      listing.folds = false;
      return read(prefix);
    }
    if (listing.prefix === prefix) Object.assign(listing, { error: err, rows: cursor ? listing.rows : [] });
  }
  redraw();
}

const fold = prefix => ({ key: prefix, folder: true });

function rowsOf(page) {
  const folders = [...(page.prefixes || []).map(key => fold(keyOf({ key }))), ...(page.prefixes_b64 || []).map(key => fold(keyOf({ key_b64: key })))];
  return [...folders, ...page.items.map(item => ({ key: keyOf(item), version: item.version, size: item.size, expires: item.ttl_ms ? Date.now() + item.ttl_ms : 0 }))];
}

// findNext looks for the first key after a prefix without keys.
async function findNext(prefix) {
  const page = await getJSON(`/v1/kv?${new URLSearchParams({ start: prefix, limit: 1, keys_only: true })}`).catch(() => null);
  if (listing.prefix === prefix && page?.items.length) listing.next = keyOf(page.items[0]);
}
