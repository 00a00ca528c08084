// Requests to the node that serves this page.

// sentence gives a message of the API, which is written for logs, a capital and a full stop.
const sentence = text => text && text.charAt(0).toUpperCase() + text.slice(1) + (/[.!?…]$/.test(text) ? '' : '.');

// Problem is the error of a request: a problem document of the API, or status 0 if there was no answer.
export class Problem extends Error {
  constructor(status, body) {
    super(sentence(body?.detail || body?.title) || (status ? `The node answered with status ${status}.` : 'The node did not answer.'));
    this.status = status;
    this.body = body || {};
  }
}

const PROBLEM_TYPE = '/ringkv/ringkv/'; // is in the type of a node's problem; the errors of gateways may be JSON too
const TIMEOUT = 12_000; // ms; a node itself gives up after 10 s

// send returns the response if its status is below 400, and else throws a Problem.
export async function send(method, path, { headers, body, signal, timeout = TIMEOUT, reads = method === 'GET' } = {}) {
  const limit = timeout ? AbortSignal.timeout(timeout) : null;
  const signals = [limit, signal].filter(Boolean);
  let response;
  try {
    const url = location.origin + path; // without the credentials that the address of the page may have
    response = await fetch(url, { method, headers, body, signal: AbortSignal.any(signals), cache: 'no-store' });
  } catch (err) {
    if (signal?.aborted) throw err;
    throw new Problem(0, reads ? null : { detail: 'The node did not answer. It may have made the change: check before you retry.' });
  }
  if (response.ok || response.status === 304) return response;
  const { status } = response, answer = await response.json().catch(() => null);
  if (String(answer?.type).includes(PROBLEM_TYPE)) throw new Problem(status, answer);
  const inDoubt = !reads && (status === 408 || status >= 500);
  throw new Problem(status, inDoubt ? { detail: `A proxy answered with status ${status}. The node may have made the change: check before you retry.` } : null);
}

export async function getJSON(path, options) {
  const response = await send('GET', path, options);
  try {
    return await response.json();
  } catch {
    throw new Problem(0);
  }
}

export async function postJSON(path, value) {
  return (await send('POST', path, { body: value === undefined ? undefined : JSON.stringify(value) })).json();
}
