// Feeds: what the page asks its node for again and again, and how old the answers are.
import { Problem, send } from './client.js';

const SECOND = 1000;
const HIDDEN = 60 * SECOND; // interval of the health in a hidden tab

// Each feed has the last answer in data. denied says that the token lacks the right.
// calm is the interval while all is well and nothing moves: the health, which is asked for more often, then tells that something changes.
const feed = (path, every, calm = every) => ({ path, every: every * SECOND, calm: calm * SECOND, data: null, text: '', tag: '', at: 0, asked: 0, busy: false, denied: null, error: null });

export const feeds = {
  health: feed('/v1/cluster/health', 2),
  cluster: feed('/v1/cluster', 2, 10),
  moves: feed('/v1/cluster/moves', 2, 10),
  ring: feed('/v1/ring', 5),
  stats: feed('/v1/cluster/stats?minutes=15', 10),
  hot: feed('/v1/cluster/hot', 10),
  indexes: feed('/v1/indexes', 5),
  groups: feed('/v1/consumer-groups', 10, 30),
};

// contact says when the page began to ask, when the node last answered, and the Problem of the last request if that failed.
export const contact = { began: Date.now(), last: 0, problem: null };

let wanted = new Set(), changed = () => {}, timer = 0;

// start begins to ask. onChange is called whenever an answer differs from the last one, or a feed fails or recovers.
export function start(onChange) {
  changed = onChange;
  document.addEventListener('visibilitychange', tick);
  tick();
}

// want sets the feeds that the current view shows.
export function want(names) {
  wanted = new Set(['health', ...names]);
  tick();
}

// refresh asks for some feeds at once, for example after a change.
export function refresh(...names) {
  for (const name of names.length ? names : wanted) feeds[name].asked = 0;
  tick();
}

const isCalm = () => feeds.health.data?.state === 'ok' && !feeds.health.error && !(wanted.has('moves') && feeds.moves.data?.moves?.length);

function tick() {
  clearTimeout(timer);
  const now = Date.now();
  let next = Infinity;
  for (const name of document.hidden ? ['health'] : wanted) {
    const f = feeds[name], every = document.hidden || f.denied ? HIDDEN : isCalm() ? f.calm : f.every;
    if (f.busy) continue; // its answer calls tick
    if (now - f.asked >= every) ask(f);
    else next = Math.min(next, f.asked + every - now);
  }
  timer = setTimeout(tick, Math.min(next, HIDDEN));
}

const sentences = () => `${feeds.health.data?.summary} ${feeds.health.data?.effect}`;

async function ask(f) {
  f.busy = true;
  f.asked = Date.now();
  const before = [f.data, f.denied, f.error], said = sentences();
  try {
    await read(f);
  } catch (err) {
    fail(f, err);
  }
  f.busy = false;
  if (f === feeds.health && sentences() !== said) for (const name of ['cluster', 'ring', 'moves', 'hot']) feeds[name].asked = 0; // so that the page does not contradict the new sentence
  tick();
  if (before.some((x, i) => x !== [f.data, f.denied, f.error][i])) changed();
}

async function read(f) {
  const response = await send('GET', f.path, { headers: f.tag ? { 'If-None-Match': f.tag } : {} });
  if (response.status !== 304) {
    const text = await response.text();
    if (text !== f.text) [f.data, f.text] = [JSON.parse(text), text];
    f.tag = response.headers.get('ETag') || '';
  }
  [f.denied, f.error] = [null, null];
  f.at = contact.last = Date.now();
  contact.problem = null;
}

function fail(f, err) {
  if (!(err instanceof Problem)) err = new Problem(0);
  if (err.status && err.status < 500) contact.last = Date.now();
  else contact.problem = err;
  f.denied = err.status === 403 ? err : null;
  f.error = f.denied ? null : f.error?.message === err.message ? f.error : err;
}

// age returns "loading", "live", "stale" or "lost", by the time since the node last answered.
export function age(now = Date.now()) {
  if (!contact.last) return now - contact.began > 30 * SECOND ? 'lost' : 'loading';
  const old = now - contact.last;
  return old < 10 * SECOND || document.hidden ? 'live' : old < 30 * SECOND ? 'stale' : 'lost';
}
