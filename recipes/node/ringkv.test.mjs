// Tests of the client against scripted nodes: node --test recipes/node/ringkv.test.mjs. TestNodeRecipe runs it against real ones too.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { inspect } from "node:util";
import { Client, START } from "./ringkv.mjs";

const say = (status, body) => (response) => response.writeHead(status, { "Ringkv-Cluster": "c" }).end(JSON.stringify(body));
const TYPE = "https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#";
const problem = (status, code, outcome, retryable = false) => say(status, { type: TYPE + code, status, code, outcome, retryable, detail: code });
const cut = (response) => response.destroy();
const foreign = (response) => response.end("{}");
const committed = say(200, { committed: true });
const unavailable = problem(503, "unavailable", "aborted", true);

// Returns a client of a node that gives these answers, the last one again and again, and the idempotency keys that it gets.
async function scripted(t, answers, timeoutMs) {
  const keys = [];
  const server = createServer((request, response) => {
    keys.push(request.headers["idempotency-key"]);
    (answers.length > 1 ? answers.shift() : answers[0])(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { kv: new Client([`127.0.0.1:${server.address().port}`], { timeoutMs }), keys };
}

test("retries carry one idempotency key", async (t) => {
  const doubts = [cut, foreign, problem(504, "unknown_outcome", "unknown"), problem(409, "idempotency_in_flight", "unknown", true)];
  const { kv, keys } = await scripted(t, [...doubts, unavailable, committed]);
  assert.deepEqual(await kv.txn({}), { committed: true });
  assert.ok(keys[0]);
  assert.deepEqual(keys, Array(6).fill(keys[0]));
});

test("a refusal after a lost answer leaves the outcome unknown", async (t) => {
  const forbidden = problem(403, "forbidden", "aborted");
  for (const [answers, expected, timeoutMs] of [
    [[unavailable, forbidden], { code: "forbidden" }],
    [[cut, unavailable, forbidden], { code: "unknown_outcome", idempotencyKey: "k" }],
    [[cut, unavailable], { code: "unknown_outcome" }, 300],
    [[cut, problem(412, "condition_failed", "aborted")], { code: "condition_failed" }],
  ]) {
    await assert.rejects((await scripted(t, answers, timeoutMs)).kv.txn({}, "k"), expected);
  }
  await assert.rejects((await scripted(t, [cut], 300)).kv.get("k"), { code: "unavailable" });
});

const limited = (retryAfter) => (response) => response.writeHead(429, retryAfter && { "Retry-After": retryAfter }).end("<h1>Slow down</h1>");

test("a 429 of a proxy is retried, and has had no effect", async (t) => {
  assert.deepEqual(await (await scripted(t, [limited(), limited("soon"), committed])).kv.txn({}), { committed: true });
  assert.equal(await (await scripted(t, [limited("0"), say(200, { results: [{ exists: false }] })])).kv.get("k"), null);
  await assert.rejects((await scripted(t, [limited("60")])).kv.txn({}), { code: "too_many_requests", outcome: "aborted" });
  await assert.rejects((await scripted(t, [cut, limited("60")])).kv.txn({}), { code: "unknown_outcome" });
});

const proxy = (status, body = "") => (response) => response.writeHead(status, { "Retry-After": "60" }).end(body);

test("a 408 or 5xx of a proxy leaves the outcome unknown, and another 4xx does not", async (t) => {
  const inFlight = JSON.stringify({ type: `${TYPE}idempotency_in_flight`, code: "idempotency_in_flight", outcome: "unknown" });
  const fails = async (answer, expected) => assert.rejects((await scripted(t, [answer], 3000)).kv.txn({}), expected);
  for (const answer of [proxy(408), proxy(502), proxy(409, inFlight)]) await fails(answer, { code: "unknown_outcome" });
  for (const answer of [proxy(403), proxy(413)]) await fails(answer, { code: "unavailable", outcome: "aborted" });
  const { kv, keys } = await scripted(t, [say(408, { code: "timeout", outcome: "aborted" }), committed]);
  assert.deepEqual(await kv.txn({}, "k"), { committed: true });
  assert.deepEqual(keys, ["k", "k"]);
});

test("the JSON of a gateway is no problem document", async (t) => {
  for (const body of [{ code: "900800" }, { code: 429, type: 7 }, null]) {
    assert.deepEqual(await (await scripted(t, [say(429, body), committed])).kv.txn({}), { committed: true });
    await assert.rejects((await scripted(t, [proxy(429, JSON.stringify(body))])).kv.txn({}), { code: "too_many_requests" });
  }
});

test("Retry-After is a number of seconds or a date", async (t) => {
  const due = 1000 * Math.ceil(Date.now() / 1000 + 0.5);
  const waits = async (retryAfter, until) => {
    await (await scripted(t, [limited(retryAfter), committed])).kv.txn({});
    assert.ok(Date.now() >= until - 5, `${retryAfter} was not awaited`); // timers round
  };
  await Promise.all([waits("1", Date.now() + 1000), waits(new Date(due).toUTCString(), due), waits(new Date(0).toUTCString(), 0)]);
});

// Follows a journal until an error. Each read is a counter, and the numbers that the listing after it shows.
async function followToError(t, after, ...reads) {
  const answers = reads.flatMap(([counter, numbers]) => [
    say(200, { results: [{ value: String(counter) }] }),
    say(200, { items: [], next_cursor: "c" }),
    say(200, { items: [...numbers.map((n) => ({ key: `{j}/${String(n).padStart(19, "0")}`, version: 1 })), { key: "{j}/5" }] }),
  ]);
  const { kv } = await scripted(t, [...answers, problem(400, "end")]);
  const seen = [];
  try {
    for await (const entry of kv.follow("{j}", after)) seen.push(entry.number);
  } catch (error) {
    return { seen, error };
  }
}

async function follow(t, after, ...reads) {
  const { seen, error } = await followToError(t, after, ...reads);
  return [...seen, error.code, error.first].join(" ").trim();
}

test("follow tells a gap from half of a change", async (t) => {
  assert.equal(await follow(t, "1.1", [1, [1, 3]], [3, [1, 2, 3, 5]], [5, [3, 4, 5]]), "2 3 4 5 end");
  assert.equal(await follow(t, undefined, [4, []], [4, [6]], [6, [5, 6]]), "5 6 end");
  assert.equal(await follow(t, "2.1", [3, [3]]), "3 end");
  assert.equal(await follow(t, "1.1", [1, [1, 3]], [3, [1, 3]]), "trimmed 3");
  assert.equal(await follow(t, "1.1", [4, []]), "trimmed 5");
  assert.equal(await follow(t, "2.1", [1, []]), "journal_changed");
  assert.equal(await follow(t, "2.7", [3, [2, 3]]), "journal_changed");
});

test("null is not an idempotency key", async (t) => {
  const { kv, keys } = await scripted(t, [committed]);
  await kv.txn({}, null);
  await kv.txn({}, null);
  assert.notEqual(keys[0], keys[1]);
});

test("list without a range yields all keys", async (t) => {
  const { kv } = await scripted(t, [say(200, { items: [{ key: "a" }] })]);
  assert.deepEqual((await kv.list().next()).value, { key: "a" });
});

test("follow refuses a key that is not a journal", async (t) => {
  for (const counter of ["", "-1", "1e3", "text"]) assert.equal(await follow(t, undefined, [counter, []]), "invalid_request");
  const { kv } = await scripted(t, [problem(400, "asked")]);
  await assert.rejects(kv.follow("ledger/7").next(), { code: "invalid_request" });
});

test("follow decides once where it begins", async (t) => {
  assert.equal(await follow(t, undefined, [0, []], [4, [4]]), "trimmed 4");
  assert.equal(await follow(t, "0.0", [3, []], [5, [5]]), "trimmed 5");
  assert.equal(await follow(t, "0.0", [3, []], [1, [1]]), "journal_changed");
  assert.equal(await follow(t, "0.0", [0, [2]], [2, [1, 2]]), "1 2 end");
  assert.equal(await follow(t, "0.0", [4, [3, 4]]), "3 4 end");
  assert.equal(await follow(t, START, [4, [3, 4]]), "trimmed 3");
  assert.equal(await follow(t, "start", [0, []], [0, [2]], [2, [1, 2]]), "1 2 end");
  assert.equal(await follow(t, 42.31), "invalid_request");
  assert.equal((await followToError(t, undefined, [0, []])).error.position, START);
  assert.equal((await followToError(t, undefined, [3, []])).error.position, "3.0");
});

test("a changed journal offers the position of a copy", async (t) => {
  assert.match((await followToError(t, "2.7", [3, [2, 3]])).error.message, /only copied, follow after 2\.0\./);
  const { seen, error } = await followToError(t, START, [1, [1, 2]], [1, [2, 3]]);
  assert.deepEqual(seen, [1, 2]);
  assert.match(error.message, /highest one.*follow after 2\.0\./);
});

test("txn refuses what JSON would change", async (t) => {
  const { kv, keys } = await scripted(t, [committed]);
  const patch = (json) => kv.txn({ then: [{ op: "patch", key: "k", json }] });
  const lossy = [NaN, Infinity, -Infinity, Object(NaN), undefined, [undefined], () => 1, Symbol("s"), 1n, new Date(NaN)];
  for (const price of [...lossy, new Map([[1, 2]]), new Set([1]), Buffer.from("x"), Promise.resolve(1), /x/, new Error("e")]) {
    await assert.rejects(patch({ price }), { code: "invalid_request", message: /^\/then\/0\/json\/price/ });
  }
  await assert.rejects(patch(undefined), { code: "invalid_request" });
  await assert.rejects(kv.txn({ if: [{ key: "k", field: "/a", json: NaN }] }), { message: /^\/if\/0\/json is NaN/ });
  await assert.rejects(kv.txn({ then: [{ op: "add", key: "k", by: -1, min: NaN }] }), { message: /^\/then\/0\/min is NaN/ });
  assert.equal(keys.length, 0);
  await patch({ removed: null, at: new Date(0), list: [1.5, "a", true], instance: new (class Order {})() });
});

test("txn drops an undefined member only if it guards nothing", async (t) => {
  const { kv, keys } = await scripted(t, [committed]);
  for (const name of ["min", "max", "by", "field", "prefix", "start", "end", "end_b64", "limit", "version", "value", "token"]) {
    for (const section of ["if", "then", "else"]) {
      await assert.rejects(kv.txn({ [section]: [{ [name]: undefined }] }), { message: new RegExp(`^/${section}/0/${name} is undefined`) });
    }
  }
  await assert.rejects(kv.txn({ if: undefined, then: [] }), { message: /^\/if is undefined/ });
  await assert.rejects(kv.txn({ then: [{ op: "put", key: "k", json: { ttl: undefined } }] }), { code: "invalid_request" });
  assert.equal(keys.length, 0);
  const put = { op: "put", key: "k", value: "v", ttl: undefined, content_type: undefined };
  await kv.txn({ then: [put], else: undefined, protocol: undefined, timeout: undefined });
});

test("list takes all its options", async (t) => {
  const list = async (range, page = { items: [{ key: "a" }, { key: "c" }], next_cursor: "c" }) => {
    const urls = [];
    const { kv } = await scripted(t, [(response) => urls.push(response.req.url) && say(200, page)(response)]);
    const keys = [];
    for await (const item of kv.list(range)) keys.push(item.key);
    return [urls[0], ...keys].join(" ");
  };
  assert.equal(await list({ limit: 3, reverse: undefined }), "/v1/kv?limit=3 a c a");
  assert.equal(await list({ limit: 0 }), "");
  assert.equal(await list({ delimiter: "/" }, { items: [{ key: "a" }, { key: "c" }], prefixes: ["b/"] }), "/v1/kv?delimiter=%2F a b/ c");
  assert.match(await list({ delimiter: "/", reverse: true }, { items: [{ key: "a" }], prefixes: ["b/"] }), / b\/ a$/);
  assert.match(await list({ consistency: "snapshot", limit: 2 }), / a c$/);
  assert.equal(await list({ consistency: "snapshot" }, { items: [] }), "/v1/kv?consistency=snapshot&limit=1000");
  await assert.rejects(list({ consistency: "snapshot" }), { code: "invalid_request" });
  for (const name of ["prefix", "start", "end"]) {
    await assert.rejects(list({ [name]: undefined }), { code: "invalid_request", message: new RegExp(`^${name} is undefined`) });
    await assert.rejects(list({ [name]: null }), { code: "invalid_request", message: new RegExp(`^${name} is null`) });
  }
  await assert.rejects(list(""), { code: "invalid_request" });
  await assert.rejects(list({ limit: -1 }), { code: "invalid_request" });
});

// Returns the keys that a query yields from a node with these answers, and the bodies of its requests.
async function queried(t, answers, options, name = "x") {
  const bodies = [];
  const recorded = (answer) => async (response) => bodies.push(await text(response.req)) && answer(response);
  const { kv } = await scripted(t, answers.map(recorded));
  const keys = [];
  for await (const item of kv.query(name, options)) keys.push(item.key);
  return { keys, bodies };
}

const page = (keys, next_cursor, misfits) => say(200, { items: keys.map((key) => ({ key })), next_cursor, misfits });

test("a query goes on after a build, a lost answer, and short and empty pages", async (t) => {
  const answers = [problem(503, "index_building", "", true), page([], "a"), page(["1"], "b"), cut, page(["2", "3"], "c")];
  const { keys, bodies } = await queried(t, answers, { limit: 3, cursor: undefined, reverse: undefined });
  assert.deepEqual(keys, ["1", "2", "3"]);
  const [first, second, third] = ['{"limit":3}', '{"limit":3,"cursor":"a"}', '{"limit":2,"cursor":"b"}'];
  assert.deepEqual(bodies, [first, first, second, third, third]);
  assert.deepEqual(await queried(t, [page(["1"])]), { keys: ["1"], bodies: ['{"limit":1000}'] });
  assert.deepEqual(await queried(t, [page(["1"])], { limit: 0 }), { keys: [], bodies: [] });
});

test("a query yields no key twice", async (t) => {
  const answers = [page(["1", "2"], "a"), page(["1"], "b"), page(["2"], "c"), page(["3"], "d")];
  assert.deepEqual((await queried(t, answers, { limit: 3 })).keys, ["1", "2", "3"]);
});

test("a query warns of its first misfits at once, and of their sum at its end", async (t) => {
  const emitWarning = t.mock.method(process, "emitWarning", () => {});
  const misfits = (count, key) => ({ count, key });
  await queried(t, [page(["1"], "a"), page([], "b", misfits(2, "m1")), page([], "c", misfits(3, "m2")), page(["2"])]);
  const warnings = emitWarning.mock.calls.map(({ arguments: [{ name, count, key }] }) => `${name} ${count} ${key}`);
  assert.deepEqual(warnings, ["MisfitWarning 2 m1", "MisfitWarning 5 m1"]);
});

test("a query refuses what would widen or change it", async (t) => {
  const refuses = (options, message, name) => assert.rejects(queried(t, [page([])], options, name), { code: "invalid_request", message });
  for (const value of [undefined, NaN, new Date(NaN), Buffer.from("a"), new Set(), () => {}]) {
    for (const member of ["equal", "start", "end", "misfits"]) await refuses({ [member]: value }, new RegExp(`^/${member} is `));
    await refuses({ equal: ["a", value] }, /^\/equal\/1 is /);
  }
  await refuses({ equal: Array(1) }, /^\/equal\/0 is undefined/);
  await refuses({ where: [{ field: "/n", start: "a", end: undefined }] }, /^\/where\/0\/end is undefined/);
  await refuses({ where: [{ field: "/due", in: [new Date()] }] }, /^\/where\/0 compares \/due with a Date/);
  await refuses({ limit: -1 }, /^limit is -1/);
  for (const options of [7, new Date(), ["s7"], null]) await refuses(options, /^the options are of type/);
  for (const name of [null, "", "..", "a/b", "a?b", "a".repeat(65)]) await refuses({}, /^index name/, name);
});

test("the client refuses options that would have no effect", () => {
  assert.throws(() => new Client([], { timeout: 5 }), /unknown option timeout/);
  assert.throws(() => new Client([], { timeoutMs: NaN }), /timeoutMs is NaN/);
});

test("a token is trimmed and checked, and no error contains it", async (t) => {
  const token = "rkv-0123456789abcdefghijklmnopqrstuvwxyz";
  const fetch = t.mock.method(globalThis, "fetch", async () => new Response("{}", { headers: { "Ringkv-Cluster": "c" } }));
  const txn = async (token) => new Client(["127.0.0.1:1"], { token }).txn({});
  for (const padded of [`${token}\n`, ` ${token}\r\n`]) await txn(padded);
  for (const wrong of [`${token}\nmore`, `${token}€`, `Bearer ${token}`]) {
    await assert.rejects(txn(wrong), (error) => error.code === "invalid_request" && !inspect(error).includes(token));
  }
  assert.deepEqual(fetch.mock.calls.map((call) => call.arguments[1].headers.get("Authorization")), Array(2).fill(`Bearer ${token}`));
});
