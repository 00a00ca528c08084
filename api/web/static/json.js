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

// membersOf returns the JSON text of each member of an object by its name. It returns null for other text, and if a name occurs twice.
// With arrays, it takes an array for an object whose names are the positions.
export function membersOf(text, arrays) {
  const tokens = isJSON(text) ? text.match(TOKEN) : [], members = new Map();
  const array = arrays && tokens[0] === '[';
  if (tokens[0] !== '{' && !array) return null;
  let depth = 0, begin = 1; // of the member's name
  for (const [i, token] of tokens.entries()) {
    if (depth === 1 && ',}]'.includes(token) && i > begin) {
      const name = array ? String(members.size) : JSON.parse(tokens[begin]);
      if (members.has(name)) return null;
      members.set(name, tokens.slice(array ? begin : begin + 2, i).join(''));
      begin = i + 1;
    }
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
  }
  return members;
}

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
