// Who changed what, who was refused, and what nodes saw happen.

import { problem } from './dialog.js';
import { h } from './dom.js';
import { events as known } from './state.js';
import { state, table } from './table.js';
import { clock, spaced, span } from './words.js';

const SEEN = {
  NodeDown: (it) => ['down', `node ${it.subject} is down or cut off`],
  NodeBack: (it) => ['ok', `node ${it.subject} is back after ${lasted(it)}`],
  IoFrozen: (it) => ['down', `I/O of volume ${it.subject} froze`],
  IoThawed: (it) => ['ok', `I/O of volume ${it.subject} thawed after ${lasted(it)}`],
  IoGivenUp: (it) => ['warning', `frozen I/O of volume ${it.subject} was aborted after ${lasted(it)}`],
};

export function events() {
  const changes = [...known.changes.values()].map((it) => (it.refused ? { ...it, level: 'warning', what: /\brefused\b/.test(it.what) ? it.what : `refused: ${it.what}` } : it));
  const seen = [...known.seen.values()].map((it) => {
    const [level, what] = it.to
      ? [{ Good: 'ok', Down: 'down' }[it.state] ?? 'warning', `the link to ${it.to} is ${it.state === 'LatencyExceeded' ? 'too slow' : spaced(it.state)}`]
      : SEEN[it.kind]?.(it) ?? ['warning', `${it.subject}: ${spaced(it.kind)}`];
    return { at_ms: it.at_ms, who: it.from, why: it.reason, level, what };
  });
  return [
    h('h1', { tabindex: -1 }, 'Events'),
    known.brokenAt && problem({ message: `the audit trail is broken at revision ${known.brokenAt}: an event was changed or is missing` }),
    table({
      noun: 'event',
      rows: known.isLoaded ? [...changes, ...seen].reverse() : null,
      none: 'Nothing has happened yet.',
      descending: true,
      columns: [
        { title: 'Time', cell: (it) => clock(it.at_ms), order: (it) => it.at_ms },
        {
          title: 'What',
          text: (it) => `${it.what} ${it.why}`,
          cell: (it) => [it.level ? state(it.level, it.what) : it.what, it.why && h('small.detail', it.why), h('small.narrow', it.who)],
        },
        { title: 'Who', text: (it) => it.who, minor: true },
      ],
    }),
  ];
}

const lasted = (event) => span((event.at_ms - event.since_ms) / 1000);
