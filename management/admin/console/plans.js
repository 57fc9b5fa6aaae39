// @ts-check
// Editing a schedule's plan. The API replaces the whole plan, so the settings that the dialog does not show are sent back unchanged.

import { button } from './actions.js';
import { change, read } from './api.js';
import { ask } from './dialog.js';
import { bytes, command, interval, parseInterval } from './words.js';

/**
 * @typedef {Api['SchedulePlan']} Plan
 * @typedef {import('./dialog.js').Values} Values
 */

/** @type {[keyof Api['Keep'], string][]} */
const RULES = [['last', 'Keep the last'], ['hourly', 'Keep hourly'], ['daily', 'Keep daily'], ['weekly', 'Keep weekly'], ['monthly', 'Keep monthly']];
const KEPT_MAX = 1000;
/** The cluster keeps this many if a plan has no rule. */
const KEPT_WITHOUT_RULES = 24;

/** @param {string} name */
export const schedulePath = (name) => `/v1/schedules/${encodeURIComponent(name)}`;

/** @param {Api['Schedule']} schedule */
export function editSchedule(schedule) {
  const { name, plan } = schedule;
  const hint = `Names, or labels such as app=shop${plan.drill ? '; empty for all' : ''}`;
  const rules = plan.drill ? [] : RULES;
  /** @param {Values} values */
  const warning = (values) => (plan.drill ? undefined : deletions(schedule, values));
  return button('Edit', 'admin', 'plain', () => ask({
    title: `Edit ${name}`,
    text: unshown(plan),
    warning,
    fields: (entered) => [
      { name: 'by', label: 'Choose volumes', value: plan.selector ? 'labels' : 'names', options: [['names', 'By name'], ['labels', 'By their labels']] },
      { name: 'volumes', label: 'Volumes', required: !plan.drill, value: plan.selector ?? plan.volumes?.join(' '), hint },
      { name: 'when', label: 'When', required: true, value: plan.cron ?? interval(plan.every_seconds), hint: 'An interval such as 6h, or cron: 30 2 * * *' },
      { name: 'zone', label: 'Time zone', required: true, value: plan.time_zone, hint: 'For cron and the keep rules' },
      ...rules.map(([rule, label]) => ({ name: rule, label, value: String(plan.keep?.[rule] || '') })),
      ...warning({ ...plan.keep, zone: plan.time_zone, ...entered }) ? [{ name: 'deletes', tick: true, label: `Accept that older ${copiesOf(plan)} are deleted` }] : [],
    ],
    isConfirmed: (values) => values.deletes !== false,
    command: (values) => equivalent(name, plan, values),
    run: async (values) => {
      const wrong = rules.map(([rule]) => values[rule]).find((text) => !/^\d*$/.test(text.trim()) || Number(text) > KEPT_MAX);
      if (wrong) throw new Error(`a keep rule can't be '${wrong}': use 0 to ${KEPT_MAX}`);
      // Otherwise this would undo somebody else's edit, or create a deleted schedule again.
      if (JSON.stringify((await read(schedulePath(name))).plan) !== JSON.stringify(plan)) {
        throw Object.assign(new Error(`schedule ${name} was changed since this dialog opened`), { next: 'cancel, and edit it again' });
      }
      await change('POST', `${schedulePath(name)}/replace`, { plan: edited(plan, values), reason: values.reason });
    },
    button: 'Save',
    danger: (values) => Boolean(warning(values)),
  }));
}

/** @param {Api['DrillTarget']} copy */
export const drillOf = ({ kind, name }) => `drill of ${{ site: 'site', 'far-copy': 'far copy', backup: 'the backups in' }[kind]} ${name}`;

/** @param {Plan} plan */
export const copiesOf = (plan) => (plan.repository ? 'backups' : 'snapshots');

/**
 * @param {Plan} plan
 * @param {Values} values
 * @returns {Plan}
 */
function edited(plan, values) {
  const [volumes, when] = [values.volumes.trim(), values.when.trim()];
  const seconds = parseInterval(when);
  return {
    ...plan,
    volumes: values.by === 'names' ? volumes.split(/[\s,]+/).filter(Boolean) : [],
    selector: values.by === 'names' ? null : volumes || null,
    every_seconds: seconds ?? null,
    cron: seconds === undefined ? when : null,
    time_zone: values.zone.trim(),
    keep: plan.drill ? plan.keep : { ...plan.keep, ...keepOf(values) },
  };
}

/**
 * @param {Values} values
 * @returns {Record<string, number>}
 */
function keepOf(values) {
  const keep = Object.fromEntries(RULES.map(([rule]) => [rule, Number(values[rule]) || 0]));
  return Object.values(keep).some(Boolean) ? keep : { ...keep, last: KEPT_WITHOUT_RULES };
}

/**
 * A warning if the new rules may keep less than the old ones.
 * @param {Api['Schedule']} schedule
 * @param {Values} values
 */
function deletions({ plan, suspended }, values) {
  const [before, after] = [keepOf(plan.keep ?? {}), keepOf(values)];
  const changes = RULES.filter(([rule]) => after[rule] < before[rule]).map(([rule]) => `${rule} ${before[rule]} to ${after[rule]}`);
  // Another zone has other days, so another copy is the newest of each.
  const isShifted = values.zone.trim() !== plan.time_zone && RULES.some(([rule]) => rule !== 'last' && before[rule] > 0);
  if (changes.length === 0 && !isShifted) return undefined;
  const cause = changes.length > 0 ? `The keep rules get narrower: ${changes.join(', ')}.` : 'In another time zone, the keep rules choose differently.';
  const when = plan.repository ? 'after the next backup' : suspended ? 'when you resume the schedule' : 'at once';
  return `${cause} Older ${copiesOf(plan)} that no rule keeps are deleted ${when}. This can't be undone.`;
}

/** @param {Plan} plan */
function unshown({ drill, repository, space_bytes_max: space, bytes_per_second_max: rate }) {
  if (drill) return `Each run is still a ${drillOf(drill)}.`;
  const limit = space ? `, within ${bytes(space)}` : rate ? `, at up to ${bytes(rate)}/s` : rate === 0 ? ', at full speed' : '';
  return `It still ${repository ? `backs up to ${repository}` : 'takes snapshots'}${limit}. `
    + `A copy is kept if any rule selects it; without rules, the last ${KEPT_WITHOUT_RULES} are.`;
}

/**
 * @param {string} name
 * @param {Plan} old
 * @param {Values} values
 */
function equivalent(name, old, values) {
  const plan = edited(old, values);
  const rate = plan.bytes_per_second_max;
  return command(['create', 'schedule', name], {
    replace: true,
    volume: plan.volumes,
    selector: plan.selector,
    repository: plan.repository,
    ...plan.drill && { [{ site: 'drill-site', 'far-copy': 'drill-protection', backup: 'drill-repository' }[plan.drill.kind]]: plan.drill.name },
    every: plan.every_seconds && interval(plan.every_seconds),
    cron: plan.cron,
    'time-zone': plan.time_zone !== 'UTC' && plan.time_zone,
    ...Object.fromEntries(RULES.map(([rule]) => [rule === 'last' ? 'keep' : `keep-${rule}`, String(plan.keep?.[rule] || '')])),
    'max-space': plan.space_bytes_max?.toString(),
    limit: rate === 0 ? 'none' : rate && `${rate}B/s`,
    reason: values.reason,
  });
}
