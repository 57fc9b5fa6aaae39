// Small charts of latencies. The line is the mean, the pale line the slowest ten seconds; a gap means that nothing was timed.

import { h } from './dom.js';
import { need } from './state.js';
import { latency, now, span } from './words.js';

const [WIDTH, HEIGHT] = [300, 60];
/** A point is taken every ten seconds, and fetched as often. */
const CURRENT_MS = 35000;
const SHOWN_MS_MIN = 2 * 60 * 1000;

/** The series of a volume, or else of the nodes and links. */
export const latencies = (volume) => need(`/v1/latencies${volume ? `?${new URLSearchParams({ volume })}` : ''}`, 10000)?.items ?? [];

/** For a table's cell. */
export function sparkline(title, points) {
  return points?.length ? h('span.spark', drawing(title, points), current(points)) : h('span.quiet', '–');
}

export function chart(title, points) {
  return h('figure.chart',
    h('figcaption', title, h('b', current(points))),
    h('small', `up to ${latency(highest(points))}`),
    drawing(title, points),
    h('div.axis', h('small', `${span(shownMs(points) / 1000)} ago`), h('small', 'now')));
}

function drawing(title, points) {
  const [end, length, top] = [now(), shownMs(points), highest(points) * 1.1 || 1];
  const x = (ms) => Math.min(WIDTH, Math.max(0, WIDTH * (1 - (end - ms) / length))).toFixed(1);
  const trace = (field) => points.map((point, index) => {
    const begins = point.at_ms - point.seconds * 1000;
    const y = (HEIGHT * (1 - point[field] / top)).toFixed(1);
    const follows = index > 0 && begins - points[index - 1].at_ms < 5000;
    return `${follows ? '' : `M${x(begins)} ${y}`}L${x(point.at_ms)} ${y}`;
  }).join('');
  const label = `${title}: at most ${latency(highest(points))} in ${span(length / 1000)}`;
  return h('svg.plot', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
    h('path.worst', { d: trace('worst_us') }),
    h('path', { d: trace('mean_us') }));
}

const current = (points) => (now() - points.at(-1).at_ms < CURRENT_MS ? latency(points.at(-1).mean_us) : '–');
const highest = (points) => Math.max(...points.map((point) => point.worst_us));
const shownMs = (points) => Math.max(SHOWN_MS_MIN, now() - points[0].at_ms);
