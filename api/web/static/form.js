// The form of a query: a condition for each field of the index, and lists of filters, further columns and the fields of totals.
import { alternativesOf, bind, controls, equalOf, pointerOf, selectionOf, whereOf } from './conditions.js';
import { h } from './dom.js';
import { shown } from './entries.js';
import { icon } from './marks.js';
import { begin, result } from './query.js';
import { redraw } from './route.js';

const TYPES = ['text', 'number', 'decimal', 'time', 'boolean'];

// LISTS describes the rows that can be added, by their member in a request. usual is their default type, and most the nodes' limit.
const LISTS = {
  where: { title: 'Filter', add: 'Add a filter', usual: 'text', most: 16 },
  columns: { title: 'Column', add: 'Add a column' },
  group_by: { title: 'Group by', add: 'Group by a field', usual: 'text', most: 4 },
  of: { title: 'Total of', add: 'Total a field', usual: 'number', most: 8 },
};

// newForm returns an empty form. suggestions has the fields that are known to exist, with their types where those are certain.
export const newForm = (id, { name, fields }) => ({
  id, name, fields, conditions: structuredClone(fields), where: [], columns: [], group_by: [], of: [],
  added: 0, suggestions: new Map(fields.map(f => [f.field, f.type])),
});

// request returns what a form asks for. selection and where are members as JSON text: a JavaScript number would lose digits.
export function request(form) {
  const { name, fields, misfits } = form, typed = rows => rows.map(row => ({ field: pointerOf(row), type: row.type }));
  if (misfits) return { name, misfits, selection: ['"misfits":true'], where: [], columns: fields };
  const selection = selectionOf(form.conditions), where = whereOf(form.where);
  if (form.totals) return { name, selection, where, groupBy: typed(form.group_by), of: typed(form.of) };
  return { name, selection: [...selection, `"reverse":${!!form.reverse}`], where, columns: [...fields, ...typed(form.columns)] };
}

export function drawForm(form, submit) {
  const changed = result.asked && JSON.stringify(result.asked) !== JSON.stringify(request(form));
  const refused = !changed && result.error?.body?.where; // the place in the request that the node has refused
  const lists = form.totals ? ['where', 'group_by', 'of'] : ['where', 'columns'];
  const onsubmit = event => {
    event.preventDefault();
    submit();
  };
  return h('form', { key: form.id, class: 'query', autocomplete: 'off', onsubmit }, modes(form), conditions(form, refused),
    h('div', { class: 'rows' }, lists.map(list => form[list].map((row, i) => listRow(form, list, row, i, refused)))),
    h('div', { class: 'row' }, lists.map(list => adder(form, list)),
      form.where.length > 1 && h('span', { class: 'muted' }, 'All filters must hold, but values for the same field are alternatives.')),
    h('div', { class: 'row' }, h('button', { class: 'btn main' }, form.totals ? 'Compute the totals' : 'Run the query'),
      !form.totals && h('label', {}, h('input', { type: 'checkbox', ...bind(form, 'reverse', 'checked') }), 'Reverse'),
      changed && h('span', { class: 'muted' }, 'The result below does not have your changes yet.')),
    h('datalist', { id: 'fields' }, [...form.suggestions.keys()].map(field => h('option', {}, field))));
}

// modes switches between records and totals. A total may read the whole index, so it waits until it is asked for.
function modes(form) {
  const choose = totals => event => {
    if (totals === form.totals) return;
    const { form: element } = event.currentTarget;
    form.totals = totals;
    begin(null);
    redraw();
    if (!totals) setTimeout(() => element.requestSubmit()); // after drawing, which changes the controls that must be filled in
  };
  const button = (name, totals) => h('button', {
    type: 'button', class: 'btn', 'aria-pressed': String(totals === form.totals), onclick: choose(totals),
  }, name);
  return h('div', { class: 'row' },
    h('div', { class: 'seg', role: 'group', 'aria-label': 'Result' }, button('Records', false), button('Totals', true)));
}

function conditions(form, refused) {
  const last = equalOf(form.conditions).length;
  const wrong = i => ({ [`/equal/${i}`]: 'equal', '/start': 'start', '/end': 'end' })[refused];
  return form.conditions.map((c, i) => h('div', { class: 'row' }, h('span', { class: 'mono' }, shown(c.field)),
    i > last ? h('span', { class: 'muted' }, 'needs one value in each field above') : controls(c, c.field, wrong(i))));
}

function adder(form, list) {
  const { add, usual, most } = LISTS[list], full = form[list].length === most;
  const onclick = () => {
    form[list].push({ id: ++form.added, field: '', type: usual, isNew: true });
    redraw();
  };
  return h('button', {
    key: list, id: `add-${list}`, type: 'button', class: 'btn', disabled: full, title: full && `At most ${most} are possible.`, onclick,
  }, add);
}

function listRow(form, list, row, i, refused) {
  const { title, usual } = LISTS[list], name = `${title} ${i + 1}`;
  const { place, alternative } = list === 'where' ? placeOfFilter(form.where, row) : { place: `/${list}/${i}` };
  const wrong = {
    [`${place}/field`]: 'field', [`${place}/in/${alternative}`]: 'equal', [`${place}/start`]: 'start', [`${place}/end`]: 'end',
  }[refused];
  const remove = () => {
    form[list] = form[list].filter(other => other !== row);
    redraw();
    setTimeout(() => document.getElementById(`add-${list}`)?.focus()); // after drawing, which enables it
  };
  return h('div', { key: row.id, class: 'row' }, h('span', { class: 'label' }, alternative ? 'or' : title),
    fieldInput(row, name, wrong, () => usual && (form.suggestions.get(pointerOf(row)) || usual)),
    usual && typeSelect(row, name), list === 'where' && controls(row, name, wrong, true),
    h('button', { key: 'remove', type: 'button', class: 'icon', 'aria-label': `Remove ${name}`, title: 'Remove', onclick: remove },
      icon.outage()));
}

// placeOfFilter returns the element of where that a filter belongs to, and its position among the alternatives there.
function placeOfFilter(filters, filter) {
  const elements = alternativesOf(filters), at = elements.findIndex(all => all.includes(filter));
  return { place: `/where/${at}`, alternative: elements[at].indexOf(filter) };
}

// fieldInput takes the focus when its row is added. The row's type follows the field until somebody chooses one.
function fieldInput(row, name, wrong, likelyType) {
  const mounted = input => {
    input.value = row.field;
    if (row.isNew) queueMicrotask(() => input.focus()); // once the element is in the page
    row.isNew = false;
  };
  const oninput = event => {
    row.field = event.target.value;
    row.type = row.chosenType || likelyType();
    redraw();
  };
  return h('label', { class: 'field mono' }, h('input', {
    'aria-label': `${name} field`, 'aria-invalid': wrong === 'field' && 'true', list: 'fields', placeholder: '/field', required: true,
    spellcheck: 'false', autocapitalize: 'off', mounted, oninput,
  }));
}

function typeSelect(row, name) {
  const oninput = event => {
    row.type = row.chosenType = event.target.value;
    redraw();
  };
  return h('div', { class: 'field' },
    h('select', { 'aria-label': `${name} type`, value: row.type, oninput }, TYPES.map(type => h('option', { value: type }, `as ${type}`))));
}
