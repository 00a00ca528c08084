// The records of a query, as a table that grows by pages.
import { keyOf, textOf, valueBytes } from './bytes.js';
import { h } from './dom.js';
import { drawDownload } from './download.js';
import { heading, shown, whole } from './entries.js';
import { fieldsOf, membersOf, pointerTo } from './json.js';
import { Pages, attempt, begin, result } from './query.js';
import { cell, explain, foot, misfitNote, recordLink } from './results.js';
import { walk } from './shortcuts.js';
import { bytes, plural } from './text.js';

const MAX_SUGGESTIONS = 100;

// readRecords begins a query. It adds the members of its records to suggestions, the map of newForm.
export function readRecords(asked, suggestions) {
  const own = begin(asked, () => readRecords(asked, suggestions));
  own.rows = [];
  own.pages = new Pages(asked, 50, own.stop.signal);
  own.more = () => attempt(own, async () => {
    for (const item of await own.pages.next()) {
      const value = valueBytes(item), text = textOf(value);
      own.rows.push({ key: keyOf(item), cells: cellsOf(value, text, asked) }); // only the cells, because the value may be large
      suggest(suggestions, text);
    }
  });
  own.more();
}

function cellsOf(value, text, { columns, misfits }) {
  const fields = fieldsOf(text ?? '', columns.map(c => c.field));
  const quoted = ({ type }) => misfits || type === 'number' || type === 'boolean'; // there, quotes show why a string does not fit
  return [fields ? fields.map((json, i) => cell(json, { quoted: quoted(columns[i]) })) : whole(value, text, columns.length),
    h('td', { class: 'num muted' }, bytes(value.length))];
}

function suggest(suggestions, text) {
  for (const [name, json] of membersOf(text) ?? []) {
    const type = /^[-\d]/.test(json) ? 'number' : /^[tf]/.test(json) && 'boolean';
    if (suggestions.size < MAX_SUGGESTIONS && !suggestions.has(pointerTo(name))) suggestions.set(pointerTo(name), type);
  }
}

// drawRecords marks the row of the chosen key.
export function drawRecords(chosen) {
  const { asked, rows, pages, busy, error, more } = result;
  if (!asked) return h('section', { class: 'result' });
  const row = ({ key, cells }) => h('tr', { class: key === chosen && 'sel' }, h('th', { scope: 'row' }, recordLink(key)), cells);
  const none = pages.misfits ? 'No other record matches.' : 'No record matches.';
  const count = rows.length ? `${plural(rows.length, 'record')}${pages.cursor ? ' so far' : ''}` : none;
  return h('section', { class: 'result', 'aria-label': 'Records' },
    pages.misfits && misfitNote(pages.misfits, 'This result lacks misfits.'),
    rows.length > 0 && [drawDownload(result), h('div', { key: 'table', class: 'sideways', tabindex: 0 },
      h('table', { class: 'entries mono', onkeydown: walk },
        h('thead', {}, h('tr', {}, heading('Key'), asked.columns.map(c => heading(shown(c.field))), heading('Size', true))),
        h('tbody', {}, rows.map(row))))],
    foot(busy ? 'Reading …' : error ? explain(error) : count, error, pages.cursor && more));
}
