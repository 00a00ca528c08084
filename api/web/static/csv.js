// CSV for spreadsheets, as RFC 4180 describes it. The cells are those of "ringkv query --column": cmd/ringkv/output/cell.go explains them.

const OPENS_FORMULA = /^(?=\0*[-=+@＝＋－＠\t\r\n])/;
const BREAK_BEFORE_FORMULA = /[;\t\r\n](?=[\0 "]*[-=+@＝＋－＠])/g; // a spreadsheet may begin a cell there, even within quotes
const NEGATIVE_NUMBER = /^-((\d+|\d{1,3}([.,]\d{3})+)(\.\d*|,\d+)?|\.\d+)([eE][+-]?\d+)?$/;

// quote also quotes an empty text, which tells it from null.
const quote = text => /^$|^\0* |[,";\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;

// textCell puts an apostrophe wherever a spreadsheet could begin a formula.
export const textCell = text => quote(text.replace(BREAK_BEFORE_FORMULA, "$&'").replace(OPENS_FORMULA, "'"));

// jsonCell converts JSON text. A number gets no apostrophe, even if it is stored as a string. But a string that begins a row does: a
// spreadsheet that does not split at commas would take its minus and the rest of the row for a formula.
export function jsonCell(json = 'null', beginsRow = false) {
  if (json === 'null') return '';
  if (json[0] === '{' || json[0] === '[') return textCell(json);
  if (json[0] !== '"') return json;
  const text = JSON.parse(json);
  if (!text.isWellFormed()) return textCell(json); // UTF-8 cannot express half of a surrogate pair
  return !beginsRow && NEGATIVE_NUMBER.test(text) ? quote(text) : textCell(text);
}

export const line = cells => `${cells.join(',')}\r\n`;

// save hands lines to the browser as a download.
export function save(name, lines) {
  const href = URL.createObjectURL(new Blob(lines, { type: 'text/csv;charset=utf-8' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000); // some browsers begin to read it only after a question to the user
}
