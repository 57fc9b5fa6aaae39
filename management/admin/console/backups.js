// @ts-check
// The page of a repository, and the backups of a volume that no longer exists.

import { repositoryPage, volumePage } from './actions.js';
import { shortId } from './copies.js';
import { problem } from './dialog.js';
import { h } from './dom.js';
import { inventory, isForeign, originals, renew } from './inventory.js';
import { repositories } from './outside.js';
import { restoreFrom, timeOf } from './restore.js';
import { COSTLY_PERIOD_MS, failure, need } from './state.js';
import { detail, state, table } from './table.js';
import { age, bytes, clock, counted, listed } from './words.js';

const REPOSITORIES = '/v1/repositories';
/**
 * The search looks at every backup at each draw.
 * @type {WeakMap<Api['Backup'], string>}
 */
const searchTexts = new WeakMap();

/**
 * @param {Api['Status']} _
 * @param {string} name
 */
export function repository(_, name) {
  const shown = repositories().find((it) => it.name === name);
  const back = h('a.back', { href: '#/protection' }, 'Protection');
  const heading = h('h1', { tabindex: -1 }, `Backups in ${name}`);
  if (!shown) {
    const error = failure(REPOSITORIES) ?? (need(REPOSITORIES, 10000) && { message: `repository ${name} not found` });
    return [back, h('div.heading', heading), error ? problem(error) : h('p.quiet', 'Loading…')];
  }
  const [known, volumes] = [inventory(shown, true), allVolumes()];
  const { list, series, listedMs, error, isListing } = known;
  return [
    back,
    h('div.heading', heading,
      h('p.quiet', isListing ? 'Listing the backups…' : listedMs && `Listed at ${clock(listedMs)}`),
      h('div.buttons', h('button', { onclick: () => renew(known, shown), 'aria-disabled': isListing && 'true' }, 'List again'))),
    error && problem(error),
    shown.damage && problem({ message: `the repository is damaged: ${shown.damage}`, next: undefined }),
    Boolean(list?.unreadable) && h('p.notice.warning', `Not listed: ${counted(list?.unreadable, 'backup')} that this version can't read.`),
    (list || !error) && [volumeTable(series, volumes), backupTable(list?.items, volumes)],
  ];
}

/**
 * For the page of a volume that was not found. Nothing is shown if there is no repository.
 * @param {string} name
 */
export function formerBackups(name) {
  if (repositories().length === 0) return false;
  const path = `/v1/backups?${new URLSearchParams({ volume: name })}`;
  /** @type {Api['BackupList'] | undefined} */
  const list = need(path, COSTLY_PERIOD_MS, 'not found');
  return [
    failure(path) && h('p.notice.warning', `The backups can't be listed: ${failure(path).message}`),
    Object.entries(list?.problems ?? {}).map(([repository, why]) => h('p.notice.warning', `The backups in ${repository} can't be listed: ${why}`)),
    (list || !failure(path)) && backupTable(list?.items, allVolumes(), name),
  ];
}

/** @returns {Api['Volume'][] | undefined} */
const allVolumes = () => need('/v1/volumes', 5000)?.items;

/**
 * Volumes that no longer exist come first.
 * @param {import('./inventory.js').Series[] | undefined} series
 * @param {Api['Volume'][] | undefined} volumes
 */
function volumeTable(series, volumes) {
  const originalOf = originals(volumes ?? []);
  /** @param {import('./inventory.js').Series} it */
  const fate = ({ origin: [backup, volume] }) => {
    const original = originalOf(backup, volume);
    if (original) return original.name === volume.name ? '' : `now called ${original.name}`;
    return isForeign(backup) ? `of cluster ${backup.cluster}` : 'deleted';
  };
  /** @param {import('./inventory.js').Series} it */
  const newestMs = (it) => timeOf(it.newest, it.volume.name);
  return table({
    noun: 'volume',
    title: 'Volumes',
    rows: volumes && series,
    key: (it) => it.key,
    none: 'No volume has a backup here.',
    pageRows: 10,
    columns: [
      {
        title: 'Volume',
        text: (it) => `${it.volume.name} ${fate(it)}`,
        cell: (it) => [
          h('a', { href: volumePage(it.volume.name) }, it.volume.name),
          h('small.narrow', `newest backup ${age(newestMs(it))} old`),
          fate(it) && detail(state('idle', fate(it))),
        ],
        order: (it) => `${Number(fate(it) === '')} ${it.volume.name}`,
        look: 'name',
      },
      { title: 'Size', cell: (it) => bytes(it.volume.bytes), order: (it) => it.volume.bytes, minor: true, look: 'whole' },
      { title: 'Backups', cell: (it) => it.count.toLocaleString('en'), order: (it) => it.count, minor: true },
      { title: 'Newest', cell: (it) => `${age(newestMs(it))} old`, order: newestMs, minor: true, look: 'whole' },
      { title: '', cell: (it) => restoreFrom(it.newest, volumes ?? [], it.volume.name) },
    ],
  });
}

/**
 * @param {Api['Backup'][] | undefined} backups
 * @param {Api['Volume'][] | undefined} volumes
 * @param {string} [only] The volume whose backups these are.
 */
function backupTable(backups, volumes, only) {
  /** @param {Api['Backup']} it */
  const names = (it) => it.volumes.map((volume) => volume.name);
  /** @param {Api['Backup']} it */
  const notes = (it) => [it.set && `schedule ${it.set}`, isForeign(it) && `written by cluster ${it.cluster}`].filter(Boolean).join('; ');
  /** @param {Api['Backup']} it */
  const fault = (it) => (it.damaged ? 'damaged' : it.left_out?.length ? `partial: lacks ${listed(it.left_out)}` : '');
  /** @param {Api['Backup']} it */
  const time = (it) => timeOf(it, only ?? '');
  /** @param {Api['Backup']} it */
  const text = (it) => {
    if (!searchTexts.has(it)) searchTexts.set(it, [shortId(it), clock(time(it)), ...names(it), notes(it), fault(it)].join(' '));
    return searchTexts.get(it) ?? '';
  };
  /** @param {Api['Backup']} it */
  const content = (it) => (it.volumes.length === 1 ? names(it) : [counted(it.volumes.length, 'volume'), h('span.minor', detail(listed(names(it))))]);
  return table({
    noun: 'backup',
    title: 'Backups',
    rows: volumes && backups,
    key: (it) => `${it.repository} ${it.id}`,
    none: only ? 'No backup of a volume with this name was found.' : 'There are no backups yet.',
    descending: true,
    pageRows: 20,
    columns: [
      { title: 'Time', cell: (it) => [clock(time(it)), detail(`${age(time(it))} ago`)], order: time, minor: true, look: 'whole' },
      {
        title: 'Backup',
        text,
        cell: (it) => [
          h('b', shortId(it)), ' ',
          only ? ['in ', h('a', { href: repositoryPage(it.repository) }, it.repository)] : content(it),
          h('small.narrow', `${clock(time(it))}, ${age(time(it))} ago`),
          detail(notes(it)),
          fault(it) && detail(state(it.damaged ? 'down' : 'warning', fault(it))),
        ],
        look: 'name',
      },
      { title: 'Added data', cell: (it) => bytes(it.stored_bytes), order: (it) => it.stored_bytes, minor: true, look: 'whole' },
      { title: '', cell: (it) => it.volumes.length > 0 && restoreFrom(it, volumes ?? [], only) },
    ],
  });
}
