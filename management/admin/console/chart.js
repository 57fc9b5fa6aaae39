// @ts-check
// Small line charts over time. A gap means that nothing was measured.

import { h } from './dom.js';
import { need } from './state.js';
import { latency, now, span } from './words.js';

/**
 * @typedef {{at_ms: number, seconds: number, value: number}} Step An interval, by its end and its length.
 * @typedef {{name: string, steps: Step[], current?: number, look?: 'second' | 'pale'}} Line
 */

const [WIDTH, HEIGHT] = [300, 60];
/** A point is taken every ten seconds, and fetched as often. */
const CURRENT_MS = 35000;
const SHOWN_MS_MIN = 2 * 60 * 1000;
/** Intervals that are further apart are not joined. */
const GAP_MS = 5000;

/**
 * The series of a volume, or else of the nodes and links.
 * @param {string} [volume]
 * @param {number} [seconds] How far back; six hours by default.
 * @returns {Api['LatencyList'] | undefined}
 */
export function latencies(volume, seconds) {
  const query = String(new URLSearchParams({ ...volume && { volume }, ...seconds && { seconds: String(seconds) } }));
  return need(`/v1/latencies${query && `?${query}`}`, 10000);
}

/**
 * Mean latencies for a table's cell. The pale line is the slowest ten seconds.
 * @param {string} title
 * @param {Api['LatencyPoint'][]} [points]
 */
export function sparkline(title, points = []) {
  const last = points.at(-1);
  if (!last) return h('span.quiet', '–');
  /** @type {Line[]} */
  const lines = [
    { name: 'slowest', look: 'pale', steps: points.map((it) => ({ ...it, value: it.worst_us })) },
    { name: 'mean', steps: points.map((it) => ({ ...it, value: it.mean_us })) },
  ];
  return h('span.spark', drawing(title, lines, latency), now() - last.at_ms < CURRENT_MS ? latency(last.mean_us) : '–');
}

/**
 * @param {string} title
 * @param {Line[]} lines
 * @param {(value: number) => string} format
 */
export function chart(title, lines, format) {
  /** @param {Line} line */
  const legend = ({ name, current, look }) => h('span.legend', { class: look }, `${name} `, h('b', current === undefined ? '–' : format(current)));
  return h('figure.chart',
    h('figcaption', title, h('small', highest(lines) > 0 && `up to ${format(highest(lines))}`)),
    h('p', lines.map(legend)),
    drawing(title, lines, format),
    h('div.axis', h('small', `${span(shownMs(lines) / 1000)} ago`), h('small', 'now')));
}

/**
 * @param {string} title
 * @param {Line[]} lines
 * @param {(value: number) => string} format
 */
function drawing(title, lines, format) {
  const [end, length, top] = [now(), shownMs(lines), highest(lines) * 1.1 || 1];
  /** @param {number} ms */
  const x = (ms) => Math.min(WIDTH, Math.max(0, WIDTH * (1 - (end - ms) / length))).toFixed(1);
  /** @param {Step[]} steps */
  const trace = (steps) => steps.map((step, index) => {
    const begins = step.at_ms - step.seconds * 1000;
    const y = (HEIGHT * (1 - step.value / top)).toFixed(1);
    const follows = index > 0 && begins - steps[index - 1].at_ms < GAP_MS;
    return `${follows ? '' : `M${x(begins)} ${y}`}L${x(step.at_ms)} ${y}`;
  }).join('');
  const label = `${title}: at most ${format(highest(lines))} in ${span(length / 1000)}`;
  return h('svg.plot', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
    lines.map(({ steps, look }) => h('path', { class: look, d: trace(steps) })));
}

/** @param {Line[]} lines */
const highest = (lines) => Math.max(0, ...lines.flatMap((line) => line.steps.map((step) => step.value)));

/** @param {Line[]} lines */
const shownMs = (lines) => Math.max(SHOWN_MS_MIN, ...lines.map((line) => now() - (line.steps[0]?.at_ms ?? now())));
