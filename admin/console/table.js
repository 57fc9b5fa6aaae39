// A table with search and sorting. It draws one page of rows at a time, so thousands cost no more than fifty.

import { h } from './dom.js';
import { redraw } from './state.js';
import { counted } from './words.js';

const PAGE_ROWS = 50;
const collator = new Intl.Collator('en', { numeric: true });
const choices = new Map();

/**
 * `noun` names a row, and the table. Columns are `{title, text(row), cell(row), order(row), minor}`. Search looks at `text`; `cell` and
 * `order` default to it. A phone leaves `minor` columns out. The table starts sorted by column `first`.
 */
export function table({ noun, rows, columns, first = 0, descending = false, actions, none }) {
  if (!choices.has(noun)) choices.set(noun, { search: '', column: first, descending, page: 0 });
  const choice = choices.get(noun);
  const choose = (changes) => {
    Object.assign(choice, { page: 0 }, changes);
    redraw();
  };
  const found = sorted(matching(rows ?? [], columns, choice.search), columns[choice.column], choice.descending);
  const pages = Math.max(1, Math.ceil(found.length / PAGE_ROWS));
  const page = Math.min(choice.page, pages - 1);
  const count = found.length === rows?.length ? counted(found.length, noun) : `${found.length} of ${counted(rows?.length ?? 0, noun)}`;
  const turn = (label, to) => h('button', { 'aria-disabled': !(to >= 0 && to < pages) && 'true', onclick: () => to >= 0 && to < pages && choose({ page: to }) }, label);
  const heading = (column, index) => {
    const isChosen = index === choice.column;
    const onclick = () => choose({ column: index, descending: isChosen && !choice.descending });
    return h('th', { scope: 'col', class: column.minor && 'minor', 'aria-sort': isChosen && (choice.descending ? 'descending' : 'ascending') },
      column.text || column.order ? h('button', { onclick }, column.title) : column.title);
  };
  return [
    h('div.toolbar',
      h('input', {
        type: 'search', value: choice.search, placeholder: `Search ${noun}s`, 'aria-label': `Search ${noun}s`,
        oninput: ({ target }) => choose({ search: target.value }),
      }),
      h('span.quiet', { role: 'status' }, rows ? count : 'Loading…'),
      actions),
    h('div.card.scrolls', h('table', { 'aria-label': `${noun}s` },
      h('thead', h('tr', columns.map(heading))),
      h('tbody', found.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map((row) =>
        h('tr', { 'data-key': row.name }, columns.map((column) => h('td', { class: column.minor && 'minor' }, (column.cell ?? column.text)(row)))))),
    ), rows && found.length === 0 && h('p.quiet.none', rows.length === 0 ? none : 'Nothing matches this search.')),
    pages > 1 && h('nav.pages', { 'aria-label': 'Pages' }, turn('Previous', page - 1), `Page ${page + 1} of ${pages}`, turn('Next', page + 1)),
  ];
}

/** A state in words. `level` is `ok`, `warning`, `down` or `idle`; each has a shape of its own, for those who can't tell the colours. */
export const state = (level, words) => h('span.state', { class: level }, words);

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
