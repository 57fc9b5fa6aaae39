// @ts-check
// Each volume's own result of a change of several. The summary reports success only if every volume has succeeded.

import { withCommands } from './advice.js';
import { Refusal } from './api.js';
import { h } from './dom.js';
import { showOutcome } from './outcome.js';
import { redraw, refresh } from './state.js';
import { detail, state } from './table.js';
import { counted } from './words.js';

/**
 * @typedef {Api['Volume']} Volume
 * @typedef {{kind: keyof typeof LEVELS, words: string}} Result
 */

/** In the order in which they are listed. */
const LEVELS = { failed: 'down', unknown: 'warning', skipped: 'idle', waiting: 'idle', done: 'ok' };

/** @type {(kind: Result['kind']) => (words: string) => Result} */
const result = (kind) => (words) => ({ kind, words });
export const done = result('done');
export const failed = result('failed');
export const skipped = result('skipped');
export const waiting = result('waiting');

/**
 * @param {string} title
 * @param {Volume[]} volumes
 * @param {(volume: Volume) => Result} resultOf Asked at each draw, until the result is no longer `waiting`.
 * @param {{isSending?: () => boolean, stop?: () => void}} [sender]
 */
export function showResults(title, volumes, resultOf, sender) {
  const rows = volumes.map((volume) => ({ volume, ...waiting('') }));
  const view = () => {
    for (const row of rows) if (row.kind === 'waiting') Object.assign(row, resultOf(row.volume));
    const groups = Object.keys(LEVELS).map((kind) => rows.filter((it) => it.kind === kind)).filter((group) => group.length > 0);
    const has = (/** @type {Result['kind']} */ kind) => rows.some((it) => it.kind === kind);
    const level = has('failed') ? 'down' : has('unknown') || has('skipped') ? 'warning' : has('waiting') ? 'unknown' : 'ok';
    const counts = groups.map((group) => `${group.length} ${group[0].kind}`).join(', ');
    return [
      h('p.notice', { class: level, role: 'status' }, h('b', level === 'ok' ? `Done for ${counted(rows.length, 'volume')}` : `Of ${counted(rows.length, 'volume')}: ${counts}`)),
      h('ul.results', groups.flat().map(({ volume, kind, words }) =>
        h('li', { 'data-key': volume.name }, h('span', volume.name), state(LEVELS[kind], kind), detail(withCommands(words))))),
    ];
  };
  showOutcome({ title, view, ...sender });
}

/**
 * Changes one volume after another, and shows the results as they come. A refusal does not stop the others; a cluster that does not answer does.
 * @param {string} title
 * @param {Volume[]} volumes
 * @param {(volume: Volume) => Promise<Result | (() => Result)>} send Resolves to a function if the change goes on in the cluster.
 */
export function inTurn(title, volumes, send) {
  /** @type {Map<Volume, Result | (() => Result)>} */
  const results = new Map();
  let isStopped = false;
  /** @param {any} error */
  const ofError = (error) => {
    const words = [error.message, error.next].filter(Boolean).join('; ');
    if (error instanceof Refusal && /** @type {any} */ (error).status < 500) return failed(words);
    isStopped = true;
    return result('unknown')(words);
  };
  /** @param {Volume} volume */
  const resultOf = (volume) => {
    const known = results.get(volume) ?? waiting('');
    return typeof known === 'function' ? known() : known;
  };
  showResults(title, volumes, resultOf, { isSending: () => results.size < volumes.length, stop: () => (isStopped = true) });
  (async () => {
    for (const volume of volumes) {
      results.set(volume, isStopped ? skipped('not tried') : await send(volume).catch(ofError));
      redraw();
    }
    refresh();
  })();
}
