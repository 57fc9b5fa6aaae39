// @ts-check
// Taking, cloning, restoring and deleting a volume's snapshots and backups.

import { button, go, volumePage, volumePath } from './actions.js';
import { change } from './api.js';
import { ask, typed } from './dialog.js';
import { repositories } from './outside.js';
import { age, clock, command, listed, now } from './words.js';

/**
 * `doubt` says why a backup may be of another volume with the same name.
 * @typedef {{snapshot: Api['Snapshot'], backup?: undefined} | {backup: Api['Backup'], snapshot?: undefined}} Source
 * @typedef {Source & {atMs: number, doubt?: string}} Copy
 */

/** Enough of a backup's ID to name it, as `get backups` shows it. */
const ID_LENGTH = 8;
export const FORCE = { name: 'force', tick: true, label: 'Disconnect its clients', hint: 'Their I/O fails. It is safer to stop them first.' };

/** @param {Api['Volume']} volume */
export const isUsed = (volume) => volume.service !== 'Idle' || volume.published.length > 0 || (volume.attachments ?? []).length > 0;

/** @param {Api['Backup']} backup */
export const shortId = (backup) => backup.id.slice(0, ID_LENGTH);

/** The time in UTC, for a snapshot's name. */
export const stamp = () => new Date(now()).toISOString().replace(/[-:]|\..*/g, '').replace('T', '-');

/** @param {string} volume */
export function takeSnapshot(volume) {
  return button('Take snapshot', 'operator', 'plain', () => ask({
    title: `Take a snapshot of ${volume}`,
    text: 'The volume stays in use. The snapshot is as consistent as a disk after a power cut.',
    fields: [{ name: 'name', label: 'Name', required: true, value: `${volume.slice(0, 46)}-${stamp()}z` }],
    command: ({ name, reason }) => command(['create', 'snapshot', name.trim() || 'NAME'], { volume, reason }),
    run: ({ name, reason }) => change('POST', '/v1/snapshots', { name: name.trim(), volumes: [volume], reason }),
    button: 'Take',
  }));
}

/** @param {string} volume */
export function backUp(volume) {
  const options = repositories().map(({ name }) => [name, name]);
  return options.length > 0 && button('Back up', 'operator', 'plain', () => ask({
    title: `Back up ${volume}`,
    text: 'The volume stays in use. A job copies the blocks that the repository lacks.',
    fields: [{ name: 'repository', label: 'Repository', options }],
    command: ({ repository, reason }) => command(['backup', 'volume', volume], { repository, reason }),
    run: ({ repository, reason }) => change('POST', '/v1/backups', { repository, volumes: [volume], reason }).then(() => go('#/jobs')),
    button: 'Back up',
  }));
}

/**
 * @param {string} volume
 * @param {Copy} copy
 */
export function clone(volume, copy) {
  const { snapshot, backup } = copy;
  return button('Clone', backup ? 'admin' : 'operator', 'plain', () => ask({
    title: `Clone ${volume} from ${described(copy)}`,
    text: `The new volume has the content of ${when(copy)}. ${backup ? 'It takes clients once a job has downloaded it' : 'It is ready at once'}.`,
    warning: warning(copy),
    fields: [{ name: 'name', label: 'New volume', required: true, value: `${volume.slice(0, 57)}-clone` }],
    command: ({ name, reason }) => (backup
      ? command(['restore', 'volume', name.trim() || 'NAME'], { repository: backup.repository, backup: shortId(backup), volume, reason })
      : command(['create', 'volume', name.trim() || 'NAME'], { 'from-snapshot': snapshot.name, volume, reason })),
    run: async ({ name, reason }) => {
      await (backup
        ? restoreBackup(backup, { volumes: [{ name: name.trim(), from: volume }], reason })
        : change('POST', '/v1/volumes', { name: name.trim(), from_snapshot: snapshot.name, from_volume: volume, reason }));
      go(backup ? '#/jobs' : volumePage(name.trim()));
    },
    button: 'Clone',
  }));
}

/**
 * @param {Api['Volume']} shown
 * @param {Copy} copy
 */
export function restore(shown, copy) {
  const [volume, { snapshot, backup }] = [shown.name, copy];
  const others = companions(volume, copy);
  return button('Restore', 'admin', 'plain', () => ask({
    title: `Restore ${volume} from ${described(copy)}`,
    text: `The volume goes back to ${when(copy)}. Its present content is kept as a new snapshot.`
      + (others.length > 0 ? ` This does not restore ${listed(others)} from the same point in time.` : ''),
    warning: warning(copy),
    fields: [...(isUsed(shown) ? [FORCE] : []), typed(volume).field],
    isConfirmed: typed(volume).isConfirmed,
    command: ({ force, reason }) => command(['restore', 'volume', volume], {
      ...(backup ? { repository: backup.repository, backup: shortId(backup), 'in-place': true } : { snapshot: snapshot.name }), force, reason,
    }),
    run: ({ force = false, reason }) => (backup
      ? restoreBackup(backup, { volumes: [{ name: volume }], in_place: true, force, reason })
      : change('POST', `${volumePath(volume)}/restore`, { snapshot: snapshot.name, force, reason })),
    button: 'Restore',
    danger: true,
  }));
}

/**
 * @param {string} volume
 * @param {Copy & {snapshot: Api['Snapshot']}} copy
 */
export function deleteSnapshot(volume, copy) {
  const [{ name }, others] = [copy.snapshot, companions(volume, copy)];
  return button('Delete', 'admin', 'plain', () => ask({
    title: `Delete snapshot ${name}`,
    text: `This can't be undone.${others.length > 0 ? ` The snapshot is also deleted for ${listed(others)}.` : ''}`,
    command: ({ reason }) => command(['delete', 'snapshot', name], { reason }),
    run: ({ reason }) => change('DELETE', `/v1/snapshots/${encodeURIComponent(name)}?${new URLSearchParams({ reason })}`),
    button: 'Delete',
    danger: true,
  }));
}

/**
 * @param {Api['Backup']} backup
 * @param {Omit<Api['RestoreBackup'], 'backup'>} wanted
 */
export const restoreBackup = ({ repository, id }, wanted) =>
  change('POST', `/v1/repositories/${encodeURIComponent(repository)}/restore`, { backup: { id }, ...wanted });

/** @type {(volume: string, copy: Copy) => string[]} */
const companions = (volume, copy) => (copy.backup ?? copy.snapshot).volumes.map((it) => it.name).filter((name) => name !== volume);

/** @param {Copy} copy */
const described = (copy) => (copy.backup ? `backup ${shortId(copy.backup)}` : `snapshot ${copy.snapshot.name}`);

/** @param {Copy} copy */
const warning = ({ doubt }) => doubt && `This backup is ${doubt}. It may be of another volume with the same name.`;

/** @param {Copy} copy */
const when = ({ atMs }) => `${clock(atMs)}, ${age(atMs)} ago`;
