// @ts-check
// IOPS, throughput and latency percentiles, of one volume or of the cluster.

import { chart, latencies } from './chart.js';
import { h } from './dom.js';
import { redraw } from './state.js';
import { bytes, latency } from './words.js';

/**
 * @import { Line } from './chart.js'
 * @typedef {Api['LatencyPoint']} Point
 * @typedef {{point: Point, share: number}} Part A node's interval, and the share of a chart's step that it covers.
 */

/** A node ends an interval this often. */
const SAMPLE_MS = 10000;
/** Nodes merge older intervals to this length. */
const MERGED_MS = 120000;
/** A history up to this length has a step for each sample. */
const SHORT_MS = 20 * 60000;
const HOUR_MS = 3600000;
/** A longer history has a step for each hour. */
const LONG_MS = 6.5 * HOUR_MS;
const WEEK_SECONDS = 7 * 86400;

let showsWeek = false;

/** @param {string} [volume] Without one, all nodes together. */
export function activity(volume) {
  const list = latencies(volume, showsWeek ? WEEK_SECONDS : undefined);
  const timed = list?.items.filter((it) => ['write', 'read'].includes(it.kind) && it.points.length > 0) ?? [];
  const quiet = list ? `No client I/O in the last ${showsWeek ? 'week' : 'six hours'}.` : 'Loading…';
  const toggle = () => {
    showsWeek = !showsWeek;
    redraw();
  };
  return h('section.card', { 'data-key': 'activity' },
    h('div.heading',
      h('h2', 'I/O', !volume && h('small', ' of all volumes; latencies are those of the slowest node')),
      h('div.buttons', h('button', { onclick: toggle }, showsWeek ? 'Show six hours' : 'Show a week'))),
    list && timed.length > 0 ? h('div.charts', charts(timed, list.observed.at_ms)) : h('p.quiet', quiet));
}

/**
 * @param {Api['LatencySeries'][]} timed
 * @param {number} observedMs
 */
function charts(timed, observedMs) {
  const firstMs = Math.min(...timed.map((it) => it.points[0].at_ms));
  const spanMs = observedMs - firstMs;
  const stepMs = spanMs > LONG_MS ? HOUR_MS : spanMs > SHORT_MS ? MERGED_MS : SAMPLE_MS;
  /**
   * @param {string} name
   * @param {'write' | 'read'} kind
   * @param {(parts: Part[]) => number | undefined} measure
   * @param {Line['look']} [look]
   * @returns {Line}
   */
  const line = (name, kind, measure, look) => {
    const series = timed.filter((it) => it.kind === kind).map((it) => it.points);
    const latest = series.flatMap((points) => points.slice(-1)).filter((it) => observedMs - it.at_ms < SAMPLE_MS * 1.5);
    // The last ten seconds are left out, because some nodes have not sampled them yet.
    const steps = aligned(series.flat(), firstMs - SAMPLE_MS, observedMs - SAMPLE_MS, stepMs).flatMap(({ at_ms, parts }) => {
      const value = measure(parts);
      return value === undefined ? [] : [{ at_ms, seconds: stepMs / 1000, value }];
    });
    return { name, look, steps, current: measure(latest.map((point) => ({ point, share: 1 }))) };
  };
  /** @param {'count' | 'bytes'} field */
  const rates = (field) => [line('write', 'write', rate(field)), line('read', 'read', rate(field), 'second')];
  /** @param {'write' | 'read'} kind */
  const percentiles = (kind) => [line('p50', kind, slowest('p50_us')), line('p99', kind, slowest('p99_us'), 'second')];
  return [
    chart('IOPS', rates('count'), (count) => count.toLocaleString('en', { maximumFractionDigits: count < 10 ? 1 : 0 })),
    chart('Throughput', rates('bytes'), (count) => `${bytes(count)}/s`),
    chart('Write latency', percentiles('write'), latency),
    chart('Read latency', percentiles('read'), latency),
  ];
}

/**
 * Nodes sample at different moments. This spreads their intervals over common steps, oldest first.
 * @param {Point[]} points
 * @param {number} beginMs
 * @param {number} endMs
 * @param {number} stepMs
 */
function aligned(points, beginMs, endMs, stepMs) {
  // A node with a wrong clock must not make the list endless.
  const length = Math.min(Math.max(0, Math.ceil((endMs - beginMs) / stepMs)), 200);
  const steps = Array.from({ length }, (_, index) => ({ at_ms: endMs - (length - 1 - index) * stepMs, parts: /** @type {Part[]} */ ([]) }));
  for (const point of points) {
    const from = point.at_ms - point.seconds * 1000;
    const first = Math.max(0, length - Math.ceil((endMs - from) / stepMs));
    for (const step of steps.slice(first, first + Math.ceil(point.seconds * 1000 / stepMs) + 1)) {
      const overlapMs = Math.min(step.at_ms, point.at_ms) - Math.max(step.at_ms - stepMs, from);
      if (overlapMs > 0) step.parts.push({ point, share: overlapMs / stepMs });
    }
  }
  return steps;
}

/**
 * The sum per second. Unknown if an older node did not report the field.
 * @param {'count' | 'bytes'} field
 * @returns {(parts: Part[]) => number | undefined}
 */
const rate = (field) => (parts) => {
  const sum = parts.reduce((total, { point, share }) => total + (share * (point[field] ?? NaN)) / Math.max(point.seconds, 1), 0);
  return Number.isNaN(sum) ? undefined : sum;
};

/**
 * Percentiles of several nodes can't be added, so the highest counts.
 * @param {'p50_us' | 'p99_us'} field
 * @returns {(parts: Part[]) => number | undefined}
 */
const slowest = (field) => (parts) => {
  const known = parts.flatMap(({ point }) => point[field] ?? []);
  return known.length > 0 ? Math.max(...known) : undefined;
};
