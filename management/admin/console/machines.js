// @ts-check
// The machines that hold data. Each of their disks is one node.

import { h } from './dom.js';
import { startMaintenance } from './maintenance.js';
import { gauge } from './progress.js';
import { chips, detail, state, table } from './table.js';
import { bytes, clock, counted, pairs } from './words.js';

/** @typedef {{name: string, disks: Api['Node'][]}} Machine */

/**
 * @param {Api['Node'][] | undefined} nodes
 * @param {Api['Status']} status
 */
export function machines(nodes, status) {
  /** @type {Map<string, Machine>} */
  const all = new Map();
  for (const node of nodes?.filter((it) => it.role === 'data') ?? []) {
    const name = node.machine ?? node.name;
    all.set(name, { name, disks: [...all.get(name)?.disks ?? [], node] });
  }
  /** @param {Machine} machine */
  const site = (machine) => machine.disks[0].domain;
  return table({
    noun: 'machine',
    title: 'Machines and their disks',
    rows: nodes && [...all.values()],
    none: 'No machine holds data yet.',
    columns: [
      {
        title: 'Machine',
        text: (it) => `${it.name} ${site(it)}`,
        cell: (it) => [
          h('b', it.name),
          detail(`${site(it)}, ${counted(it.disks.length, 'disk')}`),
          startMaintenance({ kind: 'machine', name: it.name, nodes: it.disks.map((node) => node.name) }, status),
        ],
      },
      {
        title: 'Disks',
        text: (it) => it.disks.flatMap((node) => [node.name, ...pairs(node.labels)]).join(' '),
        cell: (it) => h('div.disks', it.disks.map((node) => disk(node, status))),
      },
    ],
  });
}

/**
 * @param {Api['Node']} node
 * @param {Api['Status']} status
 */
function disk(node, status) {
  const [total, free] = [node.store_bytes_total, node.store_bytes_free ?? 0];
  const maintenance = status.maintenance?.find((it) => it.node === node.name);
  const isShort = status.node_problems?.some((it) => it.node === node.name && it.kind === 'space');
  return h('div', { 'data-key': node.name },
    h('p', node.name, ' ', node.answers ? total && h('small', `${bytes(free)} of ${bytes(total)} free`) : state('down', 'silent')),
    total && gauge(total, [{ name: 'used', count: total - free, look: isShort ? 'warning' : undefined }]),
    maintenance && detail(`in maintenance until ${clock(maintenance.until_ms)}`),
    chips([...pairs(node.labels), ...(node.encrypted ? ['encrypted'] : [])]));
}
