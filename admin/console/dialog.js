// The dialog of a change: its fields, its plan, the command that does the same, and the cluster's refusal.

import { h, patch } from './dom.js';
import { refresh } from './state.js';

/**
 * `fields`: `{name, label, hint, value, required}`, with `options` for a choice or `tick` for a checkbox.
 * `command(values)` and `run(values)` are required. `plan(values)` resolves to `{steps, refusal}`, and is asked again when a tick changes.
 * `isConfirmed(values)` keeps the button off until it is true.
 */
export function ask({ title, text, fields = [], plan, command, run, button, danger, isConfirmed = () => true }) {
  const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' });
  const all = [...fields, { name: 'reason', label: 'Reason', hint: 'Optional. Goes into the audit trail.' }];
  const values = Object.fromEntries(all.map((it) => [it.name, it.value ?? it.options?.[0][0] ?? (it.tick ? false : '')]));
  let [planned, error, isRunning, plans] = [null, null, false, 0];

  async function replan() {
    const mine = ++plans;
    planned = null;
    const answer = await plan(values).catch((failure) => ({ steps: [], failure }));
    if (mine === plans) planned = answer;
    draw();
  }

  function oninput({ target }) {
    values[target.name] = target.type === 'checkbox' ? target.checked : target.value;
    if (plan && target.type === 'checkbox') replan();
    draw();
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (!isReady()) return;
    [isRunning, error] = [true, null];
    draw();
    try {
      await run(values);
      dialog.close();
    } catch (failure) {
      error = failure;
    }
    isRunning = false;
    draw();
    dialog.scrollTop = dialog.scrollHeight;
    refresh();
  }

  // The plan must have been seen. If it holds a refusal, the cluster decides anew: it may have changed meanwhile.
  const isReady = () => !isRunning && isConfirmed(values) && (!plan || planned !== null);

  const draw = () => patch(dialog, h('div', h('form', { onsubmit, oninput },
    h('h2', { id: 'dialog-title' }, title),
    text && h('p', text),
    plan && h('div.plan', { 'aria-live': 'polite' }, planned ? shownPlan(planned) : h('p.quiet', 'Asking the cluster for the plan…')),
    h('div.fields', { class: all.length > 4 && 'many' }, all.map(field)),
    h('div.same', h('span.quiet', 'The same on the command line'), h('code', command(values))),
    h('div', { role: 'alert' }, error && problem(error)),
    h('div.buttons',
      h('button', { type: 'button', 'aria-disabled': isRunning && 'true', onclick: () => !isRunning && dialog.close() }, 'Cancel'),
      h('button', { class: danger ? 'danger' : 'main', 'aria-disabled': !isReady() && 'true' }, isRunning ? 'Working…' : button)))));

  // A change that was sent can't be taken back, so its outcome must be seen.
  dialog.oncancel = () => !isRunning;
  dialog.onclose = () => dialog.remove();
  draw();
  document.body.append(dialog);
  dialog.showModal();
  if (plan) replan();
}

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

function field({ name, label, hint, value, options, tick, required }) {
  const common = { name, required, 'aria-describedby': hint && `hint-${name}` };
  const control = options
    ? h('select', common, options.map(([option, words]) => h('option', { value: option }, words)))
    : h('input', { ...common, value, type: tick ? 'checkbox' : 'text', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' });
  return h('div.field',
    tick ? h('label.tick', control, label) : h('label', label, control),
    hint && h('small', { id: `hint-${name}` }, hint));
}
