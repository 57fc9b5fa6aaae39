// Changes of sites and volumes, each as a button that opens its dialog. They send what domain-ctl sends.

import { change, codeOf, may, read } from './api.js';
import { ask, typed } from './dialog.js';
import { h, speak } from './dom.js';
import { bytes, command, counted, pairs, parseSize } from './words.js';

const domainPath = (name, verb) => `/v1/clusterdomains/${encodeURIComponent(name)}/${verb}`;
export const volumePath = (name) => `/v1/volumes/${encodeURIComponent(name)}`;
export const volumePage = (name) => `#/volumes/${encodeURIComponent(name)}`;
export const repositoryPage = (name) => `#/protection/${encodeURIComponent(name)}`;

export function deactivate(name, look) {
  const send = (values, dry_run) =>
    change('POST', domainPath(name, 'deactivate'), { reason: values.reason, accept_data_loss: values.loss === true, dry_run });
  return button(`Deactivate ${name}`, 'operator', look, () => ask({
    title: `Deactivate ${name}`,
    text: `${name} stops serving, and stays out until you activate it.`,
    fields: [{
      name: 'loss',
      tick: true,
      label: 'Accept data loss',
      hint: `Go on although only ${name} has the latest writes of a volume. They are lost.`,
      isShown: (values, planned) => may('admin') && (values.loss || Boolean(planned?.isLossy)),
    }],
    plan: async (values) => {
      const { plan, refusal, refusal_code } = await send(values, true);
      const isLossy = values.loss || codeOf(refusal_code, refusal) === 'would-lose-data';
      return { heading: 'Dry run: nothing has changed yet', steps: plan, refusal, isLossy };
    },
    command: (values) => command(['deactivate', 'clusterdomain', name], { wait: true, 'accept-data-loss': values.loss, reason: values.reason }),
    run: (values) => send(values, false).then(() => go('#/')),
    button: 'Deactivate',
    danger: true,
  }));
}

export function activate(name, look) {
  return button(`Activate ${name}`, 'operator', look, () => ask({
    title: `Activate ${name}`,
    text: `The nodes of ${name} catch up with kvdb and get their votes back. Its replicas then copy what changed. No client is moved.`,
    plan: async () => ({ heading: 'Its state now', steps: (await read(domainPath(name, 'explain'))).facts }),
    command: ({ reason }) => command(['activate', 'clusterdomain', name], { wait: true, reason }),
    run: ({ reason }) => change('POST', domainPath(name, 'activate'), { reason }).then(() => go('#/')),
    button: 'Activate',
  }));
}

export function relocateDomain(name) {
  return button('Move volumes', 'operator', 'plain', () => ask({
    title: `Move all primaries out of ${name}`,
    text: 'No data is lost. I/O pauses for a moment, and clients must reconnect at the other site.',
    command: ({ reason }) => command(['relocate', 'clusterdomain', name], { reason }),
    run: async ({ reason }) => {
      const { moving, refused } = await change('POST', domainPath(name, 'relocate'), { reason });
      const moved = `${counted(moving.length, 'volume')} moving`;
      if (refused.length === 0) return speak(moved);
      const reasons = refused.slice(0, 10).map(([volume, why]) => `${volume} (${why})`).join(', ');
      const next = 'bring their replicas in sync, then try again';
      throw Object.assign(new Error(`${moved}, but ${refused.length} can't be moved: ${reasons}`), { next });
    },
    button: 'Move',
  }));
}

export function relocateVolume({ name, replicas }) {
  const others = replicas.filter((replica) => !replica.primary);
  return others.length > 0 && button('Relocate', 'operator', 'plain', () => ask({
    title: `Relocate ${name}`,
    text: 'No data is lost. I/O pauses for a moment, and clients must reconnect at the new primary.',
    fields: [{ name: 'to', label: 'New primary', options: others.map(({ node, domain }) => [node, `${node} in ${domain}`]) }],
    command: ({ to, reason }) => command(['relocate', 'volume', name], { to, reason }),
    run: ({ to, reason }) => change('POST', `${volumePath(name)}/relocate`, { to, reason }),
    button: 'Relocate',
  }));
}

export function createVolume(sites) {
  const unless = (value, usual) => value !== usual && value;
  return button('Create volume', 'operator', 'main', () => ask({
    title: 'Create a volume',
    fields: [
      { name: 'name', label: 'Name', required: true, hint: '1 to 63 characters from a-z 0-9 . _ -' },
      { name: 'size', label: 'Size', required: true, value: '10GiB' },
      { name: 'loss', label: 'If a replica is lost', options: [['degrade', 'Go on with the others'], ['suspend', 'Hold all I/O until it is back']] },
      { name: 'durability', label: 'A write is on disk', options: [['acknowledged', 'When it is acknowledged'], ['flush', 'After a flush']] },
      { name: 'preferred', label: 'If only the link is cut, go on at', options: [['', 'Either site'], ...sites.map((site) => [site, site])] },
      { name: 'replicas', label: 'Replicas at each site', options: ['1', '2', '3'].map((count) => [count, count]) },
      { name: 'block', label: 'Block size', options: [['512', '512 bytes'], ['4096', '4096 bytes']] },
    ],
    command: (it) => command(['create', 'volume', it.name.trim() || 'NAME'], {
      size: it.size.trim(),
      'on-peer-loss': unless(it.loss, 'degrade'),
      durability: unless(it.durability, 'acknowledged'),
      'preferred-domain': it.preferred,
      replicas: unless(it.replicas, '1'),
      'block-size': unless(it.block, '512'),
      reason: it.reason,
    }),
    run: async (it) => {
      const created = await change('POST', '/v1/volumes', {
        name: it.name.trim(),
        bytes: parseSize(it.size),
        block_bytes: Number(it.block),
        on_peer_loss: it.loss,
        durability: it.durability,
        preferred_domain: it.preferred || null,
        replicas_per_domain: Number(it.replicas),
        reason: it.reason,
      });
      go(volumePage(created.name));
    },
    button: 'Create',
  }));
}

export function expandVolume(volume) {
  return button('Expand', 'operator', 'plain', () => ask({
    title: `Expand ${volume.name}`,
    text: `It has ${bytes(volume.bytes)} now. It can stay in use; clients see the new size when they reopen it. A volume can't shrink.`,
    fields: [{ name: 'size', label: 'New size', required: true, hint: 'For example 20GiB' }],
    command: ({ size, reason }) => command(['expand', 'volume', volume.name], { size: size.trim() || 'SIZE', reason }),
    run: async ({ size, reason }) => change('POST', `${volumePath(volume.name)}/expand`, { bytes: parseSize(size), reason }),
    button: 'Expand',
  }));
}

export function labelVolume({ name, labels = {} }) {
  // Only the changes are sent, so that a label which somebody else has set meanwhile stays.
  const edits = (text) => {
    const wanted = text.split(/[\s,]+/).filter(Boolean);
    const removed = Object.keys(labels).filter((key) => !wanted.some((it) => it.startsWith(`${key}=`)));
    return { set: wanted.filter((it) => !pairs(labels).includes(it)), removed };
  };
  return button('Labels', 'operator', 'plain', () => ask({
    title: `Labels of ${name}`,
    text: 'Schedules and protections can select volumes by their labels.',
    fields: [{ name: 'labels', label: 'Labels', value: pairs(labels).join(' '), hint: 'For example app=shop tier=db' }],
    isConfirmed: (it) => Object.values(edits(it.labels)).flat().length > 0,
    command: (it) => {
      const { set, removed } = edits(it.labels);
      return command(['label', 'volume', name, ...set, ...removed.map((key) => `${key}-`)], { reason: it.reason });
    },
    run: async (it) => {
      const { set, removed } = edits(it.labels);
      const wrong = set.find((pair) => !pair.includes('='));
      if (wrong) throw new Error(`'${wrong}' is not a label: write KEY=VALUE`);
      const changed = [...removed.map((key) => [key, null]), ...set.map((pair) => pair.split(/=(.*)/, 2))];
      await change('POST', `${volumePath(name)}/labels`, { labels: Object.fromEntries(changed), reason: it.reason });
    },
    button: 'Save',
  }));
}

export function deleteVolume({ name }) {
  return button('Delete', 'admin', 'plain', () => ask({
    title: `Delete ${name}`,
    text: 'This deletes the volume and its snapshots at both sites. While its data is kept, usually for a day, you can undelete it.',
    fields: [typed(name).field],
    isConfirmed: typed(name).isConfirmed,
    command: ({ reason }) => command(['delete', 'volume', name], { reason }),
    run: ({ reason }) => change('DELETE', `${volumePath(name)}?${new URLSearchParams({ reason })}`).then(() => go('#/volumes')),
    button: 'Delete',
    danger: true,
  }));
}

/** Without the role, the button stays reachable by keyboard, and says why it does nothing. */
export function button(label, role, look, open) {
  const lacks = !may(role) && `This needs the role ${role}`;
  const attributes = { class: look, 'data-key': label, title: lacks, 'aria-disabled': lacks && 'true' };
  return h('button', { ...attributes, onclick: lacks ? () => speak(lacks) : open }, label, lacks && h('small', ` (${role} only)`));
}

export function go(hash) {
  location.hash = hash;
}
