// @ts-check
// One volume's snapshots, far points and backups, newest first.

import { volumePage } from './actions.js';
import { session } from './api.js';
import { backUp, clone, deleteSnapshot, restore, shortId, takeSnapshot } from './copies.js';
import { h } from './dom.js';
import { failOver } from './far.js';
import { repositories } from './outside.js';
import { createSchedule } from './schedules.js';
import { COSTLY_PERIOD_MS, failure, need } from './state.js';
import { detail, state, table } from './table.js';
import { age, bytes, clock, now } from './words.js';

/**
 * @typedef {object} Entry
 * @property {'Snapshot' | 'Far point' | 'Backup'} kind
 * @property {number} atMs The time whose content it holds.
 * @property {string} name
 * @property {unknown[]} notes
 * @property {number | null} [size]
 * @property {() => unknown[]} buttons
 */

const KINDS = ['Snapshot', 'Far point', 'Backup'];
const STRIP_MS_MIN = 60000;

/**
 * @param {Api['Volume']} volume
 * @param {Api['Status']} status
 */
export function timeline(volume, status) {
  const query = new URLSearchParams({ volume: volume.name });
  const [snapshotsPath, backupsPath] = [`/v1/snapshots?${query}`, `/v1/backups?${query}`];
  const hasRepository = repositories().length > 0;
  /** @type {Api['SnapshotList'] | undefined} */
  const snapshots = need(snapshotsPath, 5000, `${volume.snapshots} ${volume.newest_snapshot_ms} ${volume.far_point?.number}`);
  /** @type {Api['BackupList'] | undefined} */
  const backups = hasRepository ? need(backupsPath, COSTLY_PERIOD_MS, volume.newest_backup?.id) : undefined;
  const protection = status.protections?.find((it) => it.name === volume.protection);
  const entries = [
    ...snapshots?.items.map((it) => ofSnapshot(it, volume, protection)) ?? [],
    ...backups?.items.map((it) => ofBackup(it, volume)) ?? [],
  ];
  const gaps = [
    failure(snapshotsPath) && `The snapshots can't be listed: ${failure(snapshotsPath).message}`,
    hasRepository && failure(backupsPath) && `The backups can't be listed: ${failure(backupsPath).message}`,
    ...Object.entries(backups?.problems ?? {}).map(([name, why]) => `The backups in ${name} can't be listed: ${why}`),
  ];
  const isListing = hasRepository && !backups && !failure(backupsPath);
  const isLoading = entries.length === 0 && !gaps.some(Boolean) && (!snapshots || isListing);
  return table({
    noun: 'copy',
    title: 'Timeline',
    rows: isLoading ? undefined : entries,
    key: (it) => `${it.kind} ${it.name}`,
    none: 'This volume has no snapshot, far point or backup here.',
    descending: true,
    pageRows: 10,
    actions: !volume.standby && [takeSnapshot(volume.name), backUp(volume.name), createSchedule(volume.name)],
    above: [
      gaps.filter(Boolean).map((gap) => h('p.notice.warning', gap)),
      entries.length > 0 && [isListing && h('p.quiet', 'Listing the backups…'), strip(entries)],
    ],
    columns: [
      { title: 'Time', text: (it) => clock(it.atMs), cell: (it) => [clock(it.atMs), detail(`${age(it.atMs)} ago`)], order: (it) => it.atMs, minor: true },
      {
        title: 'Copy',
        text: (it) => `${it.kind} ${it.name} ${it.notes.filter((note) => typeof note === 'string').join(' ')}`,
        cell: (it) => [
          h('span.kind', { class: `kind${KINDS.indexOf(it.kind)}` }, it.kind), ' ', it.name,
          h('small.narrow', `${clock(it.atMs)}, ${age(it.atMs)} ago`),
          detail(it.notes.filter(Boolean).map((note, index) => [index > 0 && '; ', note])),
        ],
      },
      { title: 'Own data', cell: (it) => (typeof it.size === 'number' ? bytes(it.size) : '–'), order: (it) => it.size ?? -1, minor: true },
      { title: '', cell: (it) => h('div.buttons', it.buttons()) },
    ],
  });
}

/**
 * A far point is a snapshot at both ends.
 * @param {Api['Snapshot']} snapshot
 * @param {Api['Volume']} volume
 * @param {Api['Protection']} [protection]
 * @returns {Entry}
 */
function ofSnapshot(snapshot, volume, protection) {
  const point = protection?.points.find((it) => it.snapshot === snapshot.name);
  const own = snapshot.volumes.find((it) => it.id === volume.id);
  const copy = { snapshot, atMs: point?.at_ms ?? snapshot.created_ms };
  const isHeld = (snapshot.holds ?? []).length > 0;
  return {
    kind: point ? 'Far point' : 'Snapshot',
    atMs: copy.atMs,
    name: snapshot.name,
    size: own?.exclusive_bytes,
    notes: [
      snapshot.state !== 'Ready' && state(snapshot.state === 'Failed' ? 'down' : 'warning', snapshot.state.toLowerCase()),
      snapshot.reason,
      point && protection && whereabouts(point, protection),
      snapshot.schedule && `schedule ${snapshot.schedule}`,
      snapshot.volumes.length > 1 && `one of ${snapshot.volumes.length} volumes`,
      !point && isHeld && `held (${snapshot.holds?.map((it) => it.tag).join(', ')})`,
      ...own?.clones.slice(0, 3).map((name) => ['cloned as ', h('a', { href: volumePage(name) }, name)]) ?? [],
    ],
    buttons: () => [
      snapshot.state === 'Ready' && [
        clone(volume.name, copy),
        volume.standby ? point && protection && failOver(protection, point.number) : restore(volume, copy),
      ],
      !point && !isHeld && deleteSnapshot(volume.name, copy),
    ],
  };
}

/**
 * @param {Api['ProtectionPoint']} point
 * @param {Api['Protection']} protection
 */
function whereabouts({ number, received_ms: receivedMs }, { peer, far_point: newest, role }) {
  const name = peer ?? 'its peer';
  if (receivedMs) return `point ${number}, received from ${name}`;
  if (role === 'receiver' || !newest || number < newest.number) return `point ${number}`;
  return `point ${number}, ${number === newest.number ? 'the newest' : 'not yet'} at ${name}`;
}

/**
 * A repository knows volumes by name, so a backup may be of another cluster's volume, or of a former one.
 * @param {Api['Backup']} backup
 * @param {Api['Volume']} volume
 * @returns {Entry}
 */
function ofBackup(backup, volume) {
  const doubt = backup.cluster_id !== session.identity.cluster_id ? `written by another cluster, ${backup.cluster}`
    : backup.time_ms < volume.created_ms ? 'older than this volume' : undefined;
  const copy = { backup, atMs: backup.time_ms, doubt };
  return {
    kind: 'Backup',
    atMs: copy.atMs,
    name: shortId(backup),
    size: backup.volumes.length === 1 ? backup.stored_bytes : null,
    notes: [
      `in ${backup.repository}`,
      backup.set && `schedule ${backup.set}`,
      backup.volumes.length > 1 && `one of ${backup.volumes.length} volumes`,
      doubt && state('warning', doubt),
    ],
    buttons: () => [clone(volume.name, copy), !volume.standby && restore(volume, copy)],
  };
}

/**
 * All entries on one time axis, in a lane for each kind.
 * @param {Entry[]} entries
 */
function strip(entries) {
  const oldestMs = entries.reduce((ms, it) => Math.min(ms, it.atMs), now() - STRIP_MS_MIN);
  const lane = (/** @type {string} */ kind, /** @type {number} */ index) => {
    const own = entries.filter((it) => it.kind === kind);
    const marks = new Set(own.map((it) => `M${Math.min(500, Math.round((500 * (it.atMs - oldestMs)) / (now() - oldestMs)))} 5h0`));
    return own.length > 0 && [
      h('small', `${kind}s`),
      h('svg', { viewBox: '0 0 500 10', preserveAspectRatio: 'none', role: 'img', 'aria-label': `${kind}s: ${own.length}`, class: `kind${index}` },
        h('line', { x1: 0, x2: 500, y1: 5, y2: 5 }), h('path', { d: [...marks].join('') })),
    ];
  };
  return h('div.card.strip', { 'data-key': 'strip' }, KINDS.map(lane), h('div.axis', h('small', `${age(oldestMs)} ago`), h('small', 'now')));
}
