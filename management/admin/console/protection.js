// @ts-check
// Which copies protect each volume, how old they are, and when a drill last proved them. Volumes without any come first.

import { repositoryPage, volumePage } from './actions.js';
import { h } from './dom.js';
import { farCopies, levelOf } from './far.js';
import { coverage } from './inventory.js';
import { repositories } from './outside.js';
import { allSchedules, schedules } from './schedules.js';
import { need } from './state.js';
import { detail, state, table } from './table.js';
import { replication } from './volume.js';
import { age, clock, counted } from './words.js';

/**
 * @typedef {Api['Volume']} Volume
 * @typedef {{ms?: number | null, by?: string | null, level?: string}} Copy The newest of its kind, and the source of the next one.
 */

/** @param {Api['Status']} status */
export function protection(status) {
  /** @type {Volume[] | undefined} */
  const volumes = need('/v1/volumes', 5000)?.items;
  const [snapshot, backup] = [scheduled('snapshot'), scheduled('backup')];
  const manual = allSchedules() && 'manual';
  const protections = new Map(status.protections?.map((it) => [it.name, levelOf(it)]));
  const damaged = new Set(repositories().filter((it) => it.damage).map((it) => it.name));
  /** @param {Volume} volume */
  const damage = ({ newest_backup: newest }) => newest && damaged.has(newest.repository) && { by: `${newest.repository} is damaged`, level: 'down' };
  /** @type {[string, (volume: Volume) => Copy, ((volume: Volume) => Api['Proof'] | undefined)?][]} */
  const kinds = [
    ['Snapshot', (it) => ({ ms: it.newest_snapshot_ms, by: it.newest_snapshot_ms ? manual : null, ...snapshot.get(it.name) })],
    ['Far copy', (it) => ({ ms: it.far_point?.at_ms, by: it.protection, level: protections.get(it.protection ?? '') }), (it) => proofOf(it, 'far-copy', it.protection)],
    ['Backup', (it) => ({ ms: it.newest_backup?.time_ms, by: it.newest_backup && manual, ...backup.get(it.name), ...damage(it) }), backupProof],
  ];
  /** @param {Volume} volume */
  const copies = (volume) => kinds.filter(([, of]) => of(volume).ms).map(([title]) => title.toLowerCase());
  const bare = volumes?.filter((it) => copies(it).length === 0).length ?? 0;
  return [
    h('h1', { tabindex: -1 }, 'Protection'),
    bare > 0 && h('p.notice.warning',
      h('b', `${counted(bare, 'volume')} ${bare === 1 ? 'has' : 'have'} no snapshot, far copy or backup. `),
      'Replicas survive the loss of a site, but not a mistake or the loss of the cluster.'),
    table({
      noun: 'volume',
      rows: volumes,
      none: 'There are no volumes yet.',
      pageRows: 20,
      columns: [
        {
          title: 'Volume',
          text: (it) => `${it.name} ${copies(it).length === 0 ? 'unprotected' : ''}`,
          cell: (it) => [h('a', { href: volumePage(it.name) }, it.name), copies(it).length === 0 && detail(state('warning', 'replicas only'))],
          order: (it) => `${Number(copies(it).length > 0)} ${it.name}`,
          look: 'name',
        },
        { title: 'Replicas', text: (it) => replicas(it)[1], cell: (it) => [state(...replicas(it)), siteProofs(it)], minor: true, look: 'whole' },
        ...kinds.map(([title, of, proof]) => ({
          title,
          text: (/** @type {Volume} */ it) => of(it).by ?? '',
          cell: (/** @type {Volume} */ it) => [cell(of(it)), proof && of(it).ms ? proven(proof(it)) : null],
          order: (/** @type {Volume} */ it) => of(it).ms ?? 0,
        })),
      ],
    }),
    farCopies(status.protections ?? []),
    schedules(),
    repositoryTable(volumes),
  ];
}

/**
 * The schedule that covers each volume with this action. A working one counts before a failing or suspended one.
 * @param {Api['ScheduleAction']} action
 */
function scheduled(action) {
  /** @type {Map<string, Copy>} */
  const found = new Map();
  for (const { name, plan, matched, suspended, runs } of allSchedules() ?? []) {
    if ((plan.action ?? 'snapshot') !== action) continue;
    const trouble = suspended ? 'suspended' : runs.findLast((it) => ['Succeeded', 'Failed'].includes(it.state))?.state === 'Failed' && 'failing';
    const copy = trouble ? { by: `${name} is ${trouble}`, level: 'warning' } : { by: name };
    for (const volume of matched) if (!trouble || !found.has(volume)) found.set(volume, copy);
  }
  return found;
}

/**
 * @param {Volume} volume
 * @returns {[string, string]}
 */
function replicas(volume) {
  const [level, words] = replication(volume);
  const sites = new Set(volume.replicas.map((it) => it.domain)).size;
  return level !== 'ok' ? [level, words] : sites > 1 ? ['ok', `in sync at ${sites} sites`] : ['idle', 'at one site'];
}

/**
 * @param {Volume} volume
 * @param {Api['CopyKind']} kind
 * @param {string | null} [name]
 */
const proofOf = (volume, kind, name) => volume.proofs?.find(({ copy }) => copy.kind === kind && copy.name === name);

/**
 * That of the newest backup's repository, unless a drill of another one has failed.
 * @param {Volume} volume
 */
const backupProof = (volume) =>
  volume.proofs?.find((it) => it.copy.kind === 'backup' && it.failed_ms) ?? proofOf(volume, 'backup', volume.newest_backup?.repository);

/** @param {Volume} volume */
function siteProofs(volume) {
  const proofs = volume.proofs?.filter((it) => it.copy.kind === 'site') ?? [];
  return proofs.length > 0 ? proofs.map((it) => proven(it, `${it.copy.name}: `)) : proven();
}

/**
 * When a drill last read this copy.
 * @param {Api['Proof']} [proof]
 */
function proven(proof, prefix = '') {
  if (proof?.failed_ms) return detail(h('span', { title: proof.problem }, state('warning', `${prefix}drill failed ${age(proof.failed_ms)} ago`)));
  return detail(proof?.passed_ms ? h('span', { title: clock(proof.passed_ms) }, `${prefix}proven ${age(proof.passed_ms)} ago`) : 'never proven');
}

/** @param {Copy} copy */
function cell({ ms, by, level = 'ok' }) {
  if (!ms && !by) return h('span.quiet', '–');
  const words = ms ? h('span.whole', { title: clock(ms) }, age(ms), h('span.minor', ' old')) : 'none yet';
  return [level === 'ok' ? words : state(level, words), detail(by)];
}

/** @param {Volume[] | undefined} volumes */
function repositoryTable(volumes) {
  const rows = repositories().map((it) => ({ ...it, ...coverage(it, volumes) }));
  return rows.length > 0 && table({
    noun: 'repository',
    title: 'Repositories',
    rows,
    none: '',
    columns: [
      { title: 'Name', text: (it) => `${it.name} ${it.url}`, cell: (it) => [h('a', { href: repositoryPage(it.name) }, it.name), detail(it.url)] },
      { title: 'Volumes', cell: (it) => [it.existing, detail(it.others)], order: (it) => it.existing, minor: true },
      { title: 'Newest', cell: (it) => (it.newestMs ? `${age(it.newestMs)} old` : 'none'), order: (it) => it.newestMs ?? 0 },
      {
        title: 'Checked',
        cell: (it) => (it.damage ? [state('down', 'damaged'), detail(it.damage)] : it.checked_ms ? clock(it.checked_ms) : 'never'),
        order: (it) => it.checked_ms ?? 0,
      },
    ],
  });
}
