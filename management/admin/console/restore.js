// @ts-check
// Restoring one volume of a backup, as a new volume or in place, and following the job.

import { button, volumePage } from './actions.js';
import { withCommands } from './advice.js';
import { FORCE, isUsed, restoreBackup, shortId } from './copies.js';
import { ask, problem, typed } from './dialog.js';
import { h } from './dom.js';
import { isForeign, originals } from './inventory.js';
import { standing } from './jobs.js';
import { showOutcome } from './outcome.js';
import { failure, need } from './state.js';
import { age, clock, command, listed, pairs } from './words.js';

/** @typedef {import('./dialog.js').Values} Values */

const NAME_LENGTH_MAX = 63;

/**
 * The time of one volume's data in a backup.
 * @param {Api['Backup']} backup
 * @param {string} volume
 */
export const timeOf = ({ later_times_ms: later = {}, time_ms: timeMs }, volume) => (Object.hasOwn(later, volume) ? later[volume] : timeMs);

/**
 * @param {Api['Backup']} backup
 * @param {Api['Volume'][]} volumes Those of this cluster.
 * @param {string} [offered] The volume of the backup to offer first.
 */
export function restoreFrom(backup, volumes, offered = backup.volumes[0].name) {
  /** @param {Values} values */
  const choice = ({ from = offered, how, name = '' }) => {
    const saved = backup.volumes.find((it) => it.name === from) ?? backup.volumes[0];
    const present = volumes.find((it) => it.name === from && !it.standby);
    const overwritten = how === 'in-place' ? present : undefined;
    return { saved, present, overwritten, target: overwritten?.name ?? name.trim() };
  };
  return button('Restore', 'admin', 'plain', () => ask({
    title: `Restore from backup ${shortId(backup)}`,
    text: (values) => {
      const { saved: { name }, overwritten } = choice(values);
      const when = `${clock(timeOf(backup, name))}, ${age(timeOf(backup, name))} ago`;
      const others = backup.volumes.map((it) => it.name).filter((it) => it !== name);
      return (overwritten
        ? `${name} goes back to ${when}. Its present content is kept as a new snapshot.`
        : `A new volume gets the content that ${name} had at ${when}. It takes clients once a job has downloaded it.`)
        + (others.length > 0 ? ` This does not restore ${listed(others)} from the same point in time.` : '');
    },
    warning: (values) => {
      const { saved, overwritten } = choice(values);
      const isNamesake = overwritten && originals(volumes)(backup, saved) !== overwritten;
      return [
        backup.damaged && 'The last check found this backup damaged.',
        isForeign(backup) && `This backup was written by another cluster, ${backup.cluster}.`,
        isNamesake && `It ${isForeign(backup) ? 'may be' : 'is'} of another volume with the same name, not of the present ${saved.name}.`,
      ].filter(Boolean).join(' ');
    },
    fields: (entered) => {
      const { saved, present, overwritten } = choice(entered);
      const labels = pairs(saved.labels);
      const rivals = [originals(volumes)(backup, saved), volumes.find((it) => it.name === saved.name)];
      const isBeside = rivals.some((it) => it && pairs(it.labels).some((pair) => labels.includes(pair)));
      const fate = isBeside ? 'It gets no labels, so it joins none of the original\'s schedules and protections.'
        : `It gets the labels ${listed(labels)}, so schedules and protections may select it, unless an earlier restore has them.`;
      const hint = labels.length > 0 ? fate : undefined;
      return [
        ...backup.volumes.length > 1 ? [{ name: 'from', label: 'Volume', value: offered, options: backup.volumes.map((it) => [it.name, it.name]) }] : [],
        ...present ? [{ name: 'how', label: 'Restore it', options: [['beside', 'As a new volume'], ['in-place', 'In place: overwrite it']] }] : [],
        ...overwritten
          ? [...isUsed(overwritten) ? [FORCE] : [], typed(saved.name).field]
          : [{ name: 'name', label: 'New volume', required: true, value: freeName(saved.name, volumes), hint }],
      ];
    },
    isConfirmed: (values) => !choice(values).overwritten || typed(choice(values).target).isConfirmed(values),
    command: (values) => {
      const { saved, overwritten, target } = choice(values);
      return command(['restore', 'volume', target || 'NAME'], {
        repository: backup.repository, backup: shortId(backup), volume: saved.name, 'in-place': Boolean(overwritten), force: values.force, reason: values.reason,
      });
    },
    run: async (values) => {
      const { saved, overwritten, target } = choice(values);
      const wanted = { volumes: [{ name: target, from: saved.name }], in_place: Boolean(overwritten), force: values.force, reason: values.reason };
      follow(await restoreBackup(backup, wanted), target);
    },
    button: (values) => (choice(values).overwritten ? 'Overwrite' : 'Restore'),
    danger: (values) => Boolean(choice(values).overwritten),
  }));
}

/**
 * The volume's own name if that is free.
 * @param {string} name
 * @param {Api['Volume'][]} volumes
 */
function freeName(name, volumes) {
  const taken = new Set(volumes.map((it) => it.name));
  let free = name;
  for (let number = 1; taken.has(free); number++) {
    const suffix = number === 1 ? '-restored' : `-restored-${number}`;
    free = name.slice(0, NAME_LENGTH_MAX - suffix.length) + suffix;
  }
  return free;
}

/**
 * @param {Api['BackupRestoreBegun']} begun
 * @param {string} volume
 */
function follow({ job: id, notes, before }, volume) {
  const path = `/v1/jobs/${encodeURIComponent(id)}`;
  showOutcome({
    title: `Restore of ${volume}`,
    view: () => {
      /** @type {Api['Job'] | undefined} */
      const job = need(path, 1000);
      return [
        h('div', { role: 'status' }, job ? standing(job) : h('p.quiet', 'Loading…')),
        failure(path) && problem(failure(path)),
        notes.map((note) => h('p.notice.warning.sentence', withCommands(note))),
        before && h('p', `The previous content is kept as snapshot ${before}.`),
        job?.state === 'Succeeded' && h('p', h('a', { href: volumePage(volume) }, `Open ${volume}`)),
        !job?.ended_ms && h('p.quiet', `Job ${id} goes on if you close this. `, h('a', { href: '#/jobs' }, 'All jobs')),
      ];
    },
  });
}
