// A small client of ringkv for Node 18 or later: retries, failover, paging, queries and following a journal. Copy it into your project.

import { createHash, randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const ATTEMPT_MS = 5000; // after this, a node counts as frozen and the next one is asked
const POLL_MS = 250; // between two listings at the end of a journal
const OPTIONAL = /^\/(else|protocol|timeout|(then|else)\/\d+\/(ttl|content_type))$/; // JSON Pointers into a transaction
const OPTIONAL_IN_QUERY = ["reverse", "keys_only", "cursor", "timeout"]; // without these, a query selects the same records
const MOST_QUERY_KEYS = 5_000_000; // one query remembers so many
const MOST_MISFITS = 1000; // nodes stop counting there
const RANGE = ["prefix", "start", "end"]; // without one of these, a listing has more keys

// The position before entry 1. A follower that begins there throws "trimmed" if that entry is gone.
export const START = "start";

// code is one of api/PROBLEMS.md, or "trimmed" or "journal_changed". Only after "unknown_outcome" may the call have changed something.
export class RingkvError extends Error {
  constructor(code, message, details = {}) {
    super(message);
    Object.assign(this, details, { code });
  }
}

const invalid = (message) => new RingkvError("invalid_request", message);
const unrepresentable = (where, loss) => invalid(`${where} is ${loss}, which JSON cannot represent: convert it, or leave it out`);
const kindOf = (value) => Object.prototype.toString.call(value).slice("[object ".length, -1);

export class Client {
  #nodes;
  #headers;
  #timeoutMs;
  #current = 0; // the node that has answered last

  // nodes are "host:port". With an access token, the client uses HTTPS. timeoutMs limits a call with all its retries.
  constructor(nodes, { token, timeoutMs = 30000, ...others } = {}) {
    if (Object.keys(others).length > 0) throw invalid(`unknown option ${Object.keys(others)}: want token or timeoutMs`);
    if (!(timeoutMs > 0)) throw invalid(`timeoutMs is ${timeoutMs}: want a number above 0`);
    token = String(token || "").trim();
    if (/[^!-~]/.test(token)) throw invalid("the token contains a character that is not allowed in a header"); // fetch would print it
    this.#nodes = nodes.map((node) => new URL(`${token ? "https" : "http"}://${node}`));
    this.#headers = token ? { Authorization: `Bearer ${token}` } : {};
    this.#timeoutMs = Number(timeoutMs);
  }

  // Runs a transaction, and returns the answer of POST /v1/txn. All attempts carry one idempotency key, so it takes effect at most once.
  // After "unknown_outcome", the same call with the error's idempotencyKey finds out, for 24 hours.
  async txn(txn, idempotencyKey) {
    return this.#request("/v1/txn", encode(txn), idempotencyKey ?? randomUUID());
  }

  // Returns {key, value, version}, or null. The key travels in the body, because fetch would rewrite "." and ".." in a path.
  async get(key) {
    const { results } = await this.#request("/v1/txn", encode({ then: [{ op: "get", key }] }));
    return results[0].exists === false ? null : results[0];
  }

  // Yields the items of a range, such as {prefix: "acct/"}, at most limit. It reads page by page, so it is not a snapshot.
  // With a delimiter, the keys that are equal up to it become one {key, folded: true}.
  async *list(options = {}) {
    checkOptions(options, '{prefix: "acct/"}');
    const { limit = Infinity, ...range } = options;
    const unset = Object.keys(range).find((name) => range[name] === null || (range[name] === undefined && RANGE.includes(name)));
    if (unset) throw invalid(`${unset} is ${range[unset]}: give a value, or leave it out`);
    let left = parseLimit(limit);
    if (left === 0) return;
    const query = Object.fromEntries(Object.entries(range).filter(([, value]) => value !== undefined));
    const snapshot = query.consistency === "snapshot";
    if (snapshot || left < Infinity) query.limit = Math.min(left, 1000); // the largest page
    for await (const page of this.#pages(query)) {
      if (snapshot && page.next_cursor && page.items.length < left) {
        throw invalid("the range is larger than a page, and each page is a snapshot of its own: list a smaller range");
      }
      for (const item of withFolded(page, String(query.reverse) === "true")) {
        yield item;
        if (--left === 0) return;
      }
    }
  }

  // Yields the records that a query selects from an index, in its order, at most limit. It reads page by page, and waits for a build.
  // options are the members of POST /v1/indexes/NAME/query, such as {equal: ["s7"], end: new Date()}. A BigInt keeps all its digits.
  // It yields no key twice, even if the loop moves records within the index. It emits a MisfitWarning if it leaves out misfits.
  async *query(name, options = {}) {
    if (typeof name !== "string" || !/^[A-Za-z][\w.-]{0,63}$/.test(name)) { // another name could lead to another path
      throw invalid(`index name ${name}: want 1 to 64 letters, digits, "-", "_" or ".", of which the first is a letter`);
    }
    checkOptions(options, '{equal: ["s7"]}');
    const { limit = Infinity, ...selection } = options;
    const members = encodeQuery(selection);
    let left = parseLimit(limit);
    if (left > 0) await this.#checkEqualDates(name, selection.equal);
    const isNew = selection.misfits ? () => true : newKeyFilter(); // misfits come in the order of their keys
    const warn = misfitWarner(name);
    while (left > 0) {
      members.set("limit", Math.min(left, 1000));
      const page = await this.#queryPage(name, members).catch((error) => {
        const isAboutDate = ["start", "end"].some((bound) => error.where === `/${bound}` && selection[bound] instanceof Date);
        throw isAboutDate ? noTimeField(error.where, selection.equal?.length ?? 0) : error;
      });
      const items = page.items.filter(isNew);
      left = page.next_cursor ? left - items.length : 0; // a short or empty page need not be the last
      warn(page.misfits, left <= 0);
      yield* items;
      members.set("cursor", JSON.stringify(page.next_cursor));
    }
  }

  // Checks that each Date in equal meets a field of type time. It asks for an empty range there, which reads no record.
  async #checkEqualDates(name, equal) {
    for (const [i, value] of Array.isArray(equal) ? equal.entries() : []) {
      if (!(value instanceof Date)) continue;
      await this.#queryPage(name, encodeQuery({ equal: Array(i).fill(null), start: value, end: value })).catch((error) => {
        throw ["/equal", "/start"].includes(error.where) ? noTimeField(`/equal/${i}`, i) : error;
      });
    }
  }

  #queryPage(name, members) {
    return this.#request(`/v1/indexes/${name}/query`, jsonObject(members));
  }

  // Yields the entries of a journal in order, for ever. Each has a number, and a position that a later call takes as after.
  // START requires entry 1. "0.0" begins at the first entry that is left at the first read, or else at the next one that is appended.
  // An error has the position that the follower has reached, even if it has yielded nothing.
  async *follow(key, after = "0.0") {
    if (!/^[^{]*\{[^}]+\}/.test(key)) throw invalid(`${key}: the key of a journal must contain a {tag}`);
    if (!/^(start|0\.0|[1-9]\d*\.\d+)$/.test(after) || typeof after !== "string") { // the number 42.310 would become 42.31
      throw invalid(`position ${after}: want a string: NUMBER.VERSION, such as "42.311", or "start" to begin at entry 1`);
    }
    let position = after;
    let seen = 0; // the highest number that an earlier listing has shown
    try {
      for (;;) {
        const { counter, entries } = await this.#read(key, position);
        // A listing may show entry 43 without 42 while both are being committed. So a gap is real only up to a number that was seen before.
        const first = Math.min(entries[0]?.number ?? Infinity, Math.max(counter, seen) + 1);
        if (position === "0.0" && (entries[0]?.number ?? first) === first) position = first === 1 ? START : `${first - 1}.0`;
        const due = position === "0.0" ? first : parse(position).number + 1;
        if (first > due) {
          throw new RingkvError("trimmed", `entry ${due} of ${key} is gone; to accept that, follow after ${first - 1}.0`, { first });
        }
        for (const entry of entries.filter((entry, i) => entry.number === due + i)) {
          position = entry.position;
          yield entry;
        }
        seen = entries.at(-1)?.number ?? 0;
        if (entries.length === 0) await sleep(POLL_MS);
      }
    } catch (error) {
      throw Object.assign(error, { position });
    }
  }

  // Returns the counter of a journal, and some entries after a position.
  async #read(key, position) {
    const { number, version } = parse(position);
    // The counter is read first, so that all entries up to it were committed before the listing began.
    const { value } = (await this.get(key)) ?? { value: "0" };
    if (!/^\d+$/.test(value)) throw invalid(`${key} is not the counter of a journal`);
    const counter = Number(value);
    const entries = await this.#entries(key, number);
    const own = entries[0]?.number === number ? entries.shift() : null;
    if (counter >= number && (!own || !version || own.version === version)) return { counter, entries };
    const repair = `Its counter is ${counter}: if there are entries above it, first follow docs/stopped-journals.md to set it to the highest one. `;
    throw new RingkvError(
      "journal_changed",
      `a restore or a writer has replaced entries of ${key}, up to ${position}. ${counter < number ? repair : ""}` +
        `If entry ${number} was only copied, follow after ${number}.0. ` +
        "Otherwise compare the journal with what the consumer has done, and choose a new position",
    );
  }

  // Returns the entries of a journal from a number on, up to the first page with a later one. It ignores other keys.
  async #entries(key, from) {
    const entries = [];
    const prefix = `${key}/`;
    for await (const { items } of this.#pages({ prefix, start: prefix + String(from || 1).padStart(19, "0"), end: `${prefix}:` })) {
      for (const item of items) {
        const digits = item.key?.slice(prefix.length) ?? "";
        const number = Number(digits);
        if (/^\d{19}$/.test(digits) && number < 2 ** 53) entries.push({ ...item, number, position: `${number}.${item.version}` });
      }
      if (entries.at(-1)?.number > from) break;
    }
    return entries;
  }

  async *#pages(query) {
    while (query) {
      const page = await this.#request(`/v1/kv?${new URLSearchParams(query)}`);
      yield page;
      query = page.next_cursor && { cursor: page.next_cursor }; // a short or empty page need not be the last
    }
  }

  // Asks one node after the other, until one gives a final answer or the time is over. Only a write has an idempotency key.
  async #request(path, body, idempotencyKey) {
    const deadline = performance.now() + this.#timeoutMs;
    const headers = new Headers({ ...this.#headers, ...(idempotencyKey !== undefined && { "Idempotency-Key": idempotencyKey }) });
    let inDoubt = false; // an attempt may have taken effect, or may still do so
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, 1000)) {
      const node = this.#current;
      const { result, problem, waitMs = 0 } = await attempt(new URL(path, this.#nodes[node]), headers, body, deadline);
      if (result) return result;
      // These two answers hold for all attempts. Any other refusal says nothing about an earlier one.
      const settled = problem.code === "condition_failed" || problem.code === "idempotency_key_reused";
      inDoubt = !settled && idempotencyKey !== undefined && (inDoubt || problem.outcome !== "aborted");
      const delayMs = Math.max(waitMs, pauseMs * (0.5 + Math.random() / 2));
      const transient = problem.retryable || (problem.status >= 500 && problem.code !== "disk_full");
      if (!transient || performance.now() + delayMs >= deadline) {
        if (inDoubt) throw new RingkvError("unknown_outcome", `it may have happened: ${problem.detail}`, { idempotencyKey });
        throw new RingkvError(problem.code, problem.detail, problem);
      }
      this.#current = (node + 1) % this.#nodes.length;
      await sleep(delayMs);
    }
  }
}

function parse(position) {
  const [number, version] = position === START ? [0, 0] : position.split(".").map(Number);
  return { number, version };
}

function checkOptions(options, example) {
  if (kindOf(options) !== "Object") throw invalid(`the options are of type ${kindOf(options)}: want an object, such as ${example}`);
}

function parseLimit(limit) {
  if (limit !== Infinity && !/^\d+$/.test(limit)) throw invalid(`limit is ${limit}: want a whole number, 0 or more`);
  return Number(limit);
}

// Returns the items and the folded keys of a page, in the order of the listing.
function withFolded({ items, prefixes = [], prefixes_b64 = [] }, reverse) {
  const folded = [...prefixes.map((key) => ({ key, folded: true })), ...prefixes_b64.map((key_b64) => ({ key_b64, folded: true }))];
  if (folded.length === 0) return items;
  const bytes = (item) => (item.key_b64 ? Buffer.from(item.key_b64, "base64") : Buffer.from(item.key));
  return [...items, ...folded].sort((a, b) => (reverse ? -1 : 1) * Buffer.compare(bytes(a), bytes(b)));
}

// Is JSON.stringify, but refuses what that would drop or change. NaN would become null, for example, and so remove a member in a patch.
// Only the members in OPTIONAL may be undefined. Dropping another one, such as min or end, could remove a condition or widen a range.
function encode(request) {
  const pointers = new Map(); // of the objects and arrays so far
  return JSON.stringify(request, function (name, value) {
    const pointer = pointers.has(this) ? `${pointers.get(this)}/${name}` : "";
    const loss = value === undefined && OPTIONAL.test(pointer) ? "" : lossOf(this[name], value);
    if (loss) throw unrepresentable(pointer || "the request", loss);
    if (typeof value === "object") pointers.set(value, pointer);
    return value;
  });
}

// Maps each member of a query to its JSON text. Like encode, it refuses an undefined member whose absence would widen the query.
function encodeQuery(query) {
  const given = Object.entries(query).filter(([member, value]) => value !== undefined || !OPTIONAL_IN_QUERY.includes(member));
  return new Map(given.map(([member, value]) => [member, encodeOperand(value, `/${member}`)]));
}

function encodeOperand(value, pointer) {
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${Array.from(value, (element, i) => encodeOperand(element, `${pointer}/${i}`))}]`;
  const loss = lossOf(value, value?.toJSON ? value.toJSON() : value);
  if (loss) throw unrepresentable(pointer, loss);
  if (/^\/where\/\d+$/.test(pointer) && kindOf(value) === "Object") return encodeFilter(value, pointer);
  // A text field would compare the spelling of a time. Zeros leave the instant unchanged, but make it too long to bound a text.
  if (value instanceof Date) return `"${value.toISOString().slice(0, -1).padEnd(256, "0")}Z"`;
  return JSON.stringify(value);
}

function encodeFilter(filter, pointer) {
  if (filter.type !== "time" && Object.values(filter).flat().some((value) => value instanceof Date)) {
    throw invalid(`${pointer} compares ${filter.field} with a Date: give it the type "time"`);
  }
  return jsonObject(Object.entries(filter).map(([member, value]) => [member, encodeOperand(value, `${pointer}/${member}`)]));
}

// Joins members whose values are JSON text already.
function jsonObject(members) {
  return `{${Array.from(members, ([member, json]) => `${JSON.stringify(member)}:${json}`)}}`;
}

function noTimeField(pointer, field) {
  return invalid(`${pointer} is a Date, so field ${field + 1} of the index must have the type time. "ringkv index list" shows the fields`);
}

// Returns a function that is true for an item only if it has not seen that key before. It remembers a hash of 128 bits for each key.
function newKeyFilter() {
  const seen = new Set();
  return (item) => {
    const hash = createHash("sha256").update(item.key ?? Buffer.from(item.key_b64, "base64")).digest().toString("latin1", 0, 16);
    if (seen.has(hash)) return false;
    if (seen.size < MOST_QUERY_KEYS) return Boolean(seen.add(hash));
    throw invalid(`a query yields at most ${MOST_QUERY_KEYS} keys, because it remembers them to yield none twice: use list, or a total`);
  };
}

// Returns a function that takes the misfits of each page. It warns of the first ones at once, because the program may leave its loop. It
// warns of further ones after the last page.
function misfitWarner(name) {
  let count = 0;
  let warned = 0;
  let key;
  return (misfits, isLast) => {
    count = Math.min(count + (misfits?.count ?? 0), MOST_MISFITS);
    key ??= misfits?.key ?? misfits?.key_b64;
    if (count === warned || (warned > 0 && !isLast)) return;
    warned = count;
    const message =
      `query ${name} leaves out records that might match, but have a field that does not fit its type (${count} so far, such as ${key}): ` +
      "correct them, or the type of the field";
    process.emitWarning(Object.assign(new Error(message), { name: "MisfitWarning", count, key }));
  };
}

// Names what JSON would lose of a value; "" if nothing. converted is the value after its toJSON.
function lossOf(given, converted) {
  if (given instanceof Date && converted === null) return "an invalid Date";
  if (ArrayBuffer.isView(given)) return "binary data";
  if (converted === undefined || (typeof converted === "number" && !Number.isFinite(converted))) return String(converted);
  if (converted instanceof Number) return lossOf(null, converted.valueOf());
  const kind = kindOf(converted);
  return ["Null", "Boolean", "Number", "String", "Array", "Object"].includes(kind) ? "" : `of type ${kind}`;
}

// Sends a request once. Returns its result, or a problem document and the time that the node or a proxy asks to wait.
async function attempt(url, headers, body, deadline) {
  const limitMs = Math.max(1, Math.floor(Math.min(ATTEMPT_MS, deadline - performance.now())));
  headers.set("Ringkv-Timeout-Ms", Math.floor(0.8 * limitMs)); // the rest is for the answer
  try {
    const signal = AbortSignal.timeout(limitMs);
    const response = await fetch(url, { method: body ? "POST" : "GET", headers, body, signal, redirect: "error" });
    const text = await response.text();
    const waitMs = retryAfterMs(response.headers.get("Retry-After") ?? "");
    const fromMember = response.headers.has("Ringkv-Cluster");
    if (fromMember && response.ok) return { result: JSON.parse(text) };
    const problem = problemIn(text);
    if (fromMember && problem) return { problem, waitMs };
    const { status } = response;
    const refused = status >= 400 && status < 500 && status !== 408; // a proxy may send 408 after it has passed the request on
    const outcome = problem?.outcome ?? (refused ? "aborted" : "unknown");
    const detail = `${url.host}: status ${status} is not from a member of a cluster`;
    return { problem: { status, code: status === 429 ? "too_many_requests" : "unavailable", retryable: true, outcome, detail }, waitMs };
  } catch (error) {
    const outcome = error.cause?.code === "ECONNREFUSED" ? "aborted" : "unknown"; // a refused connection has carried nothing
    return { problem: { code: "unavailable", retryable: true, outcome, detail: `${url.host}: ${error.cause?.message || error.message}` } };
  }
}

// Returns the problem document in a body, or null. It goes by the type, because the errors of gateways have a code too.
function problemIn(text) {
  try {
    const problem = JSON.parse(text);
    return problem.type.startsWith("https://github.com/ringkv/ringkv/") ? problem : null;
  } catch {
    return null;
  }
}

// Retry-After is a number of seconds or a date. The oldest form of an HTTP date does not name its zone.
function retryAfterMs(value) {
  if (/^\d*$/.test(value)) return 1000 * Number(value);
  return Date.parse(value.replace(/( GMT)?$/, " GMT")) - Date.now() || 0;
}
