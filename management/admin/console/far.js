// @ts-check
// Far copies: the table of protections, and the failover to this cluster.

import { button } from './actions.js';
import { withCommands } from './advice.js';
import { change } from './api.js';
import { ask, typed } from './dialog.js';
import { h } from './dom.js';
import { detail, state, table } from './table.js';
import { age, bytes, clock, command, listed, span } from './words.js';

/** @typedef {Api['Protection']} Protection */

/** @type {Record<Api['ProtectionRole'], string>} */
export const ROLES = {
  source: 'sends to',
  receiver: 'receives from',
  relocating: 'is relocating to',
  'handed-over': 'has handed over to',
  'failing-over': 'is failing over from',
  superseded: 'is superseded by',
};

/** @param {Protection} protection */
export const levelOf = ({ problems }) => (problems.some((it) => it.critical) ? 'down' : problems.length > 0 ? 'warning' : 'ok');

/**
 * The volumes here that are copies of a peer's, by name. A former copy has left its protection.
 * @param {Protection[]} [protections]
 */
export function receivedCopies(protections = []) {
  /** @type {Map<string, 'current' | 'former'>} */
  const found = new Map();
  for (const { role, volumes, former_volumes: former = [] } of protections) {
    if (!['source', 'relocating'].includes(role)) for (const name of volumes) found.set(name, 'current');
    for (const name of former) found.set(name, 'former');
  }
  return found;
}

/** @param {Protection[]} protections */
export function farCopies(protections) {
  /** @param {Protection} it */
  const role = (it) => `${ROLES[it.role] ?? it.role} ${it.peer ?? 'a removed peer'}`;
  /** @param {Protection} it */
  const newest = (it) => (it.far_point ? `${age(it.far_point.at_ms)} old` : 'none known');
  return protections.length > 0 && table({
    noun: 'protection',
    title: 'Far copies',
    rows: protections,
    none: '',
    pageRows: 10,
    columns: [
      { title: 'Protection', text: (it) => `${it.name} ${it.volumes.join(' ')}`, cell: (it) => [it.name, detail(listed(it.volumes))] },
      {
        title: 'This cluster',
        text: role,
        cell: (it) => [
          state(levelOf(it), role(it)),
          h('small.narrow', `newest point: ${newest(it)}`),
          it.problems.slice(0, 1).map(({ reason, next }) => detail(withCommands(`${reason}; ${next}`))),
        ],
      },
      {
        title: 'Newest point',
        cell: (it) => [newest(it), it.transfer && detail(underWay(it.transfer))],
        order: (it) => it.rpo_ms ?? Number.MAX_VALUE,
        minor: true,
      },
      { title: '', cell: (it) => failOver(it) },
    ],
  });
}

/** @param {Api['FarTransfer']} transfer */
const underWay = ({ behind_bytes: left, bytes_per_second: rate }) =>
  ['the next is on its way', left && `${bytes(left)} left`, rate && `${bytes(rate)}/s`].filter(Boolean).join(', ');

/**
 * The button, unless this cluster is the source already.
 * @param {Protection} protection
 * @param {number} [number] The point to offer first.
 */
export function failOver({ name, role, points }, number) {
  /** @type {(point: number | undefined, dry_run: boolean, reason: string) => Promise<Api['RoleChange']>} */
  const send = (point, dry_run, reason) => change('POST', `/v1/protections/${encodeURIComponent(name)}/failover`, { point, dry_run, reason });
  return ['receiver', 'superseded', 'handed-over'].includes(role) && button('Fail over', 'admin', 'plain', () => ask({
    title: `Fail over ${name} to this cluster`,
    text: 'This cluster becomes the source, and its volumes take clients.',
    fields: [
      {
        name: 'point',
        label: 'Go back to',
        value: String(number ?? ''),
        options: [
          ['', role === 'receiver' ? 'The newest point' : 'The present content'],
          ...points.toReversed().map((it) => [String(it.number), `Point ${it.number}, cut at ${clock(it.at_ms)}`]),
        ],
      },
      typed(name).field,
    ],
    plan: async ({ point, reason }) => {
      const plan = await send(point ? Number(point) : undefined, true, reason);
      return { heading: 'Dry run: nothing has changed yet', steps: [outcome(plan), ...plan.warnings.map(withCommands)], number: plan.point?.number };
    },
    isConfirmed: (values, planned) => typed(name).isConfirmed(values) && !planned.failure,
    // The point of the dry run counts, as on the command line: a newer one may have arrived since.
    command: ({ point, reason }, planned) => command(['failover', 'protection', name], { 'to-point': point || planned?.number?.toString(), reason }),
    run: ({ reason }, planned) => send(planned.number, false, reason),
    button: 'Fail over',
    danger: true,
  }));
}

/** @param {Api['RoleChange']} plan */
function outcome({ volumes, point, age_ms: ageMs }) {
  const content = point ? `back to point ${point.number}, cut at ${clock(point.at_ms)} and ${span((ageMs ?? 0) / 1000)} old` : 'opened as they are';
  return `${listed(volumes)}: ${content}.`;
}
