// The client of the admin API. Like domain-ctl, it prefers answers that a majority confirmed, goes on at another node when one is
// dead or cut off, and names each change so that a repeat is applied once.

/** A node gives up after 9 s, and says so. */
const ANSWER_MS = 11000;
/** While a request waits, its node must show this often that it is alive: a machine that lost power closes no connection. */
const SIGN_OF_LIFE_MS = 1500;
const ROLES = ['viewer', 'operator', 'admin'];
const TOKEN = 'isthmus-token';

const siblings = document.querySelector('meta[name=isthmus-siblings]').content.split(' ').filter(Boolean);
const origins = [...new Set([location.origin, ...siblings])];
const client = [...crypto.getRandomValues(new Uint8Array(8))].map((byte) => byte.toString(16).padStart(2, '0')).join('');
let changes = 0;

/** `identity` is the answer of /v1/whoami, once logged in. `names` has the node at each address that is known to be of this cluster. */
export const session = { identity: /** @type {any} */ (null), origin: location.origin, names: new Map(), ended: null };

/** The cluster said no; no other node would say otherwise. */
export class Refusal extends Error {
  constructor(status, { code, error, reason, next }) {
    super([error, reason].filter(Boolean).join(': '));
    Object.assign(this, { status, next, code: codeOf(code, error) });
  }
}

/** A refusal's code. Nodes of 0.3 send none, so their sentences stand in for the codes that this page needs. */
export function codeOf(code, text) {
  if (code) return code;
  if (text?.startsWith('there is no /')) return 'unknown-path';
  return text?.includes('--accept-data-loss') ? 'would-lose-data' : undefined;
}

export const may = (role) => ROLES.indexOf(session.identity.role) >= ROLES.indexOf(role);

/** Whether a login can succeed without asking the user. */
export const remembersLogin = () => location.protocol === 'http:' || sessionStorage.getItem(TOKEN) !== null;

/** With an empty token, the browser's client certificate counts. The token is kept until the tab is closed. */
export async function logIn(token = sessionStorage.getItem(TOKEN) ?? '') {
  sessionStorage.setItem(TOKEN, token);
  try {
    session.identity = await exchange(location.origin, '/v1/whoami', { signal: AbortSignal.timeout(ANSWER_MS) });
  } catch (error) {
    sessionStorage.removeItem(TOKEN);
    throw error;
  }
  session.names.set(location.origin, session.identity.node ?? location.host);
  session.ended = null;
  // Not before the first picture.
  setTimeout(greetAll, 500);
}

/** Finds out which nodes this browser reaches, and their names. */
export function greetAll() {
  origins.forEach(greet);
}

/** A node that is only slow must not stay unknown. */
function greet(origin) {
  check(origin).catch(({ name }) => name === 'TimeoutError' && session.identity && setTimeout(greet, ANSWER_MS, origin));
}

export function logOut(why = null) {
  sessionStorage.removeItem(TOKEN);
  Object.assign(session, { identity: null, origin: location.origin, ended: why });
}

/** The first confirmed answer; failing that, an unconfirmed one. */
export async function read(path) {
  const [first, ...others] = inTurn();
  let [unconfirmed, failure] = [];
  const ask = async (origin) => {
    try {
      const answer = await send(origin, path);
      if (answer.observed?.confirmed !== false) return { origin, answer };
      unconfirmed ??= { origin, answer };
    } catch (error) {
      if (isFinal(error) && (origin === first || !isDenial(error))) return { origin, error };
      failure ??= error;
    }
    throw failure;
  };
  const outcome = await ask(first).catch(() => Promise.any(others.map(ask))).catch(() => unconfirmed);
  const error = outcome ? outcome.error : failure;
  if (error?.status === 401 && session.identity) logOut(error);
  if (error) throw error;
  session.origin = outcome.origin;
  return outcome.answer;
}

/** Tries one node after another. */
export async function change(method, path, body) {
  const headers = { 'isthmus-request-id': `${client}-${++changes}`, 'isthmus-caller': 'web-page' };
  if (body) headers['content-type'] = 'application/json';
  let refusal;
  for (const origin of inTurn()) {
    try {
      return await send(origin, path, { method, headers, body: JSON.stringify(body) });
    } catch (error) {
      if (isFinal(error)) throw error;
      if (error instanceof Refusal) refusal ??= error;
    }
  }
  throw refusal ?? new Error(`no node answers${body?.dry_run ? '' : '; the change may still take effect, so check the events before you repeat it'}`);
}

/** Calls `onMessage` for each server-sent event, until the stream ends, stalls or is aborted. */
export async function follow(path, signal, onMessage) {
  const stalled = new AbortController();
  let timer;
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(() => stalled.abort(), 4 * SIGN_OF_LIFE_MS);
  };
  heard();
  const options = { headers: { accept: 'text/event-stream' }, signal: AbortSignal.any([signal, stalled.signal]) };
  const reader = (await request(session.origin, path, options)).body.pipeThrough(new TextDecoderStream()).getReader();
  for (let text = '', chunk; !(chunk = await reader.read()).done; heard()) {
    const lines = (text + chunk.value).split('\n');
    text = lines.pop();
    for (const line of lines) if (line.startsWith('data:')) onMessage(JSON.parse(line.slice(5)));
  }
}

/** The current address, then one for each other node, then those that never answered. */
function inTurn() {
  const known = new Map();
  for (const [origin, node] of session.names) if (!known.has(node)) known.set(node, origin);
  known.delete(session.names.get(session.origin));
  return [session.origin, ...known.values(), ...origins.filter((origin) => !session.names.has(origin))];
}

/** Through a tunnel, a sibling's port may lead to another cluster. */
async function check(origin) {
  const identity = await exchange(origin, '/v1/whoami', { signal: AbortSignal.timeout(2 * SIGN_OF_LIFE_MS) });
  if (identity.cluster_id !== session.identity?.cluster_id) throw new Error(`${origin} belongs to another cluster`);
  session.names.set(origin, identity.node ?? new URL(origin).host);
  if (origin === location.origin) session.identity = identity;
}

async function send(origin, path, options) {
  // That this node does not admit us says nothing about the others.
  if (!session.names.has(origin)) await check(origin).catch(({ message }) => Promise.reject(new Error(message)));
  const dead = new AbortController();
  const watch = setInterval(() => check(origin).catch((error) => error instanceof Refusal || dead.abort()), SIGN_OF_LIFE_MS);
  try {
    return await exchange(origin, path, { ...options, signal: AbortSignal.any([dead.signal, AbortSignal.timeout(ANSWER_MS)]) });
  } finally {
    clearInterval(watch);
  }
}

const exchange = async (origin, path, options) => (await request(origin, path, options)).json();

async function request(origin, path, { headers = {}, ...options }) {
  const token = sessionStorage.getItem(TOKEN);
  if (token && origin.startsWith('https:')) headers = { ...headers, authorization: `Bearer ${token}` };
  const credentials = token ? 'same-origin' : 'include';
  const response = await fetch(origin + path, { ...options, headers, credentials, cache: 'no-store', redirect: 'error' });
  if (!response.ok) throw new Refusal(response.status, await response.json());
  return response;
}

const isDenial = (error) => [401, 403].includes(error.status);

/** A node of an older version does not know every path, but another may. */
const isFinal = (error) => error instanceof Refusal && error.status < 500 && error.code !== 'unknown-path';
