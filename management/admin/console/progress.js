// @ts-check
// Bars: the progress of long work, and how full a disk is.

import { h } from './dom.js';
import { bytes, span } from './words.js';

/** @param {Api['Progress']} progress */
export const percent = (progress) => Math.floor((100 * progress.done_bytes) / Math.max(progress.total_bytes, 1));

/**
 * @param {Api['Progress']} progress
 * @param {string} label For screen readers.
 */
export function bar(progress, label) {
  const { done_bytes: done, total_bytes: total, bytes_per_second: rate, seconds_left: left } = progress;
  return h('div.progress',
    h('progress', { max: 100, value: percent(progress), 'aria-label': label }),
    h('small', `${bytes(done)} of ${bytes(total)}`, rate > 0 && `, ${bytes(rate)}/s`, typeof left === 'number' && `, ${span(left)} left`));
}

/**
 * A bar of `total` bytes, filled from the left.
 * @param {number} total
 * @param {{name: string, count: number, look?: string}[]} parts
 */
export function gauge(total, parts) {
  const label = `${parts.map((it) => `${it.name} ${bytes(it.count)}`).join(', ')}, of ${bytes(total)}`;
  let end = 0;
  return h('svg.gauge', { viewBox: '0 0 100 1', preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
    parts.map(({ count, look }) => h('line', { class: look, x1: end, x2: (end += (100 * count) / Math.max(total, 1)), y1: 0.5, y2: 0.5 })));
}
