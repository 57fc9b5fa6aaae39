// @ts-check
// The deleted volumes that can still be brought back.

import { button, go, volumePage } from './actions.js';
import { change } from './api.js';
import { ask } from './dialog.js';
import { need } from './state.js';
import { detail, table } from './table.js';
import { bytes, clock, command, listed } from './words.js';

const DELETED = '/v1/deletedvolumes';

/**
 * Nothing is shown while there are none.
 * @param {string} [name] Only those of this name.
 */
export function deleted(name) {
  /** @type {Api['DeletedVolume'][]} */
  const all = need(DELETED, 10000)?.items ?? [];
  const rows = all.filter((it) => name === undefined || it.name === name);
  return rows.length > 0 && table({
    noun: 'deleted volume',
    title: 'Deleted volumes',
    rows,
    key: (it) => String(it.id),
    none: '',
    first: 2,
    descending: true,
    pageRows: 10,
    columns: [
      { title: 'Name', text: (it) => it.name, look: 'name' },
      { title: 'Size', text: (it) => bytes(it.bytes), order: (it) => it.bytes, minor: true, look: 'whole' },
      { title: 'Deleted', cell: (it) => clock(it.deleted_ms), order: (it) => it.deleted_ms, minor: true, look: 'whole' },
      { title: 'Kept until', cell: (it) => [clock(it.kept_until_ms), detail(keptFor(it))], order: (it) => it.kept_until_ms },
      { title: '', cell: undelete },
    ],
  });
}

/** @param {Api['DeletedVolume']} volume */
function keptFor({ clones = [], held_snapshots: held = [] }) {
  if (held.length > 0) return `or longer, while snapshot ${listed(held)} is held`;
  return clones.length > 0 ? `or longer, for its clone ${listed(clones)}` : 'or less, if the space is needed';
}

/** @param {Api['DeletedVolume']} volume */
function undelete({ id, name }) {
  /** @param {string} text */
  const renamed = (text) => (text.trim() === name ? undefined : text.trim());
  return button('Undelete', 'operator', 'plain', () => ask({
    title: `Undelete ${name}`,
    text: 'The volume comes back with its data and its snapshots.',
    fields: [{ name: 'name', label: 'Name', value: name, required: true }],
    command: (it) => command(['undelete', 'volume', name], { id: String(id), as: renamed(it.name), reason: it.reason }),
    run: async (it) => {
      const volume = await change('POST', `${DELETED}/${id}/undelete`, { name: renamed(it.name), reason: it.reason });
      go(volumePage(volume.name));
    },
    button: 'Undelete',
  }));
}
