// The query that is shown: what the node has answered. Its values and its cursor never reach an address.
import { send } from './client.js';
import { redraw } from './route.js';

// result has one query and its rows. call is the request in progress.
export const result = {};

// run begins a query. members are those of the request, as JSON text: a JavaScript number would lose digits. toRow converts an item.
export function run(name, members, toRow) {
  Object.assign(result, { name, members, toRow, rows: [], cursor: '' });
  more();
}

export const again = () => run(result.name, result.members, result.toRow);

// more adds the next page that has any items.
export async function more() {
  const call = result.call = {};
  result.error = null;
  redraw();
  try {
    const members = result.cursor ? `"cursor":"${result.cursor}"` : result.members;
    const body = `{${members},"limit":50}`;
    const page = await (await send('POST', `/v1/indexes/${result.name}/query`, { body, reads: true })).json();
    if (call !== result.call) return;
    result.rows = [...result.rows, ...page.items.map(result.toRow)];
    result.cursor = page.next_cursor;
    if (result.cursor && !page.items.length) return more();
  } catch (error) {
    if (call !== result.call) return;
    result.error = error;
  }
  result.call = null;
  redraw();
}
