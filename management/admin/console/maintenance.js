// @ts-check
// The maintenance of a node or a machine: starting, extending and ending it, and whether its nodes can be stopped.

import { button } from './actions.js';
import { withCommands } from './advice.js';
import { change, read } from './api.js';
import { ask } from './dialog.js';
import { h } from './dom.js';
import { need } from './state.js';
import { state } from './table.js';
import { clock, command, counted, interval, listed, now, span } from './words.js';

/** @typedef {{kind: 'node' | 'machine', name: string, nodes: string[]}} Subject */

const CLIENTS = '/v1/clients';
const DURATIONS = [['900', '15 minutes'], ['3600', '1 hour'], ['14400', '4 hours'], ['86400', '1 day'], ['604800', '7 days']];

/**
 * The button, unless all its nodes are in maintenance.
 * @param {Subject} subject
 * @param {Api['Status']} status
 */
export function startMaintenance(subject, status) {
  const running = (status.maintenance ?? []).filter((it) => subject.nodes.includes(it.node));
  return running.length < subject.nodes.length && button('Maintenance', 'operator', 'plain', () => ask({
    title: `Start the maintenance of ${subject.kind} ${subject.name}`,
    text: 'Its primaries move away, and its replicas are not rebuilt while it is down. The cluster then checks whether you can stop it.',
    plan: async () => ({ heading: 'Its state now', steps: await work(subject) }),
    ...forDuration(subject, running),
    button: 'Start',
  }));
}

/**
 * A card for each machine that is in maintenance as a whole, and for each other node in maintenance.
 * @param {Api['Status']} status
 * @param {Api['Node'][] | undefined} nodes
 */
export function maintenances(status, nodes) {
  const all = status.maintenance ?? [];
  /** @type {Map<string, Subject>} */
  const subjects = new Map();
  for (const { node, machine } of nodes ? all : []) {
    const disks = nodes?.filter((it) => (it.machine ?? it.name) === machine).map((it) => it.name) ?? [];
    const isWhole = disks.length > 1 && disks.every((disk) => all.some((it) => it.node === disk));
    if (isWhole) subjects.set(`machine ${machine}`, { kind: 'machine', name: machine, nodes: disks });
    else subjects.set(`node ${node}`, { kind: 'node', name: node, nodes: [node] });
  }
  return [...subjects].map(([title, subject]) => {
    const running = all.filter((it) => subject.nodes.includes(it.node));
    const untilMs = Math.min(...running.map((it) => it.until_ms));
    return h('section.card.maintenance', { 'data-key': title },
      h('div.heading',
        h('h2', `Maintenance of ${title}`),
        h('p.quiet', `until ${clock(untilMs)} (${span((untilMs - now()) / 1000)} left)`),
        h('div.buttons', extend(subject, running), end(subject))),
      readiness(subject, running, status));
  });
}

/**
 * @param {Subject} subject
 * @param {Api['Maintenance'][]} running
 * @param {Api['Status']} status
 */
function readiness({ name, nodes }, running, status) {
  const obstacles = [...new Set(running.flatMap((it) => it.obstacles))];
  const moving = running.reduce((sum, it) => sum + it.moving, 0);
  const entering = clientsThrough(nodes, need(CLIENTS, 5000));
  const verdict = () => {
    // main.js sets this level when the status is old.
    if (!status.observed.confirmed || String(status.verdict?.level) === 'UNKNOWN') return state('warning', `It is not known whether ${name} can be stopped`);
    if (obstacles.length > 0) return state('down', `Stopping ${name} would interrupt service`);
    if (moving > 0) return state('warning', `Wait: ${counted(moving, 'primary')} still moving away`);
    return nodes.every((it) => status.nodes_silent.includes(it)) ? state('idle', `${name} does not answer`) : state('ok', `You can stop ${name} now`);
  };
  return [
    h('p', { role: 'status' }, verdict()),
    obstacles.length > 0 && h('ul', obstacles.map((it) => h('li', withCommands(it)))),
    entering.length > 0 && h('p.notice.warning',
      `Clients of ${listed(entering)} still connect through ${name}. One that knows no other address has no disk while ${name} is stopped.`),
  ];
}

/**
 * The API has no dry run of a maintenance, so this shows what runs there.
 * @param {Subject} subject
 */
async function work({ nodes }) {
  /** @type {[Api['VolumeList'], Api['NbdClientList']]} */
  const [volumes, clients] = await Promise.all([read('/v1/volumes'), read(CLIENTS)]);
  const served = volumes.items.filter((it) => nodes.includes(it.primary ?? '')).map((it) => it.name);
  const entering = clientsThrough(nodes, clients);
  return [
    served.length > 0 ? `It is the primary of ${listed(served)}. A move pauses I/O; attached devices follow, and other clients must reconnect.` : 'It is the primary of no volume.',
    ...entering.length > 0 ? [`Clients of ${listed(entering)} connect through it.`] : [],
  ];
}

/**
 * The names of the volumes whose clients are connected to these nodes.
 * @param {string[]} nodes
 * @param {Api['NbdClientList']} [clients]
 */
const clientsThrough = (nodes, clients) => [...new Set(clients?.items.filter((it) => nodes.includes(it.via ?? it.node)).map((it) => it.volume))];

/**
 * @param {Subject} subject
 * @param {Api['Maintenance'][]} running
 */
const extend = (subject, running) => button('Extend', 'operator', 'plain', () => ask({
  title: `Extend the maintenance of ${subject.kind} ${subject.name}`,
  text: 'Primaries that are still there move away.',
  ...forDuration(subject, running),
  button: 'Extend',
}));

/** @param {Subject} subject */
const end = (subject) => button('End', 'operator', 'plain', () => ask({
  title: `End the maintenance of ${subject.kind} ${subject.name}`,
  text: 'If it is down, it raises alerts again, and its replicas may be rebuilt elsewhere. Primaries do not move back.',
  command: ({ reason }) => command(['maintenance', subject.kind, subject.name], { end: true, reason }),
  run: ({ reason }) => send(subject, 0, reason),
  button: 'End',
}));

/**
 * The time counts from now, so the offered one ends after the running maintenance.
 * @param {Subject} subject
 * @param {Api['Maintenance'][]} running
 * @returns {Pick<import('./dialog.js').Change, 'fields' | 'warning' | 'command' | 'run'>}
 */
function forDuration(subject, running) {
  const untilMs = Math.max(0, ...running.map((it) => it.until_ms));
  /** @param {string} seconds */
  const shortens = (seconds) => now() + 1000 * Number(seconds) < untilMs;
  const [value] = DURATIONS.slice(1).find(([seconds]) => !shortens(seconds)) ?? DURATIONS[DURATIONS.length - 1];
  return {
    fields: [{ name: 'seconds', label: 'From now, for', value, options: DURATIONS }],
    warning: ({ seconds }) => (shortens(seconds) ? `This shortens the maintenance, which lasts until ${clock(untilMs)} now.` : undefined),
    command: ({ seconds, reason }) => command(['maintenance', subject.kind, subject.name], { for: interval(Number(seconds)), reason }),
    // The cards are at the top of the page.
    run: ({ seconds, reason }) => send(subject, Number(seconds), reason).then(() => setTimeout(() => scrollTo(0, 0))),
  };
}

/** @type {(subject: Subject, seconds: number, reason: string) => Promise<Api['MaintenanceList']>} */
const send = ({ kind, name }, seconds, reason) => change('POST', '/v1/maintenance', { name, machine: kind === 'machine', seconds, reason });
