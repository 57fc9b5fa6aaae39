// One volume: `domain-ctl explain volume` with pictures.

import { deleteVolume, expandVolume, labelVolume, relocateVolume, volumePage, volumePath } from './actions.js';
import { activity } from './activity.js';
import { buttonFor, withCommands } from './advice.js';
import { formerBackups } from './backups.js';
import { deleted } from './deleted.js';
import { problem } from './dialog.js';
import { h } from './dom.js';
import { bar, percent } from './progress.js';
import { failure, need } from './state.js';
import { chips, state } from './table.js';
import { timeline } from './timeline.js';
import { bytes, clock, pairs, since, spaced } from './words.js';

const SERVICE = {
  Idle: ['idle', 'idle'],
  Serving: ['ok', 'serving'],
  Opening: ['warning', 'opening'],
  Frozen: ['down', 'I/O waits'],
  Stopped: ['down', 'stopped'],
  Unknown: ['down', 'primary is silent'],
};

export function service(volume) {
  if (volume.half_restored) return ['down', 'half restored'];
  if (volume.restore && ['Idle', 'Opening', 'Serving'].includes(volume.service)) return ['warning', 'restoring'];
  if (volume.standby && ['Idle', 'Opening', 'Serving'].includes(volume.service)) return ['idle', 'standby'];
  return SERVICE[volume.service] ?? ['warning', spaced(volume.service)];
}

export function replication(volume) {
  if (volume.sync_status === 'InSync') return ['ok', 'in sync'];
  const copy = volume.replicas.find((replica) => replica.state === 'Resyncing');
  if (copy) return ['warning', `resyncing, ${percent(copy)} %`];
  if (volume.sync_status === 'SyncStatusUnknown') return ['warning', 'unknown'];
  return ['warning', volume.unprotected_since_ms ? `not in sync since ${clock(volume.unprotected_since_ms)}` : 'not in sync'];
}

/** What a replica lacks, or how far its resync is. */
export function progress(replica) {
  if (replica.state !== 'Resyncing') {
    const lack = replica.dirty_bytes ? `lacks up to ${bytes(replica.dirty_bytes)}` : 'is not in sync';
    return h('small', replica.state === 'Unknown' ? 'its state is unknown' : lack);
  }
  return bar(replica, `Resync of ${replica.node}`);
}

export function volume(status, name) {
  const shown = need(volumePath(name));
  const explanation = need(`${volumePath(name)}/explain`);
  const error = failure(volumePath(name));
  const back = h('a.back', { href: '#/volumes' }, 'Volumes');
  const heading = h('h1', { tabindex: -1 }, name);
  if (error?.status === 404) return [back, h('div.heading', heading), problem(error), deleted(name), formerBackups(name)];
  if (!shown) return [back, h('div.heading', heading), error ? problem(error) : h('p.quiet', 'Loading…')];
  return [
    back,
    h('div.heading', heading, h('p', state(...service(shown)), state(...replication(shown))),
      h('div.buttons', relocateVolume(shown), expandVolume(shown), labelVolume(shown), deleteVolume(shown))),
    shown.restore?.progress && bar(shown.restore.progress, `Restore of ${name}`),
    wayOfAWrite(shown, status),
    explanation && explained(explanation, shown),
    timeline(shown, status),
    activity(name),
    settings(shown),
  ];
}

/** Clients, primary and the other replicas in a row, with a mark where the I/O stops. */
function wayOfAWrite(shown, status) {
  const isSilent = (replica) => status.nodes_silent.includes(replica.node);
  const primary = shown.replicas.find((replica) => replica.primary);
  const flows = shown.service === 'Serving';
  const wire = (level, words) => h('div.hop', h('div.wire.rightwards', { class: `${level} ${level === 'ok' && flows ? 'flows' : ''}` }), h('small', words));
  const box = (replica) => {
    const level = isSilent(replica) || replica.fault ? 'down' : replica.state === 'InSync' ? 'ok' : 'warning';
    return h('div.card.site', { class: level },
      h('h2', replica.node, h('small', ` in ${replica.domain}`)),
      h('p', state(level, `${replica.primary ? 'primary' : 'replica'}, ${isSilent(replica) ? 'does not answer' : spaced(replica.state)}`)),
      replica.state !== 'InSync' && !replica.primary && progress(replica),
      replica.reason && h('small', replica.reason));
  };
  const hopTo = (replica) => {
    if (!primary) return wire('idle', '');
    if (isSilent(primary)) return wire('idle', 'nothing arrives');
    if (replica.state === 'Resyncing') return wire('ok', 'copying');
    if (!shown.in_sync.includes(replica.node)) return wire('idle', 'not mirrored');
    return isSilent(replica) ? wire('down', 'writes wait for it') : wire('ok', 'every write');
  };
  const [first, ...others] = [primary, ...shown.replicas.filter((replica) => !replica.primary)].filter(Boolean);
  const users = [...shown.published, ...(shown.attachments ?? [])];
  const waits = primary && !flows;
  return h('section.way', { 'aria-label': 'The way of a write' },
    h('div.card.site.clients', h('h2', 'Clients'), h('small', users.map((it) => `on ${it.node}`).join(', ') || (primary ? 'over NBD' : 'none'))),
    waits ? wire('down', 'I/O waits') : wire(flows ? 'ok' : 'idle', flows ? 'reads, writes' : 'not open'),
    box(first),
    h('div.mirrors', others.map((replica) => h('div', hopTo(replica), box(replica)))));
}

function explained({ facts, rule, remedies, since_ms }, shown) {
  const isWell = service(shown)[0] !== 'down' && shown.sync_status === 'InSync';
  return h('div.columns', { 'data-key': 'explanation' },
    h('section.card.why',
      h('h2', service(shown)[0] === 'down' ? 'Why its I/O waits' : 'State', since_ms && h('small', ` ${since(since_ms)}`)),
      h('ul', facts.map((fact) => h('li', withCommands(fact)))),
      rule && h('p.quiet', h('b', 'The rule: '), withCommands(rule))),
    remedies.length > 0 && h('section.card.ways',
      h('h2', isWell ? 'What you can do' : 'Ways out, and what they cost'),
      h('ul', remedies.map(({ command, consequence }) =>
        h('li', h('p', h('b', withCommands(command))), h('p.quiet', consequence), buttonFor(command))))));
}

function settings(shown) {
  const { origin, limits } = shown;
  const addresses = [...shown.nbd, ...(shown.nbds ?? [])];
  const rows = {
    Size: `${bytes(shown.bytes)}, in blocks of ${shown.block_bytes} bytes`,
    Used: shown.used_bytes !== undefined
      && bytes(shown.used_bytes) + (shown.stored_bytes > shown.used_bytes ? `; ${bytes(shown.stored_bytes)} with its snapshots` : ''),
    Labels: pairs(shown.labels).length > 0 && chips(pairs(shown.labels)),
    'Clone of': origin && [origin.volume_deleted ? `${origin.volume} (deleted)` : h('a', { href: volumePage(origin.volume) }, origin.volume),
      origin.snapshot && `, snapshot ${origin.snapshot}`],
    Limits: [limits?.iops && `${limits.iops.toLocaleString('en')} IOPS`, limits?.bytes_per_second && `${bytes(limits.bytes_per_second)}/s`]
      .filter(Boolean).join(', '),
    'If a replica is lost': shown.on_peer_loss,
    Durability: shown.durability,
    'Preferred site': shown.preferred_domain,
    'Moving to': shown.relocating?.to,
    'Open it at': addresses.length > 0 && addresses.map((address) => [h('code', address), ' ']),
    Created: clock(shown.created_ms),
  };
  return h('section.card', { 'data-key': 'settings' }, h('h2', 'Settings'),
    h('dl', Object.entries(rows).map(([term, value]) => value && [h('dt', term), h('dd', value)])));
}
