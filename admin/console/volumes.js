// All volumes. Those in trouble come first.

import { createVolume, volumePage } from './actions.js';
import { h } from './dom.js';
import { need } from './state.js';
import { state, table } from './table.js';
import { protection, service } from './volume.js';
import { bytes } from './words.js';

const BADNESS = { down: 0, warning: 1, ok: 2, idle: 2 };

export function volumes(status) {
  const sites = status.domains.filter((domain) => domain.role === 'data').map((domain) => domain.name);
  const primary = (volume) => volume.replicas.filter((it) => it.primary).map((it) => `${it.node} in ${it.domain}`)[0] ?? '–';
  return [
    h('h1', { tabindex: -1 }, 'Volumes'),
    table({
      noun: 'volume',
      rows: need('/v1/volumes')?.items,
      none: 'There are no volumes yet.',
      actions: createVolume(sites),
      first: 1,
      columns: [
        { title: 'Name', text: (it) => it.name, cell: (it) => h('a', { href: volumePage(it.name) }, it.name) },
        {
          title: 'State',
          text: (it) => service(it)[1],
          cell: (it) => state(...service(it)),
          order: (it) => BADNESS[service(it)[0]] * 6 + BADNESS[protection(it)[0]] * 2 + (it.service === 'Idle'),
        },
        { title: 'Protection', text: (it) => protection(it)[1], cell: (it) => state(...protection(it)) },
        { title: 'Primary', text: primary, minor: true },
        { title: 'Size', text: (it) => bytes(it.bytes), order: (it) => it.bytes, minor: true },
        { title: 'In sync on', text: (it) => it.in_sync.join(', '), minor: true },
      ],
    }),
  ];
}
