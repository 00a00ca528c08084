// The totals of a query: a table with a bar for each group. All values stay JSON text, so that numbers keep their digits.
import { Problem, send } from './client.js';
import { bind, isNumeric } from './conditions.js';
import { jsonCell, line, save, textCell } from './csv.js';
import { h, memo } from './dom.js';
import { heading, shown } from './entries.js';
import { membersOf, partsOf } from './json.js';
import { attempt, begin, result } from './query.js';
import { cell, explain, foot, misfitNote, note } from './results.js';
import { redraw } from './route.js';
import { num, plural } from './text.js';

const TIMEOUT = 62_000; // ms; a node itself gives up after a minute
const ROWS = 200; // groups that are drawn at first, and added by "Show more"
const TITLES = { count: 'Values in', sum: 'Sum of', min: 'Minimum of', max: 'Maximum of' };

const elements = json => partsOf(json).map(([, element]) => element);

// computeTotals asks for totals. Unless onMisfits is "report", they fail if a misfit might match.
export function computeTotals(asked, onMisfits = 'fail') {
  const own = begin(asked, () => computeTotals(asked, onMisfits));
  const members = Object.entries({ index: asked.name, group_by: asked.groupBy, of: asked.of, on_misfits: onMisfits });
  const body = `{${[...members.map(([name, value]) => `"${name}":${JSON.stringify(value)}`), ...asked.selection, ...asked.where]}}`;
  attempt(own, async () => {
    const response = await send('POST', '/v1/totals', { body, reads: true, timeout: TIMEOUT, signal: own.stop.signal });
    const answer = membersOf(await response.text().catch(() => ''));
    if (!answer) throw new Problem(0);
    const columns = columnsOf(asked), rows = elements(answer.get('groups')).map(group => rowOf(group, columns));
    const measure = columns.findIndex(c => c.member === (asked.of.some(isNumeric) ? 'sum' : 'count'));
    Object.assign(own, { columns, rows, measure, visible: ROWS, misfits: JSON.parse(answer.get('misfits') ?? 'null') });
  });
}

// columnsOf describes the table. A column has the value by of a group, or a member of the group itself or of its element of.
// name is its header in CSV, as "ringkv totals" prints it.
function columnsOf({ groupBy, of }) {
  const totalsOf = (f, i) => Object.keys(TITLES).filter(member => member !== 'sum' || isNumeric(f)).map(member => ({
    of: i, member, field: f.field, name: `${member}(${f.field})`, title: `${TITLES[member]} ${shown(f.field)}`,
    right: member === 'count' || isNumeric(f),
  }));
  return [...groupBy.map(({ field }, i) => ({ by: i, field, name: field, title: shown(field) })),
    { member: 'count', name: 'count', title: 'Records', right: true }, ...of.flatMap(totalsOf)];
}

function rowOf(json, columns) {
  const group = membersOf(json), by = elements(group.get('by')), of = elements(group.get('of')).map(membersOf);
  return columns.map(c => c.member ? (of[c.of] ?? group).get(c.member) : by[c.by]);
}

// barsOf returns the rows with their bars, in percent of the room. It scales the numbers to integers: a sum may exceed every float.
const barsOf = memo((rows, measure, largestFirst) => {
  const parts = rows.map(row => (row[measure] === 'null' ? '0' : row[measure]).split('.'));
  const scale = Math.max(0, ...parts.map(([, fraction = '']) => fraction.length));
  const sizes = parts.map(([whole, fraction = '']) => BigInt(whole + fraction.padEnd(scale, '0')));
  const low = sizes.reduce((a, b) => a < b ? a : b, 0n), high = sizes.reduce((a, b) => a > b ? a : b, 0n);
  const percent = size => `${Number(size * 10_000n / (high - low || 1n)) / 100}%`, zero = low < 0n && percent(-low);
  const bars = sizes.map((size, i) => ({
    row: rows[i], size, zero, left: percent(size < 0n ? size - low : -low), width: percent(size < 0n ? -size : size),
  }));
  return largestFirst ? bars.sort((a, b) => (a.size < b.size) - (a.size > b.size)) : bars;
});

const bar = ({ size, zero, left, width }) => h('td', { class: 'wide' }, h('span', { class: 'amount', 'aria-hidden': 'true' },
  size !== 0n && h('i', { class: size < 0n ? 'below' : 'above', style: { left, width } }),
  zero && h('i', { class: 'zero', style: { left: zero } })));

// table has the bars beside the names of the groups, where further columns cannot push them out of sight.
const table = memo((columns, bars, measure, visible) => {
  const at = columns.findIndex(c => c.member), withBar = (cells, more) => at ? cells.toSpliced(at, 0, more) : cells;
  const head = withBar(columns.map(c => heading(c.title, c.right)), h('th', { scope: 'col', class: 'wide' }, columns[measure].title));
  const row = b => h('tr', {}, withBar(b.row.map((json, i) => cell(json, columns[i])), bar(b)));
  return h('div', { key: 'table', class: 'sideways', tabindex: 0 },
    h('table', { class: 'entries sums mono' }, h('thead', {}, h('tr', {}, head)), h('tbody', {}, bars.slice(0, visible).map(row))));
});

// emptyFields returns the fields in which no record has a value. They are probably misspelled.
const emptyFields = memo((columns, rows) => {
  const isAll = (i, json) => rows.every(row => row[i] === json);
  if (isAll(columns.findIndex(c => c.member), '0')) return [];
  return columns.filter((c, i) => (!c.member || c.member === 'min') && isAll(i, 'null')).map(c => c.field);
});

// linesOf returns the CSV. If a row could begin with a negative number and continue with text, the count goes first: see jsonCell.
function linesOf({ groupBy, of }, columns, rows) {
  const countFirst = groupBy.length > 0 && isNumeric(groupBy[0]) && [...groupBy, ...of].some(f => f.type === 'text');
  const ordered = cells => countFirst ? [cells[groupBy.length], ...cells.toSpliced(groupBy.length, 1)] : cells;
  return [line(ordered(columns).map(c => textCell(c.name))), ...rows.map(row => line(ordered(row).map((json, i) => jsonCell(json, !i))))];
}

function tools({ asked, columns }, bars) {
  const download = () => save(`${asked.name}-totals.csv`, linesOf(asked, columns, bars.map(b => b.row)));
  const measures = columns.map((c, i) => ['count', 'sum'].includes(c.member) && h('option', { value: String(i) }, c.title));
  return h('div', { key: 'tools', class: 'row' }, h('button', { class: 'btn', onclick: download }, 'Download CSV'),
    asked.groupBy.length > 0 && [h('span', { class: 'grow' }),
      h('label', {}, 'Bars show',
        h('span', { class: 'field' }, h('select', { 'aria-label': 'Bars show', ...bind(result, 'measure') }, measures))),
      h('label', {}, h('input', { type: 'checkbox', ...bind(result, 'largestFirst', 'checked') }), 'Largest first')]);
}

function groups() {
  const { asked, columns, rows, measure, largestFirst, visible, misfits } = result, bars = barsOf(rows, measure, largestFirst);
  const more = () => {
    result.visible += ROWS;
    redraw();
  };
  const none = misfits ? 'No other record matches.' : 'No record matches.';
  const count = rows.length > visible ? `${num(visible)} of ${num(rows.length)} groups. The CSV has all.` : plural(rows.length, 'group');
  return [misfits && misfitNote(misfits, 'These totals lack misfits.'),
    emptyFields(columns, rows).map(field => note(`No matching record has a value in ${shown(field)}. Check its spelling and letter case.`)),
    rows.length > 0 && [tools(result, bars), table(columns, bars, measure, visible)],
    foot(!rows.length ? none : asked.groupBy.length ? count : 'The totals of all matching records', false, rows.length > visible && more)];
}

function refusal({ asked, error }) {
  if (error.body?.code !== 'misfits') return foot(explain(error), true);
  const onclick = event => {
    event.currentTarget.closest('section').focus(); // the button goes away
    computeTotals(asked, 'report');
  };
  return misfitNote(error.body.misfits, 'The totals could be wrong, so they are not shown.',
    h('button', { class: 'btn', onclick }, 'Show the totals without misfits'));
}

export function drawTotals() {
  const waiting = result.busy ? 'Computing …' : 'Totals count the matching records. Group them by a field to get a bar for each value.';
  return h('section', { class: 'result', 'aria-label': 'Totals', tabindex: -1 },
    result.error ? refusal(result) : result.rows ? groups() : foot(waiting));
}
