// @ts-check
// The peers and repositories beside the picture of the sites, with the age of their newest copies.

import { repositoryPage } from './actions.js';
import { h } from './dom.js';
import { failOver, levelOf, ROLES } from './far.js';
import { coverage } from './inventory.js';
import { need } from './state.js';
import { state } from './table.js';
import { age, counted, since } from './words.js';

const CARDS_MAX = 4;
const PROTECTIONS_MAX = 3;
const LEVELS = ['down', 'warning', 'idle', 'ok'];

/** @returns {Api['Repository'][]} */
export const repositories = () => need('/v1/repositories', 10000)?.items ?? [];

/**
 * @param {Api['Status']} status
 * @param {Api['Volume'][] | undefined} volumes
 */
export function outside(status, volumes) {
  /** @type {Api['Peer'][]} */
  const peers = need('/v1/peers', 5000)?.items ?? [];
  const places = [...peers.map((it) => peer(it, status)), ...repositories().map((it) => repository(it, status, volumes))];
  places.sort((one, other) => LEVELS.indexOf(one.level) - LEVELS.indexOf(other.level));
  return places.length > 0 && h('section.outside', { 'aria-label': 'Peers and repositories' },
    places.slice(0, CARDS_MAX).map(({ kind, name, level, wires, lines }) => h('div', { 'data-key': `${kind} ${name}` },
      h('div.wires', wires.map((look) => h('div.wire', { class: look }))),
      h('article.card.site', { class: level }, h('h2', name, h('small', ` ${kind}`)), lines))),
    places.length > CARDS_MAX && h('a', { href: '#/protection' }, `${places.length - CARDS_MAX} more`));
}

/**
 * @param {Api['Peer']} peer
 * @param {Api['Status']} status
 */
function peer({ name, unreachable_since_ms: lostMs, has_answered: hasAnswered }, status) {
  const shared = (status.protections ?? []).filter((it) => it.peer === name);
  shared.sort((one, other) => LEVELS.indexOf(levelOf(one)) - LEVELS.indexOf(levelOf(other)) || one.name.localeCompare(other.name));
  const ways = [['source', 'rightwards'], ['receiver', 'leftwards']].filter(([role]) => shared.some((it) => it.role === role && it.problems.every((one) => !one.critical)));
  /** @param {Api['Protection']} it */
  const line = (it) => h('div.copy', { 'data-key': it.name },
    h('p', state(levelOf(it), it.name)),
    h('small', `this cluster ${ROLES[it.role] ?? it.role} ${name}`),
    h('small', it.far_point ? `newest point ${age(it.far_point.at_ms)} old` : 'no point at the receiver yet'),
    h('div.buttons', failOver(it)));
  return {
    kind: 'peer',
    name,
    level: lostMs ? 'down' : shared.length > 0 ? levelOf(shared[0]) : 'idle',
    wires: lostMs ? ['down'] : hasAnswered && ways.length > 0 ? ways.map(([, way]) => `flows ok ${way}`) : ['idle'],
    lines: [
      lostMs && h('p', state('down', `unreachable ${since(lostMs)}`)),
      shared.length === 0 ? h('small', 'No volume is copied') : shared.slice(0, PROTECTIONS_MAX).map(line),
      shared.length > PROTECTIONS_MAX && h('a', { href: '#/protection' }, `${shared.length - PROTECTIONS_MAX} more`),
    ],
  };
}

/**
 * @param {Api['Repository']} repository
 * @param {Api['Status']} status
 * @param {Api['Volume'][] | undefined} volumes
 */
function repository(repository, status, volumes) {
  const [{ name, damage }, { existing, others, newestMs }] = [repository, coverage(repository, volumes)];
  return {
    kind: 'repository',
    name,
    level: damage ? 'down' : newestMs ? 'ok' : 'idle',
    // The page does not know whether a repository is reachable now, so its wire does not flow.
    wires: [newestMs ? 'ok' : 'idle'],
    lines: [
      damage && h('p', state('down', 'damaged')),
      h('div.copy',
        h('p', newestMs ? `newest backup ${age(newestMs)} old` : others ? 'no backup by this cluster' : 'no backup yet'),
        h('a', { href: repositoryPage(name) }, h('small', `${existing} of ${counted(status.volumes, 'volume')}`, others && `, ${others}`))),
    ],
  };
}
