// The query that is shown, and the reading of its pages. Its values and its cursor never reach an address.
import { keyOf } from './bytes.js';
import { send } from './client.js';
import { redraw } from './route.js';

export const MAX_MISFITS = 1000; // the nodes stop counting there

// result has what was asked, and what the node has answered. Each query gets a new object, so a late answer changes nothing that is shown.
export let result = {};

// begin replaces the result, and stops the work for the last one. repeat runs the query again.
export function begin(asked, repeat) {
  result.stop?.abort();
  result = { asked, repeat, stop: new AbortController() };
  return result;
}

export const again = () => result.repeat?.();

// attempt runs work, unless earlier work is in progress. It notes that in state.busy, and a failure in state.error.
export async function attempt(state, work) {
  if (state.busy) return;
  Object.assign(state, { busy: true, error: null });
  redraw();
  try {
    await work();
  } catch (error) {
    state.error = error;
  }
  state.busy = false;
  redraw();
}

// Pages reads a query. cursor is empty before the first page and after the last one. misfits has those of all pages so far.
export class Pages {
  cursor = '';
  misfits = null;
  #seen = new Set(); // a record whose fields change may be on several pages

  constructor(asked, limit, signal) {
    Object.assign(this, { asked, limit, signal });
  }

  // next returns the items of the next page that has any new ones, or none at the end. It may be called again after an error.
  async next() {
    let items;
    do {
      items = (await this.#read()).filter(item => !this.#seen.has(keyOf(item)));
    } while (this.cursor && !items.length);
    for (const item of items) this.#seen.add(keyOf(item));
    return items;
  }

  async #read() {
    const { name, selection, where } = this.asked;
    const members = [...this.cursor ? [`"cursor":"${this.cursor}"`] : selection, ...where, `"limit":${this.limit}`];
    const page = await (await send('POST', `/v1/indexes/${name}/query`, { body: `{${members}}`, reads: true })).json();
    this.signal.throwIfAborted();
    this.cursor = page.next_cursor;
    if (page.misfits) {
      const count = Math.min((this.misfits?.count ?? 0) + page.misfits.count, MAX_MISFITS);
      this.misfits = { ...this.misfits ?? page.misfits, count };
    }
    return page.items;
  }
}
