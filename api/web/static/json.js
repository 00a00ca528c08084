// JSON, indented or split into members for reading. That changes white space only: numbers keep all their digits.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

// partsOf returns the name and the JSON text of each member of valid JSON. The names of an array's elements are their positions.
export function partsOf(json = '') {
  const tokens = /^\s*[{[]/.test(json) ? json.match(TOKEN) : [], array = tokens[0] === '[', parts = [];
  let depth = 0, begin = 1; // of the member's name
  for (const [i, token] of tokens.entries()) {
    if (depth === 1 && ',}]'.includes(token) && i > begin) {
      parts.push([array ? String(parts.length) : JSON.parse(tokens[begin]), tokens.slice(array ? begin : begin + 2, i).join('')]);
      begin = i + 1;
    }
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
  }
  return parts;
}

// membersOf returns the JSON text of each member of an object by its name. It returns null for other text, and if a name occurs twice.
export function membersOf(text) {
  if (!/^\s*\{/.test(text) || !isJSON(text)) return null;
  const parts = partsOf(text), members = new Map(parts);
  return members.size === parts.length ? members : null;
}

// fieldsOf returns the JSON text at each JSON Pointer, or undefined where there is none. It returns null if the text is no JSON, or repeats
// a name on the path of a pointer.
export function fieldsOf(text, pointers) {
  if (!isJSON(text)) return null;
  const top = partsOf(text), fields = pointers.map(pointer => follow(top, pointer.split('/').slice(1)));
  return fields.includes(null) ? null : fields;
}

function follow(parts, [step, ...rest]) {
  const wanted = step.replaceAll('~1', '/').replaceAll('~0', '~'), found = parts.filter(([name]) => name === wanted);
  if (found.length > 1) return null;
  return rest.length ? follow(partsOf(found[0]?.[1]), rest) : found[0]?.[1];
}

export const pointerTo = name => `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`;

// indent returns the lines of a text as {depth, key, rest}, null if it is no JSON.
export function indent(text) {
  if (!isJSON(text)) return null;
  const lines = [], tokens = text.match(TOKEN);
  let depth = 0, line = { depth, key: '', rest: '' };
  const flush = () => {
    if (line.key || line.rest) lines.push(line);
    line = { depth, key: '', rest: '' };
  };
  tokens.forEach((token, i) => {
    const next = tokens[i + 1];
    if (token === '}' || token === ']') {
      if (tokens[i - 1] !== '{' && tokens[i - 1] !== '[') {
        depth--;
        flush();
      } else depth--;
      line.rest += token;
    } else if (token === ':') line.rest += ': ';
    else if (next === ':') line.key = token;
    else line.rest += token;
    if (token === '{' || token === '[') {
      depth++;
      if (next !== '}' && next !== ']') flush();
    }
    if (token === ',') flush();
  });
  flush();
  return lines;
}
