// The dialog of a change: its fields, its plan, the command that does the same, and the cluster's refusal.

import { h, patch } from './dom.js';
import { refresh } from './state.js';
import { chips } from './table.js';

/**
 * @typedef {Record<string, any>} Values The fields' values, and `reason`.
 *
 * @typedef {object} Field A text input, a choice if it has `options`, or a checkbox if it has `tick`.
 * @property {string} name
 * @property {string} label
 * @property {string} [hint]
 * @property {string} [value]
 * @property {boolean} [required]
 * @property {string[][]} [options] Pairs of a value and its words.
 * @property {boolean} [tick]
 * @property {(values: Values, planned: any) => boolean} [isShown]
 *
 * @typedef {object} Change
 * @property {string} title
 * @property {string | ((values: Values) => string)} [text]
 * @property {string | ((values: Values) => string | undefined)} [warning] One that follows the fields stands below them, so that they do not move.
 * @property {string[]} [names] All that it acts on, if there are several.
 * @property {Field[] | ((entered: Values) => Field[])} [fields] A function gets only the values that the user has changed.
 * @property {(values: Values) => Promise<object>} [plan] Resolves to `{heading, steps, refusal}`. Asked again after a choice or a failure.
 * @property {(values: Values, planned: any) => string} command
 * @property {(values: Values, planned: any) => Promise<unknown>} run
 * @property {string | ((values: Values) => string)} button
 * @property {boolean | ((values: Values) => boolean)} [danger]
 * @property {(values: Values, planned: any) => boolean} [isConfirmed] Keeps the button off until it is true.
 */

/** @param {Change} change */
export function ask({ title, text, warning, names, fields = [], plan, command, run, button, danger, isConfirmed = () => true }) {
  const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' });
  const entered = {};
  let all, values;
  const current = (setting, given = values) => (typeof setting === 'function' ? setting(given) : setting);
  const collect = () => {
    all = [...current(fields, entered), { name: 'reason', label: 'Reason', hint: 'Optional. Goes into the audit trail.' }];
    values = Object.fromEntries(all.map((it) => [it.name, entered[it.name] ?? it.value ?? it.options?.[0][0] ?? (it.tick ? false : '')]));
  };
  collect();
  let [planned, error, isRunning, isPlanning, plans] = [null, null, false, false, 0];

  async function replan() {
    const mine = ++plans;
    isPlanning = true;
    draw();
    const answer = await plan(values).catch((failure) => ({ steps: [], failure }));
    if (mine === plans) [planned, isPlanning] = [answer, false];
    draw();
  }

  function oninput({ target }) {
    entered[target.name] = target.type === 'checkbox' ? target.checked : target.value;
    collect();
    if (plan && target.type !== 'text') replan();
    draw();
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (!isReady()) return;
    [isRunning, error] = [true, null];
    draw();
    try {
      await run(values, planned);
      dialog.close();
    } catch (failure) {
      error = failure;
      if (plan) replan();
    }
    isRunning = false;
    draw();
    dialog.scrollTop = dialog.scrollHeight;
    refresh();
  }

  // The plan must have been seen. If it holds a refusal, the cluster decides anew: it may have changed meanwhile.
  const isReady = () => !isRunning && !isPlanning && isConfirmed(values, planned);

  const draw = () => patch(dialog, h('div', h('form', { onsubmit, oninput },
    h('h2', { id: 'dialog-title' }, title),
    text && h('p', current(text)),
    names && h('div.names', chips(names)),
    typeof warning === 'string' && h('p.notice.warning', warning),
    plan && h('div.plan', { 'aria-live': 'polite' }, isPlanning ? h('p.quiet', 'Asking the cluster for the plan…') : [
      shownPlan(planned),
      planned.failure && h('div.buttons', h('button', { type: 'button', onclick: replan }, 'Try again')),
    ]),
    h('div.fields', { class: all.length > 4 && 'many' },
      all.filter((it) => it.isShown?.(values, planned) ?? true).map((it) => field(it, values[it.name]))),
    typeof warning === 'function' && h('div', { role: 'status' }, warning(values) && h('p.notice.warning', warning(values))),
    h('div.same', h('span.quiet', 'The same on the command line'), h('code', command(values, planned))),
    h('div', { role: 'alert' }, error && problem(error)),
    h('div.buttons',
      h('button', { type: 'button', 'aria-disabled': isRunning && 'true', onclick: () => !isRunning && dialog.close() }, 'Cancel'),
      h('button', { class: current(danger) ? 'danger' : 'main', 'aria-disabled': !isReady() && 'true' }, isRunning ? 'Working…' : current(button))))));

  // A change that was sent can't be taken back, so its outcome must be seen.
  dialog.oncancel = () => !isRunning;
  dialog.onclose = () => dialog.remove();
  if (plan) replan();
  else draw();
  document.body.append(dialog);
  dialog.showModal();
}

/** The field and the check for a change that must be confirmed by typing a name. */
export const typed = (name) => ({
  field: { name: 'typed', label: `Type ${name} to confirm` },
  isConfirmed: (values) => values.typed.trim() === name,
});

/** An error of the API or the page: what, why and what next. */
export function problem({ message, next }) {
  return h('div.notice.down', h('p.sentence', message), next && h('p', h('b', 'Next: '), next));
}

function shownPlan({ heading, steps, refusal, failure }) {
  return [
    steps.length > 0 && [h('h3', heading), h('ol', steps.map((step) => h('li', step)))],
    refusal && problem({ message: `it would be refused now: ${refusal}` }),
    failure && problem(failure),
  ];
}

function field({ name, label, hint, options, tick, required }, value) {
  const common = { name, required, 'aria-describedby': hint && `hint-${name}` };
  const control = options
    ? h('select', common, options.map(([option, words]) => h('option', { value: option, selected: option === value }, words)))
    : h('input', { ...common, ...(tick ? { type: 'checkbox', checked: value } : { type: 'text', value }), autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' });
  return h('div.field', { 'data-key': name },
    tick ? h('label.tick', control, label) : h('label', label, control),
    hint && h('small', { id: `hint-${name}` }, hint));
}
