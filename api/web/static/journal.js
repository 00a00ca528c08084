// The page of a journal that is shown: what the node has answered about its entries.
//
// An entry is KEY/ and 19 digits, where KEY has a tag. The first digit must be 0 here, which tells entries from times in nanoseconds. The
// counter is not read, so entries are shown even if it is absent or behind them.
import { valueBytes } from './bytes.js';
import { list, listing } from './listing.js';
import { redraw } from './route.js';

const ROWS = 25; // of a page; fewer if large values fill the node's answer

// entryOf returns the folder and the number of an entry's key, null for any other key.
export function entryOf(key) {
  const [, folder, digits] = /^([^{]*\{[^}]+\}.*\/)(0\d{18})$/s.exec(key) || [];
  return folder && BigInt(digits) ? { folder, number: BigInt(digits) } : null;
}

// numberIn returns the number of an entry in a folder, undefined for any other key.
export function numberIn(folder, key) {
  const entry = entryOf(key);
  return entry?.folder === folder ? entry.number : undefined;
}

const entryKey = (folder, number) => folder + String(number).padStart(19, '0');

// isCounter reports whether an item is a number with entries below its key. If they cannot be listed, it is an ordinary number.
export async function isCounter({ key, text }) {
  if (!/^\d{1,18}$/.test(text) || !entryOf(entryKey(`${key}/`, 1))) return false;
  const answer = await list({ prefix: `${key}/0`, limit: ROWS }).catch(() => null);
  return !!answer?.items.some(item => numberIn(`${key}/`, item.key));
}

// page has entries of one folder, newest first; null until they are read. newer says that more may follow them.
export const page = { folder: '', entries: null, newer: false, error: null };

let wanted = '';

// turnTo reads the entries from a number on, or else up to a number, or else the newest. It reads again only when the list of keys does.
export async function turnTo(folder, from, upto) {
  const want = JSON.stringify([folder, from, upto, listing.reads]);
  if (want === wanted) return;
  wanted = want;
  Object.assign(page, { folder, error: null }, folder !== page.folder && { entries: null });
  const range = from ? { start: entryKey(folder, from) } : { reverse: true, end: upto && `${entryKey(folder, upto)}\0` };
  try {
    const { entries, more } = await readEntries(folder, range);
    if (want === wanted) Object.assign(page, from ? { entries: entries.reverse(), newer: more } : { entries, newer: !!upto });
  } catch (error) {
    if (want === wanted) Object.assign(page, { error, entries: null });
  }
  redraw();
}

// readEntries returns the first entries of a range. It ends with the first answer that has any, which bounds the bytes of a page.
async function readEntries(folder, range) {
  for (let cursor = ''; ;) {
    const answer = await list({ prefix: `${folder}0`, keys_only: false, limit: ROWS + 1, ...range, cursor });
    const entries = answer.items.filter(item => numberIn(folder, item.key))
      .map(item => ({ key: item.key, number: numberIn(folder, item.key), value: valueBytes(item) }));
    cursor = answer.next_cursor;
    if (entries.length || !cursor) return { entries: entries.slice(0, ROWS), more: entries.length > ROWS || !!cursor };
  }
}
