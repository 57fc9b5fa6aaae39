// All volumes. Those in trouble come first.

import { createVolume, volumePage } from './actions.js';
import { deleted } from './deleted.js';
import { h } from './dom.js';
import { receivedCopies } from './far.js';
import { changeSeveral } from './several.js';
import { need } from './state.js';
import { chips, detail, state, table } from './table.js';
import { replication, service } from './volume.js';
import { bytes, pairs } from './words.js';

const BADNESS = { down: 0, warning: 1, ok: 2, idle: 2 };
const COPIES = { current: 'far copy, updated asynchronously', former: 'former far copy, no longer updated' };

export function volumes(status) {
  const sites = status.domains.filter((domain) => domain.role === 'data').map((domain) => domain.name);
  const primary = (volume) => volume.replicas.filter((it) => it.primary).map((it) => `${it.node} in ${it.domain}`)[0] ?? '–';
  const copies = receivedCopies(status.protections);
  const origin = (volume) => COPIES[copies.get(volume.name)] ?? (volume.origin ? `clone of ${volume.origin.volume}` : '');
  return [
    h('h1', { tabindex: -1 }, 'Volumes'),
    table({
      noun: 'volume',
      rows: need('/v1/volumes')?.items,
      // A new volume with the name of a selected one is not selected.
      key: (it) => String(it.id),
      onSelected: (selected) => changeSeveral(selected, sites),
      none: 'There are no volumes yet.',
      actions: createVolume(sites),
      first: 1,
      columns: [
        {
          title: 'Name',
          text: (it) => `${it.name} ${origin(it)} ${pairs(it.labels).join(' ')}`,
          cell: (it) => [h('a', { href: volumePage(it.name) }, it.name), detail(origin(it)), h('div.minor', chips(pairs(it.labels)))],
          look: 'name',
        },
        {
          title: 'State',
          text: (it) => service(it)[1],
          cell: (it) => brief(service(it)),
          order: (it) => BADNESS[service(it)[0]] * 6 + BADNESS[replication(it)[0]] * 2 + (it.service === 'Idle'),
        },
        { title: 'Replicas', text: (it) => replication(it)[1], cell: (it) => brief(replication(it)) },
        { title: 'Primary', text: primary, minor: true, look: 'whole' },
        { title: 'Size', text: (it) => bytes(it.bytes), order: (it) => it.bytes, minor: true, look: 'whole' },
        {
          title: 'Used',
          text: (it) => (it.used_bytes === undefined ? '–' : bytes(it.used_bytes)),
          order: (it) => it.used_bytes ?? -1,
          minor: true,
          look: 'whole',
        },
        { title: 'Snapshots', cell: (it) => it.snapshots || '–', order: (it) => it.snapshots ?? 0, minor: true },
      ],
    }),
    deleted(),
  ];
}

/** Only the longer words of a volume in trouble may wrap. */
const brief = ([level, words]) => h('span', { class: ['ok', 'idle'].includes(level) && 'whole' }, state(level, words));
