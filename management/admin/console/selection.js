// @ts-check
// The checkboxes of a table, and the bar that acts on the selected rows. Rows that the search hides stay ticked, but are never acted on.

import { h } from './dom.js';
import { redraw } from './state.js';
import { counted } from './words.js';

/**
 * @template Row
 * @param {object} table
 * @param {string} table.noun
 * @param {Set<string>} table.keys The keys of the ticked rows. The table keeps this between draws.
 * @param {(row: Row) => string} table.key
 * @param {(row: Row) => string} table.label
 * @param {Row[]} table.rows
 * @param {Row[]} table.found The rows that match the search.
 * @param {Row[]} table.shown Those of them on this page.
 * @param {(rows: Row[]) => unknown} table.actions
 */
export function selection({ noun, keys, key, label, rows, found, shown, actions }) {
  /** @param {Row} row */
  const isTicked = (row) => keys.has(key(row));
  /** @type {(some: Row[], ticks: boolean) => void} */
  const set = (some, ticks) => {
    for (const row of some) keys[ticks ? 'add' : 'delete'](key(row));
    redraw();
  };
  /** @type {(some: Row[], words: string) => Element} */
  const box = (some, words) => h('label.pick', h('input', {
    type: 'checkbox',
    'aria-label': words,
    checked: some.length > 0 && some.every(isTicked),
    oninput: (/** @type {{target: HTMLInputElement}} */ { target }) => set(some, target.checked),
  }));
  const selected = found.filter(isTicked);
  const hidden = rows.filter(isTicked).length - selected.length;
  const elsewhere = selected.length - shown.filter(isTicked).length;
  return {
    heading: h('th.picks', { scope: 'col' }, box(shown, 'Select all on this page')),
    cell: (/** @type {Row} */ row) => h('td.picks', box([row], `Select ${label(row)}`)),
    bar: selected.length + hidden > 0 && h('div.card.selection', { 'data-key': 'selection' },
      h('p', { role: 'status' },
        h('b', `${counted(selected.length, noun)} selected`),
        elsewhere > 0 && h('small', `, ${elsewhere} on other pages`),
        hidden > 0 && h('small', `; ${hidden} hidden by the search, and left alone`)),
      h('div.buttons',
        selected.length > 0 && actions(selected),
        found.length > Math.max(selected.length, shown.length) && h('button', { onclick: () => set(found, true) }, `Select all ${found.length}`),
        h('button', { 'data-key': 'clear', onclick: () => set(rows, false) }, 'Clear'))),
  };
}
