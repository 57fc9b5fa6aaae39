// A table with search and sorting. It draws one page of rows at a time, so thousands cost no more than fifty.

import { h } from './dom.js';
import { selection } from './selection.js';
import { redraw } from './state.js';
import { counted, plural } from './words.js';

const PAGE_ROWS = 50;
const SEARCHED_ROWS_MIN = 10;
const collator = new Intl.Collator('en', { numeric: true });
const choices = new Map();

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title Empty for a column of buttons.
 * @property {(row: Row) => string} [text] Search looks at this. `cell` and `order` default to it.
 * @property {(row: Row) => unknown} [cell]
 * @property {(row: Row) => number | string} [order]
 * @property {boolean} [minor] A phone leaves it out.
 * @property {'whole' | 'name'} [look] `whole` never wraps. `name` may break anywhere, and takes the width that the others leave.
 */

/**
 * @template Row
 * @param {object} table
 * @param {string} table.noun Names a row, and the table.
 * @param {string} [table.title] Makes it one of several on its page. It then has a search field only if it is long.
 * @param {Row[] | undefined} table.rows
 * @param {Column<Row>[]} table.columns
 * @param {(row: Row) => string} [table.key] Tells rows apart; by default their names.
 * @param {number} [table.first] The column by which it starts sorted.
 * @param {boolean} [table.descending]
 * @param {number} [table.pageRows]
 * @param {unknown} [table.actions]
 * @param {unknown} [table.above] Stands between the toolbar and the rows.
 * @param {(rows: Row[]) => unknown} [table.onSelected] Gives each row a checkbox. Returns the buttons for the selected rows.
 * @param {string} table.none Shown if there are no rows.
 */
export function table({ noun, title, rows, columns, key = (row) => row.name, first = 0, descending = false, pageRows = PAGE_ROWS, actions, above, onSelected, none }) {
  const id = `${location.hash} ${noun}`;
  if (!choices.has(id)) choices.set(id, { search: '', column: first, descending, page: 0, keys: new Set() });
  const choice = choices.get(id);
  const choose = (changes) => {
    Object.assign(choice, { page: 0 }, changes);
    redraw();
  };
  const found = sorted(matching(rows ?? [], columns, choice.search), columns[choice.column], choice.descending);
  const pages = Math.max(1, Math.ceil(found.length / pageRows));
  const page = Math.min(choice.page, pages - 1);
  const shown = found.slice(page * pageRows, (page + 1) * pageRows);
  const picks = onSelected && selection({ noun, keys: choice.keys, key, label: (row) => row.name, rows: rows ?? [], found, shown, actions: onSelected });
  const count = found.length === rows?.length ? counted(found.length, noun) : `${found.length} of ${counted(rows?.length ?? 0, noun)}`;
  const turn = (label, to) => h('button', { 'aria-disabled': !(to >= 0 && to < pages) && 'true', onclick: () => to >= 0 && to < pages && choose({ page: to }) }, label);
  const heading = (column, index) => {
    const isChosen = index === choice.column;
    const onclick = () => choose({ column: index, descending: isChosen && !choice.descending });
    return h('th', { scope: 'col', class: column.minor && 'minor', 'aria-sort': isChosen && (choice.descending ? 'descending' : 'ascending') },
      column.text || column.order ? h('button', { onclick }, column.title) : column.title || h('span.unseen', 'Actions'));
  };
  const isSearched = !title || rows?.length > SEARCHED_ROWS_MIN || choice.search !== '';
  return h('section.listing', { 'data-key': noun },
    h('div.toolbar',
      title && h('h2', title),
      isSearched && h('input', {
        type: 'search', value: choice.search, placeholder: `Search ${plural(noun)}`, 'aria-label': `Search ${plural(noun)}`,
        oninput: ({ target }) => choose({ search: target.value }),
      }),
      (isSearched || !rows) && h('span.quiet', { role: 'status' }, rows ? count : 'Loading…'),
      h('div.buttons', actions)),
    above,
    h('div.card.scrolls', { 'data-key': 'rows' }, h('table', { 'aria-label': title ?? plural(noun) },
      h('thead', h('tr', picks?.heading, columns.map(heading))),
      h('tbody', shown.map((row) =>
        h('tr', { 'data-key': key(row) }, picks?.cell(row), columns.map((column) => cell(column, row))))),
    ), rows && found.length === 0 && h('p.quiet.none', rows.length === 0 ? none : 'Nothing matches this search.')),
    pages > 1 && h('nav.pages', { 'aria-label': 'Pages' }, turn('Previous', page - 1), `Page ${page + 1} of ${pages}`, turn('Next', page + 1)),
    picks?.bar);
}

/** A state in words. `level` is `ok`, `warning`, `down` or `idle`; each has a shape of its own, for those who can't tell the colours. */
export const state = (level, words) => h('span.state', { class: level }, words);

/** A second line in a cell. */
export const detail = (...words) => h('small.detail', words);

export const chips = (texts) => h('span.chips', texts.map((text) => h('small.chip', text)));

const cell = (column, row) =>
  h('td', { class: [column.minor && 'minor', column.look].filter(Boolean).join(' ') }, (column.cell ?? column.text)(row));

function matching(rows, columns, search) {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return rows;
  return rows.filter((row) => {
    const text = columns.map((column) => column.text?.(row)).join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

function sorted(rows, column, descending) {
  const compare = (one, other) => (typeof one === 'number' ? one - other : collator.compare(one, other));
  const keyed = rows.map((row) => [(column.order ?? column.text)(row), row]);
  return keyed.sort(([one], [other]) => (descending ? compare(other, one) : compare(one, other))).map(([, row]) => row);
}
