// @ts-check
// Changes of several volumes. Each dialog names all of them, and results.js then shows how each one fared.

import { button, volumePath } from './actions.js';
import { change, read } from './api.js';
import { shortId, stamp } from './copies.js';
import { ask, typed } from './dialog.js';
import { repositories } from './outside.js';
import { done, failed, inTurn, showResults, skipped, waiting } from './results.js';
import { failure, need } from './state.js';
import { command, counted } from './words.js';

/** @typedef {Api['Volume']} Volume */

/**
 * @param {Volume[]} volumes
 * @param {string[]} sites
 */
export const changeSeveral = (volumes, sites) => [snapshot(volumes), backUp(volumes), label(volumes), relocate(volumes, sites), remove(volumes)];

/** @param {Volume[]} volumes */
const namesOf = (volumes) => volumes.map((it) => it.name);

/** @param {Volume[]} volumes */
const all = (volumes) => counted(volumes.length, 'volume');

/**
 * A shell loop, for a command that takes one volume.
 * @type {(volumes: Volume[], verb: string, words: string[], flags: object) => string}
 */
const forEach = (volumes, verb, words, flags) =>
  `for name in ${namesOf(volumes).join(' ')}; do ${command([verb, 'volume', 'NAME', ...words], flags).replace('NAME', () => '"$name"')}; done`;

/** @param {Volume[]} volumes */
function snapshot(volumes) {
  return button('Take snapshot', 'operator', 'plain', () => ask({
    title: `Take one snapshot of ${all(volumes)}`,
    text: 'The volumes stay in use. The snapshot holds all of them at one point in time, or it fails.',
    names: namesOf(volumes),
    fields: [{ name: 'name', label: 'Name', required: true, value: `group-${stamp()}z` }],
    command: ({ name, reason }) => command(['create', 'snapshot', name.trim() || 'NAME'], { volume: namesOf(volumes), reason }),
    run: async ({ name, reason }) => {
      /** @type {Api['SnapshotCreated']} */
      const created = await change('POST', '/v1/snapshots', { name: name.trim(), volumes: namesOf(volumes), reason });
      const path = `/v1/snapshots/${encodeURIComponent(created.name)}`;
      showResults(`Snapshot ${created.name}`, volumes, () => {
        const { state, reason: why } = (created.state !== 'Ready' && need(path, 1000)) || created;
        if (state === 'Ready') return done('in the snapshot');
        if (state === 'Failed' || failure(path)?.status === 404) return failed(why || 'the snapshot has failed');
        return waiting('the snapshot is being taken');
      });
    },
    button: 'Take',
  }));
}

/** @param {Volume[]} volumes */
function backUp(volumes) {
  const options = repositories().map(({ name }) => [name, name]);
  return options.length > 0 && button('Back up', 'operator', 'plain', () => ask({
    title: `Back up ${all(volumes)}`,
    text: 'The volumes stay in use. One job backs them up at one point in time.',
    names: namesOf(volumes),
    fields: [{ name: 'repository', label: 'Repository', options }],
    command: ({ repository, reason }) => command(['backup', 'volume', ...namesOf(volumes)], { repository, reason }),
    run: async ({ repository, reason }) => {
      const { id } = await change('POST', '/v1/backups', { repository, volumes: namesOf(volumes), reason });
      showResults(`Backup to ${repository}`, volumes, followBackup(id, repository));
    },
    button: 'Back up',
  }));
}

/**
 * A job can succeed without a volume, or fail after it has saved some. Only the backup itself says which it has.
 * @param {string} id The job's.
 * @param {string} repository
 * @returns {(volume: Volume) => import('./results.js').Result}
 */
function followBackup(id, repository) {
  /** @type {Api['Backup'] | undefined} */
  let backup;
  return ({ name }) => {
    /** @type {Api['Job'] | undefined} */
    const job = need(`/v1/jobs/${encodeURIComponent(id)}`, 1000);
    if (!job?.ended_ms) return waiting(`job ${id}: ${job?.reason || job?.stage || 'begun'}`);
    if (!job.backup) return failed(`job ${id} ${job.state.toLowerCase()}${job.reason && `: ${job.reason}`}`);
    const path = `/v1/backups/${job.backup}?${new URLSearchParams({ repository })}`;
    backup ??= need(path, 10000);
    if (!backup) return waiting(failure(path) ? `the backup can't be read: ${failure(path).message}` : 'reading the backup');
    if (backup.volumes.every((it) => it.name !== name)) return failed(job.reason || 'it was left out of the backup');
    // A job that failed with all its volumes saved has a fault that concerns each of them.
    return job.state === 'Succeeded' || backup.left_out?.length ? done(`in backup ${shortId(backup)}`) : failed(job.reason || `job ${id} ${job.state.toLowerCase()}`);
  };
}

/** @param {Volume[]} volumes */
function label(volumes) {
  /** @param {string} text */
  const edits = (text) => text.split(/[\s,]+/).filter(Boolean);
  return button('Labels', 'operator', 'plain', () => ask({
    title: `Labels of ${all(volumes)}`,
    text: 'Their other labels stay. Schedules and protections can select volumes by their labels.',
    names: namesOf(volumes),
    fields: [{ name: 'labels', label: 'Changes', required: true, hint: 'app=shop sets a label, and tier- removes one' }],
    isConfirmed: (it) => edits(it.labels).length > 0,
    command: (it) => forEach(volumes, 'label', edits(it.labels), { reason: it.reason }),
    run: async (it) => {
      const wrong = edits(it.labels).find((edit) => !/.=|.-$/.test(edit));
      if (wrong) throw new Error(`the label '${wrong}' is incomplete: write KEY=VALUE, or KEY- to remove one`);
      const labels = Object.fromEntries(edits(it.labels).map((edit) => (edit.includes('=') ? edit.split(/=(.*)/, 2) : [edit.slice(0, -1), null])));
      inTurn(`Labels of ${all(volumes)}`, volumes, async ({ name }) => {
        await change('POST', `${volumePath(name)}/labels`, { labels, reason: it.reason });
        return done('labels saved');
      });
    },
    button: 'Save',
  }));
}

/**
 * @param {Volume[]} volumes
 * @param {string[]} sites
 */
function relocate(volumes, sites) {
  const elsewhere = sites.find((site) => !volumes.some((volume) => volume.replicas.some((it) => it.primary && it.domain === site)));
  return sites.length > 1 && button('Relocate', 'operator', 'plain', () => ask({
    title: `Relocate ${all(volumes)}`,
    text: 'No data is lost. I/O pauses for a moment, and clients must reconnect at the new primary.',
    names: namesOf(volumes),
    fields: [{ name: 'to', label: 'To', value: elsewhere, options: sites.map((site) => [site, site]) }],
    command: ({ to, reason }) => forEach(volumes, 'relocate', [], { to, reason }),
    run: async ({ to, reason }) => inTurn(`Relocation to ${to}`, volumes, async ({ name }) =>
      followMove(await change('POST', `${volumePath(name)}/relocate`, { to, reason }), to)),
    button: 'Relocate',
  }));
}

/**
 * The cluster may give up a move that it has accepted.
 * @param {Api['ObservedVolume']} begun
 * @param {string} site
 */
function followMove(begun, site) {
  return () => {
    /** @type {Api['VolumeList'] | undefined} */
    const list = need('/v1/volumes');
    const volume = list?.observed.confirmed && list.observed.at_ms > begun.observed.at_ms ? list.items.find((it) => it.id === begun.id) : begun;
    if (!volume) return failed('the volume was deleted');
    const primary = volume.replicas.find((it) => it.primary);
    // `relocating` stays set until a client has connected at the new primary.
    if (volume.relocating && primary?.node !== volume.relocating.to) return waiting(`moving to ${volume.relocating.to}`);
    if (!primary) return skipped('it is idle, and opens where its next client connects');
    if (primary.domain !== site) return failed(`the move was given up, and ${primary.node} is its primary`);
    return volume.service === 'Serving' ? done(`served by ${primary.node}`) : waiting(volume.reason || `opening at ${primary.node}`);
  };
}

/** @param {Volume[]} volumes */
function remove(volumes) {
  const confirmation = typed(volumes.length === 1 ? volumes[0].name : all(volumes));
  return button('Delete', 'admin', 'plain', () => ask({
    title: `Delete ${all(volumes)}`,
    text: 'This deletes the volumes and their snapshots at both sites. While their data is kept, usually for a day, you can undelete them.',
    names: namesOf(volumes),
    fields: [confirmation.field],
    isConfirmed: confirmation.isConfirmed,
    command: ({ reason }) => command(['delete', 'volume', ...namesOf(volumes)], { reason }),
    run: async ({ reason }) => inTurn(`Deletion of ${all(volumes)}`, volumes, async ({ name, id }) => {
      // The API deletes by name, and the dialog may have been open for long.
      if ((await read(volumePath(name))).id !== id) return failed('another volume has this name now, and was left alone');
      await change('DELETE', `${volumePath(name)}?${new URLSearchParams({ reason })}`);
      return done('deleted');
    }),
    button: 'Delete',
    danger: true,
  }));
}
