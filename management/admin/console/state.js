// What the page knows. A view calls `need(path)` while it is drawn, and that path is kept fresh until no view needs it.

import { follow, read, session } from './api.js';
import { setClock } from './words.js';

/** A slow answer is asked for less often, so that a page keeps no node busy for more than a fifth of the time. */
const REST_PER_WORK = 4;
const REST_MS_MAX = 15000;
const HIDDEN_PERIOD_MS = 30000;
const EVENTS_MAX = 2000;
/** A path with this period is costly to answer, so events do not renew it. */
export const COSTLY_PERIOD_MS = 60000;
export const STATUS = '/v1/status';

const resources = new Map();
let needed = new Set();
let draw = () => {};
let isDue = false;
// A browser opens six connections to a node. The status, the event stream and the sign of life need one each.
const usualTurn = turns(2);
export const costlyTurn = turns(1);

/** The audit trail and what nodes have seen, as the stream brought them. */
export const events = { changes: new Map(), seen: new Map(), brokenAt: null, isLoaded: false };

export function start(drawing) {
  draw = drawing;
  document.addEventListener('visibilitychange', refresh);
  followEvents();
  // Time alone makes an answer old, as when a laptop wakes up.
  setInterval(redraw, 2000);
  redraw();
}

/** Draws the page soon; once, however often it is called until then. */
export function redraw() {
  if (isDue) return;
  isDue = true;
  setTimeout(() => {
    isDue = false;
    needed = new Set();
    draw();
  });
}

/** The latest answer at this path, if any. A change of `version` renews it at once. */
export function need(path, periodMs = 2000, version = '') {
  needed.add(path);
  if (!resources.has(path)) keepFresh(path, { periodMs, version });
  const resource = resources.get(path);
  if (resource.version !== version || periodMs < resource.periodMs) resource.wake();
  Object.assign(resource, { version, periodMs });
  return resource.value;
}

/** Why the last read of this path failed, if it did. */
export const failure = (path) => resources.get(path)?.error;

/** Whether the view that was just drawn shows an answer that could not be renewed. */
export const isPartlyOld = () => [...needed].map((path) => resources.get(path)).some((it) => it.value && it.error && it.error.status !== 404);

/** Reads everything again now, unless it is costly. */
export function refresh() {
  for (const resource of resources.values()) if (resource.periodMs < COSTLY_PERIOD_MS) resource.wake();
}

async function keepFresh(path, resource) {
  resources.set(path, resource);
  while (needed.has(path) && session.identity) {
    const woken = new Promise((wake) => (resource.wake = wake));
    const { periodMs } = resource;
    const endTurn = path === STATUS ? null : await (periodMs < COSTLY_PERIOD_MS ? usualTurn : costlyTurn)();
    if (!needed.has(path)) {
      endTurn?.();
      break;
    }
    const [begun, origin] = [performance.now(), session.origin];
    try {
      resource.value = await read(path);
      resource.error = null;
      if (path === STATUS) setClock(resource.value.observed.at_ms);
    } catch (error) {
      resource.error = error;
    }
    endTurn?.();
    redraw();
    // Waiting for a dead node was no work for the one that answered.
    const work = resource.error || origin !== session.origin ? 0 : performance.now() - begun;
    const rest = Math.max(periodMs, document.hidden ? HIDDEN_PERIOD_MS : Math.min(work * REST_PER_WORK, REST_MS_MAX));
    await Promise.all([pause(Math.min(work, periodMs) + 200), Promise.race([woken, pause(rest)])]);
  }
  resources.delete(path);
}

/** A function that waits until fewer than `max` turns are under way, and resolves to the function that ends this one. */
function turns(max) {
  const waiting = [];
  let count = 0;
  return async () => {
    if (++count > max) await new Promise((begin) => waiting.push(begin));
    return () => {
      count -= 1;
      waiting.shift()?.();
    };
  };
}

/** A hidden tab gives its stream up: a browser opens only six connections to a node. */
async function followEvents() {
  for (let after = 0; ; await pause(events.isLoaded ? 1000 : 100)) {
    if (!session.identity || document.hidden) continue;
    const take = (list) => {
      after = list.items.at(-1)?.revision ?? after;
      note(list);
    };
    const stop = new AbortController();
    const origin = session.origin;
    const watch = setInterval(() => (document.hidden || !session.identity || origin !== session.origin) && stop.abort(), 500);
    await follow(`/v1/events?after=${after}`, stop.signal, take)
      .catch(() => session.identity && read(`/v1/events?after=${after}`).then(take))
      .catch(() => pause(1000));
    clearInterval(watch);
  }
}

function note(list) {
  for (const event of list.items) events.changes.set(event.revision, event);
  for (const event of [...list.links, ...(list.seen ?? [])]) {
    events.seen.set([event.at_ms, event.from, event.to, event.kind, event.subject].join(), event);
  }
  for (const kept of [events.changes, events.seen]) {
    for (const key of [...kept.keys()].slice(0, -EVENTS_MAX)) kept.delete(key);
  }
  if (events.isLoaded) refresh();
  Object.assign(events, { brokenAt: list.broken_at, isLoaded: true });
  redraw();
}

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
