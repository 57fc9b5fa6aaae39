// The first page: the verdict, the picture, a failover while it happens, and what is unprotected. What is well stays quiet.

import { volumePage } from './actions.js';
import { buttonFor, withCommands } from './advice.js';
import { h } from './dom.js';
import { failOver, receivedCopies } from './far.js';
import { outside } from './outside.js';
import { picture } from './picture.js';
import { need } from './state.js';
import { state } from './table.js';
import { progress } from './volume.js';
import { clock, counted, interval, listed, now, since } from './words.js';

const FINDINGS_MAX = 4;
const UNPROTECTED_MAX = 8;
/** A finished activation or deactivation stays on the page for so long, or a tenth of that if all is well. */
const RECENT_MS = 15 * 60 * 1000;

export function overview(status) {
  const volumes = need('/v1/volumes', 1000)?.items;
  const links = need('/v1/links');
  const update = need('/v1/clusterdomainupdates', 1000)?.items.at(-1);
  const recentMs = status.verdict.level === 'OK' ? RECENT_MS / 10 : RECENT_MS;
  return [
    verdict(status),
    update && (isRunning(update) || now() - update.created_ms < recentMs) && domainUpdate(update, status),
    status.domains.length > 0 && h('div.map', { 'data-key': 'map' }, picture(status, links, volumes), outside(status, volumes)),
    status.failover && status.site_loss.length > 1 && failoverPolicy(status.failover),
    unprotected(volumes ?? []),
  ];
}

function verdict(status) {
  const { level, findings } = status.verdict;
  const [first, ...others] = findings;
  const lost = status.protections?.find((it) => it.name === /domain-ctl failover protection (\w[\w.-]*\w|\w)/.exec(first?.next)?.[1]);
  return h('section.verdict', { class: level.toLowerCase() },
    h('h1', { tabindex: -1 }, state(level.toLowerCase(), level), ' ', first?.text ?? well(status)),
    first?.since_ms && h('p.quiet.sentence', since(first.since_ms)),
    first?.next && h('div.next', h('p', h('b', 'Next: '), withCommands(first.next)), buttonFor(first.next), lost && failOver(lost)),
    others.length > 0 && h('ul.findings',
      others.slice(0, FINDINGS_MAX).map((it) => h('li',
        state(it.level.toLowerCase(), [h('span.unseen', `${it.level}: `), it.text]),
        h('span.quiet', it.since_ms && ` ${since(it.since_ms)}`, it.next && it.next !== first.next && ['; next: ', withCommands(it.next)]))),
      others.length > FINDINGS_MAX && h('li.quiet', `${others.length - FINDINGS_MAX} more: `, h('code', 'domain-ctl status'))));
}

/** @param {Api['FailoverSettings']} policy */
function failoverPolicy({ automatic, after_ms: afterMs, auto_activate: activates, differing_nodes: differing }) {
  const text = automatic
    ? `A site that is silent for ${interval(Math.ceil(afterMs / 1000))} is deactivated, unless a volume would lose writes. `
      + `When it returns, ${activates ? 'it is activated again' : 'you activate it'}.`
    : 'If a site is lost, the other one takes over its volumes once you deactivate it.';
  return h('p.quiet.policy', { 'data-key': 'policy' },
    h('b', `Failover is ${automatic ? 'automatic' : 'manual'}. `), text,
    differing.length > 0 && ` It is configured differently on ${listed(differing)}.`,
    ' To change it: ', h('code', 'domain-ctl set cluster --failover'));
}

/** A far copy lags behind its source, so it does not count as in sync. */
function well(status) {
  if (status.volumes === 0) return 'The cluster is ready. It has no volumes yet.';
  const isSafe = status.site_loss.length > 1 && status.site_loss.every((it) => it.zero_data_loss && it.kvdb_goes_on);
  const copies = [...receivedCopies(status.protections).values()];
  const [own, former] = [status.volumes - copies.length, copies.filter((it) => it === 'former').length];
  return [
    own > 0 && `${counted(own, 'volume')} in sync.${isSafe ? ' Either site can fail without losing a write.' : ''}`,
    copies.length > former && `${counted(copies.length - former, 'far copy')}, updated asynchronously.`,
    former > 0 && `${counted(former, 'former far copy')}, no longer updated.`,
  ].filter(Boolean).join(' ');
}

const isRunning = (update) => ['Pending', 'InProgress'].includes(update.status);

function domainUpdate(update, status) {
  const name = update.cluster_domain;
  const isDeactivation = update.action === 'Deactivate';
  const level = { Successful: 'ok', Failed: 'down' }[update.status] ?? 'warning';
  const step = (stepLevel, title, detail) => h('li', { class: detail && 'long' }, state(stepLevel, title), detail && h('p.quiet', detail));
  const goal = isDeactivation
    ? { ok: `Proof that ${name} can no longer serve`, warning: `Waiting for proof that ${name} can no longer serve` }
    : { ok: `${name} has caught up with kvdb, and may serve`, warning: `${name} is catching up with kvdb` };
  const report = isDeactivation && need('/v1/failovers')?.items.find((it) => it.name === update.name);
  const sync = !isDeactivation && status.domains.find((domain) => domain.name === name)?.sync_status;
  const title = level === 'ok' ? `${name} was ${update.action.toLowerCase()}d` : `${isDeactivation ? 'Deactivating' : 'Activating'} ${name}`;
  return h('section.card.update', { 'data-key': update.name },
    h('h2', title),
    h('ol.steps',
      step('ok', `Recorded at ${clock(update.created_ms)}`, report?.automatic && 'By the automatic failover policy.'),
      step(level, goal[level] ?? 'Failed', update.reason || ((isDeactivation || level !== 'ok') && update.detail)),
      report && level === 'ok' && step(...outcome(report)),
      sync && level === 'ok' && (sync === 'InSync' ? step('ok', 'Its replicas are in sync') : step('warning', 'Its replicas are not in sync yet'))));
}

function outcome(report) {
  if (report.zero_data_loss) return ['ok', 'No acknowledged write was lost', report.rests_on && `This relies on ${report.rests_on}.`];
  const doubtful = report.volumes.filter((volume) => !volume.zero_data_loss);
  const verdicts = doubtful.slice(0, 3).map((volume) => `${volume.name}: ${volume.verdict}. `);
  return ['down', 'Writes may have been lost', [verdicts, 'See ', h('code', 'domain-ctl report failover')]];
}

function unprotected(volumes) {
  const lacking = volumes.filter((volume) => volume.unprotected_since_ms !== null);
  const isCopying = (volume) => volume.replicas.some((replica) => replica.state === 'Resyncing');
  lacking.sort((one, other) => isCopying(other) - isCopying(one) || one.unprotected_since_ms - other.unprotected_since_ms);
  return lacking.length > 0 && h('section.card.unprotected', { 'data-key': 'unprotected' },
    h('h2', `${counted(lacking.length, 'volume')} not in sync`),
    h('ul', lacking.slice(0, UNPROTECTED_MAX).map((volume) => h('li',
      h('p', h('a', { href: volumePage(volume.name) }, volume.name), ' ', h('span.quiet', since(volume.unprotected_since_ms))),
      h('div', volume.replicas.filter((it) => it.state !== 'InSync').map((it) => h('div.lag', h('span.chip', it.node), progress(it))))))),
    lacking.length > UNPROTECTED_MAX && h('a', { href: '#/volumes' }, `${lacking.length - UNPROTECTED_MAX} more`));
}
