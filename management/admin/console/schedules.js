// @ts-check
// The schedules of snapshots, backups and drills.

import { button } from './actions.js';
import { withCommands } from './advice.js';
import { change } from './api.js';
import { ask, problem } from './dialog.js';
import { h } from './dom.js';
import { repositories } from './outside.js';
import { copiesOf, drillOf, editSchedule, schedulePath } from './plans.js';
import { failure, need } from './state.js';
import { detail, state, table } from './table.js';
import { clock, command, counted, interval, listed, parseInterval } from './words.js';

/** @typedef {Api['Schedule']} Schedule */

const SCHEDULES = '/v1/schedules';
/** @type {Record<Api['RunState'], string>} */
const LEVELS = { Running: 'ok', Succeeded: 'ok', Failed: 'down', Missed: 'warning' };

/** @returns {Schedule[] | undefined} */
export const allSchedules = () => need(SCHEDULES, 5000)?.items;

export function schedules() {
  /** @param {Schedule} it */
  const work = ({ plan }) => `${plan.drill ? drillOf(plan.drill) : plan.repository ? `backup to ${plan.repository}` : 'snapshot'} ${pace(plan)}`;
  /** @param {Schedule} it */
  const volumes = ({ plan, matched }) => (plan.volumes?.length ? listed(plan.volumes) : `${plan.selector ?? 'all'} (${counted(matched.length, 'volume')})`);
  return table({
    noun: 'schedule',
    title: 'Schedules',
    rows: allSchedules(),
    none: 'There are no schedules yet.',
    pageRows: 10,
    above: failure(SCHEDULES) && problem(failure(SCHEDULES)),
    actions: createSchedule(),
    columns: [
      { title: 'Name', text: (it) => `${it.name} ${work(it)}`, cell: (it) => [it.name, detail(work(it))] },
      { title: 'Volumes', text: volumes, minor: true },
      { title: 'Keeps', text: ({ plan }) => (plan.drill ? '–' : keeps(plan.keep)), minor: true },
      { title: 'Last run', cell: lastRun, order: (it) => it.runs.at(-1)?.due.at_ms ?? 0 },
      { title: 'Next', cell: (it) => (it.next ? clock(it.next.at_ms) : '–'), order: (it) => it.next?.at_ms ?? 0, minor: true },
      { title: '', cell: (it) => h('div.buttons', editSchedule(it), suspendOrResume(it), deleteSchedule(it)) },
    ],
  });
}

/** @param {Api['SchedulePlan']} plan */
function pace({ every_seconds: seconds, cron, time_zone: zone }) {
  return seconds ? `every ${interval(seconds)}` : `at ${cron} (${zone || 'UTC'})`;
}

/** @param {Api['Keep']} [keep] */
const keeps = (keep = {}) =>
  Object.entries(keep).filter(([, count]) => count).map(([rule, count]) => (rule === 'last' ? `last ${count}` : `${count} ${rule}`)).join(', ') || 'last 24';

/** @param {Schedule} schedule */
function lastRun({ runs, suspended }) {
  const run = runs.at(-1);
  if (suspended) return state('warning', 'suspended');
  if (!run) return state('idle', 'none yet');
  return [h('span.whole', state(LEVELS[run.state], run.state.toLowerCase())), detail(clock(run.due.at_ms), run.reason && [': ', withCommands(run.reason)])];
}

/** @param {Schedule} schedule */
function suspendOrResume({ name, suspended }) {
  const [verb, label] = suspended ? ['resume', 'Resume'] : ['suspend', 'Suspend'];
  return button(label, 'operator', 'plain', () => ask({
    title: `${label} ${name}`,
    text: suspended ? 'The schedule runs again, and applies its keep rules.' : 'The schedule takes and deletes nothing until you resume it.',
    command: ({ reason }) => command([verb, 'schedule', name], { reason }),
    run: ({ reason }) => change('POST', `${schedulePath(name)}/${verb}`, { reason }),
    button: label,
  }));
}

/** @param {Schedule} schedule */
function deleteSchedule({ name, plan }) {
  return button('Delete', 'operator', 'plain', () => ask({
    title: `Delete schedule ${name}`,
    text: plan.drill ? 'It runs no more drills.' : `It takes no more ${copiesOf(plan)}. Those that it has taken stay until you delete them.`,
    command: ({ reason }) => command(['delete', 'schedule', name], { reason }),
    run: ({ reason }) => change('DELETE', `${schedulePath(name)}?${new URLSearchParams({ reason })}`),
    button: 'Delete',
    danger: true,
  }));
}

/** @param {string} [volume] The volume to offer. */
export function createSchedule(volume = '') {
  const targets = repositories().map(({ name }) => [name, `Back up to ${name}`]);
  /** @param {string} text */
  const subjects = (text) => (/[=!]/.test(text) ? { selector: text.trim() } : { volumes: text.split(/[\s,]+/).filter(Boolean) });
  return button('Create schedule', 'operator', 'plain', () => ask({
    title: 'Create a schedule',
    fields: [
      { name: 'name', label: 'Name', required: true, hint: '1 to 46 characters from a-z 0-9 . _ -' },
      { name: 'volumes', label: 'Volumes', required: true, value: volume, hint: 'Names, or labels such as app=shop' },
      { name: 'repository', label: 'Each run', options: [['', 'Take a snapshot'], ...targets] },
      { name: 'every', label: 'Every', value: '1h', options: [['15m', '15 minutes'], ['1h', 'hour'], ['6h', '6 hours'], ['1d', 'day, at 00:00 UTC']] },
      { name: 'keep', label: 'Keep the last', required: true, value: '24' },
    ],
    command: ({ name, volumes, repository, every, keep, reason }) => {
      const { volumes: volume, selector } = subjects(volumes);
      return command(['create', 'schedule', name.trim() || 'NAME'], { volume, selector, repository, every, keep: keep.trim(), reason });
    },
    run: async ({ name, volumes, repository, every, keep, reason }) => {
      if (!/^[1-9]\d{0,3}$/.test(keep.trim())) throw new Error(`'${keep}' is not a number to keep: use 1 to 1000`);
      if (subjects(volumes).selector?.split(/\s*,\s*|(?<![=!])\s+(?![=!])/).some((term) => !/[=!]/.test(term))) {
        throw new Error(`'${volumes}' mixes names and labels: give one or the other`);
      }
      const plan = {
        ...subjects(volumes),
        ...(repository && { action: 'backup', repository }),
        every_seconds: parseInterval(every),
        keep: { last: Number(keep) },
      };
      await change('POST', SCHEDULES, { name: name.trim(), plan, reason });
    },
    button: 'Create',
  }));
}
