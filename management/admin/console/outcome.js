// @ts-check
// The dialog that follows a change after it was sent. It is drawn with the page, so its view may call `need`.

import { h, patch } from './dom.js';
import { redraw } from './state.js';

/**
 * @typedef {object} Outcome
 * @property {string} title
 * @property {() => unknown} view
 * @property {() => boolean} [isSending] While the page still sends requests, the dialog offers to stop instead of to close.
 * @property {() => void} [stop] Also called when the dialog closes.
 */

/** @type {Outcome & {dialog: HTMLDialogElement} | undefined} */
let shown;

/** @param {Outcome} outcome */
export function showOutcome(outcome) {
  const dialog = /** @type {HTMLDialogElement} */ (h('dialog', { 'aria-labelledby': 'outcome-title' }));
  dialog.oncancel = () => !outcome.isSending?.();
  // A link may lead to the page behind the dialog, and then the address does not change.
  dialog.addEventListener('click', ({ target }) => target instanceof HTMLAnchorElement && dialog.close());
  dialog.onclose = () => {
    outcome.stop?.();
    dialog.remove();
    if (shown?.dialog === dialog) shown = undefined;
  };
  shown = { ...outcome, dialog };
  redraw();
}

export function drawOutcome() {
  if (!shown) return;
  const { dialog, title, view, isSending, stop } = shown;
  patch(dialog, h('div', h('div.outcome',
    h('h2', { id: 'outcome-title' }, title),
    view(),
    h('div.buttons', { 'data-key': 'buttons' },
      isSending?.() ? h('button', { onclick: stop }, 'Stop') : h('button', { onclick: () => dialog.close() }, 'Close')))));
  if (dialog.isConnected) return;
  document.body.append(dialog);
  dialog.showModal();
}

addEventListener('hashchange', () => shown?.isSending?.() || shown?.dialog.close());
