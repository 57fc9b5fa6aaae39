// @ts-check
// The jobs, running ones first.

import { button } from './actions.js';
import { withCommands } from './advice.js';
import { change } from './api.js';
import { ask, problem } from './dialog.js';
import { h } from './dom.js';
import { bar } from './progress.js';
import { failure, need } from './state.js';
import { detail, state, table } from './table.js';
import { age, clock, command, span } from './words.js';

const JOBS = '/v1/jobs';
/** Larger than twice any time in ms. */
const RUNNING_FIRST = 2 ** 50;
/** @type {Record<Api['JobState'], string>} */
const LEVELS = { Running: 'ok', Blocked: 'warning', Cancelling: 'warning', Succeeded: 'idle', Cancelled: 'idle', Failed: 'down' };

export function jobs() {
  /** @type {Api['JobList'] | undefined} */
  const list = need(JOBS, 1000);
  const heading = h('h1', { tabindex: -1 }, 'Jobs');
  if (!list && failure(JOBS)) return [heading, problem(failure(JOBS))];
  return [
    heading,
    table({
      noun: 'job',
      rows: list?.items,
      key: (it) => it.id,
      none: 'No job has run yet. Backups, restores and moves of replicas appear here.',
      first: 1,
      columns: [
        {
          title: 'Job',
          text: (it) => `${it.title} ${it.id} ${it.who} ${it.why}`,
          cell: (it) => [it.title, detail(`job ${it.id}, by ${it.who}`, it.why && `: ${it.why}`)],
        },
        { title: 'State', text: (it) => it.state, cell: standing, order: (it) => (it.ended_ms ? -it.ended_ms : it.begun_ms - RUNNING_FIRST) },
        { title: 'Begun', cell: (it) => clock(it.begun_ms), order: (it) => it.begun_ms, minor: true },
        { title: 'Time', cell: (it) => (it.ended_ms ? span((it.ended_ms - it.begun_ms) / 1000) : age(it.begun_ms)), minor: true },
      ],
    }),
  ];
}

/** @param {Api['Job']} job */
export function standing(job) {
  const words = [job.summary, job.reason, job.next].filter(Boolean).join('; ');
  return [
    state(LEVELS[job.state] ?? 'warning', job.state.toLowerCase()),
    !job.ended_ms && h('small', ` ${job.stage}`),
    job.progress && bar(job.progress, job.title),
    words && detail(withCommands(words)),
    ['Running', 'Blocked'].includes(job.state) && h('div.buttons', cancel(job)),
  ];
}

/** @param {Api['Job']} job */
function cancel({ id, title }) {
  return button('Cancel job', 'admin', 'plain', () => ask({
    title: `Cancel job ${id}`,
    text: `The job "${title}" stops, and undoes its unfinished work.`,
    command: ({ reason }) => command(['cancel', 'job', id], { reason }),
    run: ({ reason }) => change('POST', `${JOBS}/${encodeURIComponent(id)}/cancel`, { reason }),
    button: 'Cancel the job',
    danger: true,
  }));
}
