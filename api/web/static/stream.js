// A watch that goes on after interruptions, from where it was.
import { Problem, send } from './client.js';

const CHANGES = ['put', 'delete', 'expire'];
const PAUSE = 1000; // ms before another attempt
const SILENCE = 25_000; // ms without a byte after which a stream is given up; a node sends a comment every 10 s

// watchKeys reads the changes under a prefix until signal aborts. It calls on.event(name, data), on.state("open" | "waiting" | "denied",
// problem) and on.gap() when changes were missed. fetch is used because an EventSource does not tell why it failed.
//
// With exact, the prefix is one key, and its value comes first, as an event "now".
export async function watchKeys(prefix, exact, on, signal) {
  let cursor = '';
  while (!signal.aborted) {
    try {
      const path = `/v1/watch?${new URLSearchParams(exact ? { key: prefix, initial: true } : { prefix })}`;
      const response = await send('GET', path, { headers: cursor ? { 'Last-Event-ID': cursor } : {}, signal, timeout: 0 });
      on.state('open');
      let current = null; // the key's last put before "ready"
      await readEvents(response.body, (name, data, id) => {
        if (name === 'reset') {
          if (cursor) on.gap();
          cursor = '';
          current = null;
        }
        if (id) cursor = id;
        if (name === 'ready' && current) on.event('now', current);
        if (!CHANGES.includes(name)) return;
        if (id) on.event(name, JSON.parse(data));
        else current = name === 'put' ? JSON.parse(data) : null;
      }, signal);
    } catch (err) {
      if (signal.aborted) return;
      if (err.status === 410) { // the changes since then are no longer stored
        if (cursor) on.gap();
        cursor = '';
        continue;
      }
      if (err.status === 403 || err.status === 400) return on.state('denied', err);
      on.state('waiting', err instanceof Problem ? err : new Problem(0));
    }
    await new Promise(done => setTimeout(done, PAUSE));
  }
}

async function readEvents(body, each, signal) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '', timer = 0;
  const late = () => reader.cancel().catch(() => {});
  try {
    for (;;) {
      timer = setTimeout(late, SILENCE);
      const { value, done } = await reader.read();
      clearTimeout(timer);
      if (done || signal.aborted) return;
      const blocks = (rest + value).split('\n\n');
      rest = blocks.pop();
      for (const block of blocks) parse(block, each);
    }
  } finally {
    clearTimeout(timer);
    late();
  }
}

function parse(block, each) {
  const fields = { event: '', data: '', id: '' };
  for (const line of block.split('\n')) {
    const at = line.indexOf(':'), name = line.slice(0, at);
    if (name in fields) fields[name] = line.slice(at + 1).replace(/^ /, '');
  }
  each(fields.event, fields.data, fields.id);
}
