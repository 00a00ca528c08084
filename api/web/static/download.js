// The download of all records of a query. The file is saved only when it is complete: a part of it would pass for the whole.
import { keyOf, showKey, textOf, toBytes, valueBytes } from './bytes.js';
import { jsonCell, line, save, textCell } from './csv.js';
import { h } from './dom.js';
import { fieldsOf } from './json.js';
import { Pages, attempt } from './query.js';
import { explain, misfitNote } from './results.js';
import { redraw } from './route.js';
import { bytes, num, plural } from './text.js';

const MAX_RECORDS = 100_000, MAX_BYTES = 100e6; // the browser keeps the file in memory
const LIMITS = `${num(MAX_RECORDS)} records and ${bytes(MAX_BYTES)}`;

function start(result) {
  const cancel = new AbortController(), pages = new Pages(result.asked, 1000, AbortSignal.any([cancel.signal, result.stop.signal]));
  const download = result.download = { cancel, pages, count: 0 };
  attempt(download, async () => save(`${result.asked.name}.csv`, await readLines(download)));
}

function cancel(result) {
  result.download.cancel.abort();
  result.download = null;
  redraw();
}

async function readLines(download) {
  const { pages } = download, pointers = pages.asked.columns.map(c => c.field), lines = [line(['key', ...pointers].map(textCell))];
  let size = 0;
  do {
    for (const item of await pages.next()) {
      lines.push(lineOf(item, pointers));
      size += toBytes(lines.at(-1)).length;
      if (++download.count > MAX_RECORDS || size > MAX_BYTES) {
        throw new Error(`A download has at most ${LIMITS}. Narrow the query, or use “ringkv query” with --column.`);
      }
    }
    redraw();
  } while (pages.cursor);
  return lines;
}

function lineOf(item, pointers) {
  const fields = fieldsOf(textOf(valueBytes(item)) ?? '', pointers);
  if (fields) return line([textCell(item.key ?? `"${showKey(keyOf(item))}"`), ...fields.map(json => jsonCell(json))]);
  throw new Error(`The value of ${showKey(keyOf(item))} is no JSON, or repeats the name of a column. Correct it, or filter it out.`);
}

function status({ asked, download }) {
  if (!download) return `The file has all pages of this result, up to ${LIMITS}.`;
  if (download.error) return `Nothing was saved. ${explain(download.error)}`;
  const records = plural(download.count, 'record');
  return download.busy ? `Reading … ${records}` : `${asked.name}.csv has ${records}.`;
}

export function drawDownload(result) {
  const { busy, error, pages } = result.download ?? {};
  return [h('div', { key: 'download', class: 'row' },
    h('button', { class: 'btn', onclick: () => busy ? cancel(result) : start(result) }, busy ? 'Cancel the download' : 'Download CSV'),
    h('p', { class: error ? 'hot' : 'muted', role: 'status' }, status(result))),
  !busy && !error && pages?.misfits && misfitNote(pages.misfits, 'The file lacks misfits.')];
}
