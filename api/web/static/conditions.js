// The form of a query. A condition is a field of the index, with the chosen test and the texts that were typed.
import { h } from './dom.js';
import { shown } from './entries.js';
import { result } from './query.js';
import { redraw } from './route.js';

const FIXED = { 'is null': 'null', 'is empty': '""', 'is true': 'true', 'is false': 'false' };
const RANGE = 'is in a range';
const TESTS = { text: ['is empty', RANGE], boolean: ['is true', 'is false'] };

// json quotes what is no number, so that the node names the field in its error.
function json(c, text) {
  if (text && c.type !== 'text') text = text.trim();
  return text && (c.type === 'number' && /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i.test(text) ? text : JSON.stringify(text));
}

// equalOf returns the JSON of the leading fields that have one value.
function equalOf(conditions) {
  const values = conditions.map(c => c.test !== RANGE && (FIXED[c.test] || json(c, c.equal)));
  const end = values.findIndex(value => !value);
  return end < 0 ? values : values.slice(0, end);
}

export function request({ conditions, reverse }) {
  const equal = equalOf(conditions), next = conditions[equal.length];
  const bounds = next?.test === RANGE ? ['start', 'end'].filter(name => json(next, next[name])) : [];
  return [`"equal":[${equal}]`, `"reverse":${!!reverse}`, ...bounds.map(name => `"${name}":${json(next, next[name])}`)];
}

export function drawForm(form, submit) {
  const last = equalOf(form.conditions).length;
  const onsubmit = event => {
    event.preventDefault();
    submit();
  };
  return h('form', { key: form.id, class: 'query', autocomplete: 'off', onsubmit },
    form.conditions.map((c, i) => h('div', { class: 'row' }, h('span', { class: 'mono' }, shown(c.field)),
      i > last ? h('span', { class: 'muted' }, 'needs one value in each field above') : controls(c, i))),
    h('div', { class: 'row' }, h('button', { class: 'btn main' }, 'Run the query'),
      h('label', {}, h('input', { type: 'checkbox', ...bind(form, 'reverse', 'checked') }), 'Reverse')));
}

// bind sets a control only once, so that drawing never disturbs typing.
const bind = (state, name, property = 'value') => ({
  mounted: control => { control[property] = state[name] ?? ''; },
  oninput: event => {
    state[name] = event.target[property];
    redraw();
  },
});

function controls(c, i) {
  const input = (name, label, where = `/${name}`) => h('label', { key: name, class: 'field mono' },
    label && h('span', { class: 'muted' }, label), h('input', {
      'data-search': true, 'aria-label': `${c.field} ${label || 'value'}`, 'aria-invalid': result.error?.body?.where === where && 'true',
      placeholder: c.type === 'time' ? 'YYYY-MM-DDThh:mm:ssZ' : `any ${c.type}`, spellcheck: 'false', autocapitalize: 'off',
      ...bind(c, name),
    }));
  const boolean = c.type === 'boolean';
  return [h('div', { class: 'field' }, h('select', { 'aria-label': `${c.field} test`, ...bind(c, 'test') },
    h('option', { value: '' }, boolean ? 'is any' : 'is'), ['is null', ...TESTS[c.type] || [RANGE]].map(test => h('option', {}, test)))),
  c.test === RANGE ? [input('start', 'from'), input('end', 'before')] : !c.test && !boolean && input('equal', '', `/equal/${i}`)];
}
