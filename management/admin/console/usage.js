// @ts-check
// The space of each site with its trend, and the I/O of the whole cluster.

import { activity } from './activity.js';
import { withCommands } from './advice.js';
import { chart } from './chart.js';
import { problem } from './dialog.js';
import { h } from './dom.js';
import { gauge } from './progress.js';
import { failure, need } from './state.js';
import { bytes, counted } from './words.js';

const CAPACITY = '/v1/capacity';

export function usage() {
  /** @type {Api['CapacityList'] | undefined} */
  const list = need(CAPACITY, 10000);
  return [
    h('h1', { tabindex: -1 }, 'Usage'),
    !list && failure(CAPACITY) && problem(failure(CAPACITY)),
    h('div.columns', { 'data-key': 'sites' }, list?.items.map(site)),
    activity(),
  ];
}

/** @param {Api['SiteCapacity']} capacity */
function site(capacity) {
  const { size_bytes: size, used_bytes: used, snapshot_bytes: snapshots, free_bytes: free, provisioned_bytes: provisioned } = capacity.space;
  const silent = capacity.nodes.filter((it) => !it.answers);
  const reported = size - silent.reduce((sum, it) => sum + it.space.size_bytes, 0);
  const parts = [
    { name: 'volumes', count: used - snapshots },
    { name: 'snapshots', count: snapshots, look: 'second' },
    { name: 'other files', count: Math.max(0, reported - free - used), look: 'pale' },
  ];
  const share = size > 0 ? `, ${Math.round((100 * provisioned) / size)} % of the disks` : '';
  return h('section.card.capacity', { 'data-key': capacity.domain },
    h('h2', capacity.domain, h('small', ` ${bytes(free)} of ${bytes(size)} free`)),
    gauge(size, parts),
    h('p', parts.map(({ name, count, look }) => h('span.legend', { class: look }, `${name} `, h('b', bytes(count))))),
    silent.length > 0 && h('p.notice.warning', `The figures leave out the data of ${counted(silent.length, 'silent node')}.`),
    capacity.warning && h('p.notice.warning.sentence', withCommands(capacity.warning)),
    h('dl',
      h('dt', 'Provisioned'), h('dd', bytes(provisioned) + share, typeof capacity.limit_bytes === 'number' && `; the limit is ${bytes(capacity.limit_bytes)}`),
      h('dt', 'Trend'), h('dd', trend(capacity))),
    history(capacity));
}

/** @param {Api['SiteCapacity']} capacity */
function trend({ growth_bytes_per_day: growth, days_left: days }) {
  if (typeof growth !== 'number') return 'known after the first hour';
  if (growth === 0) return 'steady';
  const full = typeof days === 'number' ? `; full in ${days > 999 ? 'over 999 days' : days === 0 ? 'less than a day' : counted(days, 'day')}` : '';
  return `${growth > 0 ? 'grows' : 'shrinks'} by ${bytes(Math.abs(growth))} a day${full}`;
}

/** @param {Api['SiteCapacity']} capacity */
function history({ history: samples = [] }) {
  const steps = samples.map((it, index) => ({ at_ms: it.at_ms, seconds: (it.at_ms - (samples[index - 1] ?? it).at_ms) / 1000, value: it.used_bytes }));
  return steps.length > 1 && chart('Volumes and snapshots, each hour', [{ name: 'last', steps, current: samples.at(-1)?.used_bytes }], bytes);
}
