// All nodes.

import { withCommands } from './advice.js';
import { latencies, sparkline } from './chart.js';
import { h } from './dom.js';
import { machines } from './machines.js';
import { maintenances, startMaintenance } from './maintenance.js';
import { need } from './state.js';
import { state, table } from './table.js';
import { bytes, clock, spaced } from './words.js';

export function nodes(status) {
  const all = need('/v1/nodes')?.items;
  const timed = latencies()?.items ?? [];
  const trend = (title, kind) => {
    const points = (node) => timed.find((it) => it.node === node.name && it.kind === kind)?.points;
    return { title, minor: true, cell: (node) => sparkline(`${title} at ${node.name}`, points(node)), order: (node) => points(node)?.at(-1).mean_us ?? -1 };
  };
  return [
    h('h1', { tabindex: -1 }, 'Nodes'),
    maintenances(status, all),
    table({
      noun: 'node',
      rows: all,
      none: 'The cluster has not formed yet.',
      columns: [
        { title: 'Name', text: (it) => it.name, cell: (it) => [h('b', it.name), h('small.narrow', it.domain)] },
        { title: 'Site', text: (it) => it.domain, minor: true, look: 'whole' },
        {
          title: 'State',
          text: (it) => standing(it)[1],
          cell: (it) => [state(...standing(it)), it.reason && h('small.detail', withCommands([it.reason, it.next].filter(Boolean).join('; ')))],
        },
        { title: 'Role', text: (it) => it.role + (it.leader ? ', leads kvdb' : it.voter ? ', votes' : ''), minor: true },
        { title: 'Free', text: (it) => (it.store_bytes_total ? bytes(it.store_bytes_free) : '–'), order: (it) => it.store_bytes_free ?? -1, minor: true, look: 'whole' },
        { title: 'Clients', text: (it) => String(it.clients ?? '–'), minor: true },
        { title: 'Version', text: (it) => it.version ?? '–', minor: true },
        trend('Writes', 'write'),
        trend('Journal', 'journal'),
        { title: '', cell: (it) => startMaintenance({ kind: 'node', name: it.name, nodes: [it.name] }, status) },
      ],
    }),
    machines(all, status),
  ];
}

function standing(node) {
  if (!node.answers) return ['down', node.observed_at_ms ? `silent since ${clock(node.observed_at_ms)}` : 'silent'];
  if (node.domain_state !== 'Active') return ['idle', `site is ${spaced(node.domain_state)}`];
  return [node.reason ? 'warning' : 'ok', 'up'];
}
