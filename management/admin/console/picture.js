// The cluster as a picture: two sites, the witness, their links, and which way the data flow.

import { activate, deactivate, relocateDomain, volumePage } from './actions.js';
import { h } from './dom.js';
import { state } from './table.js';
import { counted, latency, since, spaced } from './words.js';

const NAMES_MAX = 6;
const SYNC = {
  InSync: ['ok', 'in sync'],
  SyncInProgress: ['warning', 'catching up'],
  NotInSync: ['warning', 'not in sync'],
  SyncStatusUnknown: ['warning', 'sync unknown'],
};

/** `links` and `volumes` may be missing while they load. */
export function picture(status, links, volumes) {
  const [left, right, ...more] = status.domains.filter((domain) => domain.role === 'data');
  const witnesses = status.domains.filter((domain) => domain.role === 'witness');
  // A link counts as good until three probes are lost. The picture must not show it so beside a silent node.
  const isDoubtful = (link) => link.state !== 'Down' && [link.from, link.to].some((node) => status.nodes_silent.includes(node));
  const all = [...status.links, ...(links?.to_witnesses ?? [])].map((link) => (isDoubtful(link) ? { ...link, state: 'Unknown' } : link));
  const between = (one, other) => all.filter((link) => [one, other].every((it) => [link.from_domain, link.to_domain].includes(it?.name)));
  const card = (domain, place) => domain && site(domain, place, status, volumes);
  const vote = (domain, x) => {
    const level = levelOf(between(domain, witnesses[0]), true);
    return domain && h('line', { class: level, x1: x, y1: 0, x2: 50 + (x - 50) / 4, y2: 100 });
  };
  const cut = [left, right].filter((domain) => levelOf(between(domain, witnesses[0]), true) === 'down');
  return h('section.picture', { class: !right && 'single', 'aria-label': 'The sites and their links', 'data-key': 'picture' },
    card(left, 'left'),
    right && mirror(left, right, between(left, right), volumes ?? []),
    card(right, 'right'),
    witnesses.length > 0 && h('div.votes',
      h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true' }, vote(left, 18), vote(right, 82)),
      cut.length > 0 && state('down', `no link to ${cut.map((it) => it.name).join(' and ')}`)),
    h('div.below', [...witnesses, ...more].map((domain) => card(domain, 'third'))));
}

function site(domain, place, status, volumes) {
  const silent = domain.nodes.filter((node) => status.nodes_silent.includes(node));
  const isGone = silent.length === domain.nodes.length;
  const isActive = domain.state === 'Active';
  const hasVote = domain.nodes.some((node) => status.kvdb.voters.includes(node));
  const served = volumes?.filter((volume) => primaryOf(volume)?.domain === domain.name) ?? [];
  const standing = !isActive ? ['idle', `${spaced(domain.state)} ${since(domain.since_ms)}`]
    : isGone ? ['down', 'does not answer']
    : SYNC[domain.sync_status] ?? (hasVote ? ['ok', 'votes'] : ['idle', 'has no vote now']);
  // Diskless nodes can be many: those that are silent come first.
  const nodes = [...silent, ...domain.nodes.filter((node) => !silent.includes(node))];
  return h('article.card.site', { class: `${place} ${isActive ? standing[0] : 'inactive'}`, 'data-key': domain.name },
    h('h2', domain.name),
    h('p', state(...standing)),
    h('p.chips', some(nodes, '#/nodes', (node) => {
      const note = silent.includes(node) ? 'silent' : node === status.kvdb.leader && 'leads kvdb';
      return h('span.chip', { class: silent.includes(node) && 'down' }, node, note && h('small', { class: note !== 'silent' && 'minor' }, ` ${note}`));
    })),
    domain.role === 'data' && h('div.served',
      h('small', !volumes ? '…' : served.length === 0 ? 'Primary of no volume' : `Primary of ${counted(served.length, 'volume')}`),
      h('p.chips', some(served, '#/volumes', ({ name, service }) => {
        // An idle volume opens for a moment at each snapshot.
        const waits = !['Serving', 'Opening'].includes(service);
        return h('a.chip.volume', { href: volumePage(name), class: waits && 'down' }, name, waits && h('small', ' waits'));
      }))),
    h('div.buttons',
      domain.state === 'Inactive' && activate(domain.name, 'plain'),
      isActive && !isGone && served.length > 0 && status.domains.length > 1 && relocateDomain(domain.name),
      isActive && status.domains.length > 1 && (domain.role === 'data' || isGone) && deactivate(domain.name, 'plain')));
}

/** The link between the sites, with an arrow for each way in which writes are mirrored or copied. */
function mirror(left, right, links, volumes) {
  const level = levelOf(links);
  const trips = links.filter((link) => link.state !== 'Down' && link.p50_us !== null).map((link) => link.p50_us);
  const trip = trips.length > 0 ? latency(Math.max(...trips)) : '';
  const words = { ok: [trip, h('span.minor', ' round trip')], idle: 'link unknown', down: 'no link' }[level]
    ?? (links.some((link) => link.state === 'Down') ? 'some links down' : `${trip}, too slow`);
  const flow = (from, to, way) => {
    const receives = (replica) => replica.domain === to.name && ['InSync', 'Resyncing'].includes(replica.state);
    const sent = volumes.filter((it) => it.service === 'Serving' && primaryOf(it)?.domain === from.name && it.replicas.some(receives));
    return ['ok', 'warning'].includes(level) && sent.length > 0 && h('div.flow', { 'data-key': way },
      h('div.wire.flows', { class: `${way} ${level}` }),
      h('small', counted(sent.length, 'volume'), h('span.unseen', ` mirrored from ${from.name} to ${to.name}`)));
  };
  const flows = [flow(left, right, 'rightwards'), flow(right, left, 'leftwards')].filter(Boolean);
  return h('div.mirror',
    h('a', { href: '#/links' }, level === 'ok' ? h('small', words) : state(level, words)),
    flows.length > 0 ? flows : h('div.wire', { class: level }));
}

/** The round trip to a witness has no limit. */
function levelOf(links, isVote) {
  const states = links.map((link) => link.state).filter((it) => it !== 'Unknown');
  if (states.length === 0) return 'idle';
  if (states.every((it) => it === 'Down')) return 'down';
  return states.every((it) => it === 'Good' || (isVote && it !== 'Down')) ? 'ok' : 'warning';
}

const primaryOf = (volume) => volume.replicas.find((replica) => replica.primary);

function some(items, href, draw) {
  return [items.slice(0, NAMES_MAX).map(draw), items.length > NAMES_MAX && h('a', { href }, `${items.length - NAMES_MAX} more`)];
}
