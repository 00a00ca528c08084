// Conditions on fields: their controls, and their JSON. A condition has a field, a type, the chosen test and the texts that were typed.
import { h } from './dom.js';
import { redraw } from './route.js';

const FIXED = { 'is null': 'null', 'is empty': '""', 'is true': 'true', 'is false': 'false' };
const EXISTS = { 'is present': true, 'is absent': false };
const RANGE = 'is in a range';
const TESTS = { text: ['is empty', RANGE], boolean: ['is true', 'is false'] };

export const isNumeric = ({ type }) => type === 'number' || type === 'decimal';

// pointerOf adds the slash that people leave out.
export const pointerOf = ({ field }) => field.startsWith('/') ? field : `/${field}`;

// json quotes what is no number, so that the node names the field in its error.
function json(c, text) {
  if (text && c.type !== 'text') text = text.trim() || text;
  return text && (isNumeric(c) && /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i.test(text) ? text : JSON.stringify(text));
}

const hasOneValue = c => !c.test || c.test in FIXED;
const valueOf = c => hasOneValue(c) && (FIXED[c.test] || json(c, c.equal));
const boundsOf = c => ['start', 'end'].filter(name => c?.test === RANGE && c[name]).map(name => `"${name}":${json(c, c[name])}`);

// equalOf returns the JSON of the leading fields that have one value.
export function equalOf(conditions) {
  const values = conditions.map(valueOf), end = values.findIndex(value => !value);
  return end < 0 ? values : values.slice(0, end);
}

// selectionOf returns the members of a request that select a range of the index.
export function selectionOf(conditions) {
  const equal = equalOf(conditions);
  return [`"equal":[${equal}]`, ...boundsOf(conditions[equal.length])];
}

// alternativesOf returns the filters of each element of where. Values for the same field are alternatives, as on the command line.
export const alternativesOf = filters => [...Map.groupBy(filters, c => hasOneValue(c) ? c.type + pointerOf(c) : c).values()];

// whereOf returns the member where, or no member: a cluster below feature level 18 refuses it.
export function whereOf(filters) {
  const elements = alternativesOf(filters).map(all => {
    const [c] = all;
    const test = c.test === RANGE ? boundsOf(c) : c.test in EXISTS ? `"exists":${EXISTS[c.test]}` : `"in":[${all.map(valueOf)}]`;
    return `{"field":${JSON.stringify(pointerOf(c))},"type":"${c.type}",${test}}`;
  });
  return elements.length ? [`"where":[${elements}]`] : [];
}

// bind sets a control only once, so that drawing never disturbs typing.
export const bind = (state, name, property = 'value') => ({
  mounted: control => { control[property] = state[name] ?? ''; },
  oninput: event => {
    state[name] = event.target[property];
    redraw();
  },
});

// controls draws the test and the values of a condition. wrong names the value that the node has refused: equal, start or end.
// A filter needs a test and a value, whereas a field of the index may stay empty.
export function controls(c, title, wrong, isFilter) {
  const input = (name, label, required) => h('label', { key: name, class: 'field mono' },
    label && h('span', { class: 'muted' }, label), h('input', {
      'data-search': true, 'aria-label': `${title} ${label || 'value'}`, 'aria-invalid': wrong === name && 'true',
      placeholder: c.type === 'time' ? 'YYYY-MM-DDThh:mm:ssZ' : isFilter ? 'value' : `any ${c.type}`,
      required: isFilter && required, spellcheck: 'false', autocapitalize: 'off', ...bind(c, name),
    }));
  const boolean = c.type === 'boolean', tests = ['is null', ...TESTS[c.type] || [RANGE], ...isFilter ? Object.keys(EXISTS) : []];
  if (!tests.includes(c.test)) c.test = isFilter && boolean ? 'is true' : ''; // a filter's type may have changed
  return [h('div', { key: `test ${c.type}`, class: 'field' }, h('select', { 'aria-label': `${title} test`, ...bind(c, 'test') },
    !(isFilter && boolean) && h('option', { value: '' }, boolean ? 'is any' : 'is'), tests.map(test => h('option', {}, test)))),
  c.test === RANGE ? [input('start', 'from', !c.end), input('end', 'before', !c.start)] : !c.test && !boolean && input('equal', '', true)];
}
