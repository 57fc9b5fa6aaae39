// What the page knows. A view calls `need(path)` while it is drawn, and that path is kept fresh until no view needs it.

import { follow, read, session } from './api.js';
import { setClock } from './words.js';

/** A slow answer is asked for less often, so that a page keeps no node busy for more than a fifth of the time. */
const REST_PER_WORK = 4;
const REST_MS_MAX = 15000;
const HIDDEN_PERIOD_MS = 30000;
const EVENTS_MAX = 2000;

const resources = new Map();
let needed = new Set();
let draw = () => {};
let isDue = false;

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

/** The latest answer at this path, if any. */
export function need(path, periodMs = 2000) {
  needed.add(path);
  if (!resources.has(path)) keepFresh(path, periodMs);
  return resources.get(path).value;
}

/** Why the last read of this path failed, if it did. */
export const failure = (path) => resources.get(path)?.error;

/** Whether the view that was just drawn shows an answer that could not be renewed. */
export const isPartlyOld = () => [...needed].map((path) => resources.get(path)).some((it) => it.value && it.error && it.error.status !== 404);

/** Reads everything again now. */
export function refresh() {
  for (const resource of resources.values()) resource.wake?.();
}

async function keepFresh(path, periodMs) {
  const resource = {};
  resources.set(path, resource);
  while (needed.has(path) && session.identity) {
    const woken = new Promise((wake) => (resource.wake = wake));
    const [begun, origin] = [performance.now(), session.origin];
    try {
      resource.value = await read(path);
      resource.error = null;
      if (path === '/v1/status') setClock(resource.value.observed.at_ms);
    } catch (error) {
      resource.error = error;
    }
    redraw();
    // Waiting for a dead node was no work for the one that answered.
    const work = resource.error || origin !== session.origin ? 0 : performance.now() - begun;
    const rest = document.hidden ? HIDDEN_PERIOD_MS : Math.max(periodMs, Math.min(work * REST_PER_WORK, REST_MS_MAX));
    await Promise.all([pause(Math.min(work, periodMs) + 200), Promise.race([woken, pause(rest)])]);
  }
  resources.delete(path);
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
