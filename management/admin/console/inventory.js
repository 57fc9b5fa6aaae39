// @ts-check
// The backups in each repository, and the volumes that they are of.
//
// A listing reads the whole repository, so it is not polled. It also stays out of `need`: a store that is down for a moment must not mark
// the whole overview as out of date.

import { read, session } from './api.js';
import { costlyTurn, redraw } from './state.js';
import { counted, now } from './words.js';

/**
 * @typedef {object} Series The backups of one volume under one name.
 * @property {string} key
 * @property {number} count
 * @property {Api['Backup']} newest
 * @property {Api['BackupVolume']} volume As it is in the newest backup.
 * @property {[Api['Backup'], Api['BackupVolume']]} origin Tells which volume this is. Only our own backup can name a far copy, so that counts first.
 *
 * @typedef {object} Inventory
 * @property {Api['BackupList']} [list]
 * @property {Series[]} [series]
 * @property {number} [listedMs]
 * @property {any} [error] Why the last listing failed. `list` is then an older one.
 * @property {boolean} [isListing]
 * @property {Api['Repository']} [seen] The repository when the last listing began.
 * @property {number} endedMs By `performance.now()`.
 * @property {number} restMs
 */

/** Other clusters and `delete backup` change a repository unnoticed. */
const WATCHED_PERIOD_MS = 10 * 60 * 1000;
const RETRY_MS = 60000;
/** As in state.js, a slow listing is repeated less often. */
const REST_PER_WORK = 4;

/** @type {Map<string, Inventory>} */
const inventories = new Map();

/**
 * What is known of a repository. It is listed once, and again when the number of volumes with a backup changes.
 * @param {Api['Repository']} repository
 * @param {boolean} [isWatched] Its backups are shown, so a new one renews the listing too.
 */
export function inventory(repository, isWatched = false) {
  const key = `${repository.name} ${repository.id}`;
  const known = inventories.get(key) ?? { endedMs: 0, restMs: 0 };
  inventories.set(key, known);
  const { seen, error } = known;
  const waitedMs = performance.now() - known.endedMs;
  const isOutdated = seen?.volumes !== repository.volumes
    || (isWatched && (seen.newest_backup_ms !== repository.newest_backup_ms || seen.checked_ms !== repository.checked_ms || waitedMs > WATCHED_PERIOD_MS));
  if (!document.hidden && (error ? waitedMs > RETRY_MS : isOutdated && waitedMs > known.restMs)) renew(known, repository);
  return known;
}

/**
 * @param {Inventory} known
 * @param {Api['Repository']} repository
 */
export async function renew(known, repository) {
  if (known.isListing) return;
  Object.assign(known, { isListing: true, seen: repository });
  redraw();
  const endTurn = await costlyTurn();
  const begunMs = performance.now();
  try {
    // A brief list would hide all but five volumes of each backup.
    const list = await read(`/v1/backups?${new URLSearchParams({ repository: repository.name })}`);
    Object.assign(known, { list, series: seriesOf(list), listedMs: now(), error: null });
  } catch (error) {
    known.error = error;
  }
  endTurn();
  Object.assign(known, { isListing: false, endedMs: performance.now(), restMs: REST_PER_WORK * (performance.now() - begunMs) });
  redraw();
}

/**
 * A function that finds the volume of this cluster that a backup was taken of. A name is not enough: another volume may have it by now.
 * @param {Api['Volume'][]} volumes
 * @returns {(backup: Api['Backup'], saved: Api['BackupVolume']) => Api['Volume'] | undefined}
 */
export function originals(volumes) {
  const cluster = session.identity.cluster_id;
  const byIdentity = new Map(volumes.map((it) => [`${cluster}-${it.id}-${it.created_ms}`, it]));
  const byName = new Map(volumes.map((it) => [it.name, it]));
  return (backup, { identity, name, number }) => {
    // A far copy has its source's identity, and a backup of version 0.3 has none.
    const namesake = backup.cluster_id === cluster && !identity?.startsWith(`${cluster}-`) ? byName.get(name) : undefined;
    return byIdentity.get(identity ?? '') ?? (namesake?.id === number ? namesake : undefined);
  };
}

/** @param {Api['Backup']} backup */
export const isForeign = (backup) => backup.cluster_id !== session.identity.cluster_id;

/**
 * How many existing volumes have a backup in the repository, and words for the others that have one.
 * @param {Api['Repository']} repository
 * @param {Api['Volume'][] | undefined} volumes
 */
export function coverage(repository, volumes) {
  const { series, list, error } = inventory(repository);
  if (!series || !volumes) return { existing: repository.volumes, others: error ? "its other backups can't be listed" : '', newestMs: repository.newest_backup_ms };
  const originalOf = originals(volumes);
  const existing = new Set(series.map((it) => originalOf(...it.origin)).filter(Boolean)).size;
  const absent = series.filter((it) => !originalOf(...it.origin));
  const foreign = absent.filter((it) => isForeign(it.origin[0])).length;
  const others = [absent.length > foreign && counted(absent.length - foreign, 'deleted volume'), foreign > 0 && `${counted(foreign, 'volume')} of other clusters`];
  return {
    existing,
    others: others.filter(Boolean).map((words) => `and ${words}`).join(' '),
    newestMs: repository.newest_backup_ms ?? list?.items.findLast((it) => !isForeign(it))?.time_ms,
  };
}

/** @param {Api['BackupList']} list */
function seriesOf({ items }) {
  /** @type {Map<string, Series>} */
  const found = new Map();
  for (const backup of items) {
    for (const volume of backup.volumes) {
      const key = `${volume.identity ?? `${backup.cluster_id}-${volume.number}`} ${volume.name}`;
      const older = found.get(key);
      /** @type {Series['origin']} */
      const origin = older && isForeign(backup) && !isForeign(older.origin[0]) ? older.origin : [backup, volume];
      found.set(key, { key, count: (older?.count ?? 0) + 1, newest: backup, volume, origin });
    }
  }
  return [...found.values()];
}
