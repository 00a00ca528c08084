// Hashes, sets and sorted sets of the Redis port. Each is one value: a sequence of netstrings, such as "3:age,1:7,".
import { showBytes } from './bytes.js';

const KINDS = new Map([
  ['application/vnd.ringkv.hash', { name: 'Hash', element: 'field', columns: ['Field', 'Value'] }],
  ['application/vnd.ringkv.set', { name: 'Set', element: 'member', columns: ['Member'] }],
  ['application/vnd.ringkv.zset', { name: 'Sorted set', element: 'member', columns: ['Member', 'Score'], scored: true }],
]);

// collectionOf returns the kind of a collection with its rows, null for a value of another type. rows is null if the value is malformed.
export function collectionOf(type, value) {
  const kind = KINDS.get(type);
  if (!kind) return null;
  const parts = netstrings(value), width = kind.columns.length;
  if (!parts || parts.length % width) return { ...kind, rows: null };
  const rows = Array.from({ length: parts.length / width }, (_, i) => parts.slice(i * width, (i + 1) * width).map(showBytes));
  return { ...kind, rows: kind.scored ? byScore(rows) : rows };
}

function netstrings(value) {
  const parts = [];
  for (let at = 0; at < value.length;) {
    const [head, length] = /^(\d+):/.exec(String.fromCharCode(...value.subarray(at, at + 12))) || [];
    const begin = at + head?.length, end = begin + Number(length);
    if (value[end] !== ','.charCodeAt(0)) return null;
    parts.push(value.subarray(begin, end));
    at = end + 1;
  }
  return parts;
}

// byScore orders the rows as ZRANGE does. The sort is stable, and the members are stored in order.
function byScore(rows) {
  const score = row => Number(row[1].replace('inf', 'Infinity'));
  return rows.sort((a, b) => score(a) - score(b) || 0);
}
