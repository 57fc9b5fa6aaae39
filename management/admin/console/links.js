// The links between the sites, and to the witness.

import { withCommands } from './advice.js';
import { latencies, sparkline } from './chart.js';
import { h } from './dom.js';
import { need } from './state.js';
import { state, table } from './table.js';
import { latency } from './words.js';

const STATES = { Good: ['ok', 'good'], LatencyExceeded: ['warning', 'too slow'], Down: ['down', 'down'] };

export function links() {
  const list = need('/v1/links');
  const timed = latencies()?.items ?? [];
  // The round trip to a witness has no limit.
  const toWitness = (link) => ({ ...link, isVote: true, ...(link.state === 'LatencyExceeded' && { state: 'Good', reason: '' }) });
  const standing = (link) => STATES[link.state] ?? ['idle', 'unknown'];
  const name = (link) => [link.from, link.to].sort().join(' – ');
  // Both ends measure it. The one that has run longer knows more.
  const points = (link) => timed.filter((it) => name({ from: it.node, to: it.peer }) === name(link))
    .map((it) => it.points).sort((one, other) => one[0].at_ms - other[0].at_ms)[0];
  const trip = (title, field, minor) =>
    ({ title, minor, text: (it) => (it[field] === null ? '–' : latency(it[field])), order: (it) => it[field] ?? -1 });
  return [
    h('h1', { tabindex: -1 }, 'Links'),
    table({
      noun: 'link',
      rows: list && [...list.items, ...(list.to_witnesses ?? []).map(toWitness)],
      none: 'There are no links.',
      columns: [
        { title: 'Between', text: name, cell: (it) => h('b', name(it)) },
        { title: 'Carries', text: (it) => (it.isVote ? 'votes' : `writes, limit ${latency(it.max_rtt_us)}`), minor: true },
        {
          title: 'State',
          text: (it) => standing(it)[1],
          cell: (it) => [state(...standing(it)), it.reason && h('small.detail', withCommands([it.reason, it.next].filter(Boolean).join('; ')))],
        },
        trip('Median', 'p50_us', true),
        trip('p99', 'p99_us', true),
        { title: 'Probes lost', text: (it) => `${it.lost} of ${it.probes}`, order: (it) => it.lost, minor: true },
        {
          title: 'Round trip',
          cell: (it) => sparkline(`Round trip ${name(it)}`, points(it)),
        },
      ],
    }),
  ];
}
