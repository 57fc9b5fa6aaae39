// The frame of the page, and which view it shows.
//
// Reading order: dom.js (elements), api.js (the nodes), state.js (what is known), then the views: overview.js with picture.js,
// volumes.js, volume.js with timeline.js, protection.js, backups.js, jobs.js, usage.js, nodes.js, links.js, events.js.
// dialog.js asks for a change, and outcome.js follows it.

import { greetAll, logOut, remembersLogin, session } from './api.js';
import { repository } from './backups.js';
import { h, patch, speak } from './dom.js';
import { events } from './events.js';
import { jobs } from './jobs.js';
import { links } from './links.js';
import { attempt, login } from './login.js';
import { nodes } from './nodes.js';
import { drawOutcome } from './outcome.js';
import { overview } from './overview.js';
import { protection } from './protection.js';
import { failure, isPartlyOld, need, redraw, start, STATUS } from './state.js';
import { state } from './table.js';
import { usage } from './usage.js';
import { volume } from './volume.js';
import { volumes } from './volumes.js';
import { clock, now } from './words.js';

const VIEWS = new Map(Object.entries({ '': overview, volumes, protection, jobs, usage, nodes, links, events }));
/** The views of one item of a section. */
const ITEM_VIEWS = new Map(Object.entries({ volumes: volume, protection: repository }));
/** Longer than a slow cluster takes between two answers. */
const FRESH_MS = 45000;
const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;
const unknown = (text, next) => ({ level: 'UNKNOWN', findings: [{ text, next }] });
const NO_ANSWER = unknown('this page reaches no node', 'check your own network, then open the page at a node of the other site');
const NO_VERDICT = unknown('the node that answers is too old to give a verdict', 'domain-ctl status');

let [drawnPlace, spokenVerdict, hasGreetedAgain] = [];

function draw() {
  const place = session.identity ? location.hash : 'login';
  patch(document.getElementById('page'), h('div', session.identity ? page() : [header(), h('main', { 'data-key': place }, login())]));
  if (!session.identity) document.querySelector('dialog')?.close();
  else drawOutcome();
  if (!document.querySelector('h1')) return;
  if (drawnPlace !== undefined && drawnPlace !== place) {
    scrollTo(0, 0);
    document.querySelector('[autofocus], h1')?.focus();
  }
  drawnPlace = place;
}

function page() {
  const [, section = '', name] = location.hash.split('/');
  const answer = need(STATUS, 1000);
  const isOld = Boolean(failure(STATUS)) || (answer && now() - answer.observed.at_ms > FRESH_MS);
  const status = answer && { ...answer, verdict: isOld ? NO_ANSWER : answer.verdict ?? NO_VERDICT };
  const level = isOld ? 'UNKNOWN' : status?.verdict.level;
  document.title = [level, session.identity.cluster, 'Isthmus'].filter(Boolean).join(' · ');
  const verdict = `${level}. ${status?.verdict.findings[0]?.text ?? ''}`;
  if (level && verdict !== spokenVerdict) speak((spokenVerdict = verdict));
  const view = (name && ITEM_VIEWS.get(section)) || (VIEWS.get(section) ?? overview);
  const content = status ? view(status, decoded(name)) : h('p.quiet', 'Loading…');
  // A node has no name before its cluster has formed.
  if (!session.identity.node && status?.domains.length > 0 && !hasGreetedAgain) {
    hasGreetedAgain = true;
    greetAll();
  }
  return [
    header(section, level),
    !isOld && isPartlyOld() && h('div.banner', { role: 'alert', 'data-key': 'partly' },
      h('b', 'Parts of this page are out of date. '), 'The cluster does not send them in time.'),
    isOld && h('div.banner', { role: 'alert', 'data-key': 'old' },
      h('b', 'No node answers. '), status && `This is how it was at ${clock(status.observed.at_ms)}. `, 'The page keeps trying.'),
    !isOld && status?.observed.confirmed === false && h('div.banner', { role: 'alert', 'data-key': 'unconfirmed' },
      h('b', 'No majority confirms this. '), `It is what ${answering()} knew last, and may be out of date.`),
    h('main', { 'data-key': location.hash, class: (isOld || isPartlyOld()) && 'old' }, content),
    footer(status),
  ];
}

function header(section, level) {
  const tab = ([path, view]) => h('a', { href: `#/${path}`, 'aria-current': path === section && 'page' }, view.name);
  const leave = () => {
    logOut();
    location.reload();
  };
  return h('header',
    h('a.brand', { href: '#/' }, h('img', { src: '/console/icon.svg', alt: true }), 'Isthmus', session.identity && h('span.quiet', session.identity.cluster)),
    session.identity && [
      h('nav', { 'aria-label': 'Sections' }, [...VIEWS].map(tab)),
      h('div.side',
        section !== '' && level && h('a', { href: '#/' }, state({ OK: 'ok', DOWN: 'down' }[level] ?? 'warning', level)),
        location.protocol === 'https:' && h('button', { onclick: leave }, 'Log out')),
    ]);
}

function footer(status) {
  const served = session.names.get(location.origin);
  const spares = [...new Set(session.names.values())].filter((node) => node !== answering() && !status?.nodes_silent.includes(node));
  return h('footer',
    h('span', `${session.identity.who}; role ${session.identity.role}; times in ${ZONE}`),
    status && h('span',
      `Updated at ${clock(status.observed.at_ms)} by `,
      answering() === served ? served : [h('a', { href: session.origin + location.hash }, answering()), `, in place of ${served}`],
      spares.length > 0 ? `. If ${answering()} stops answering, this page switches to ${spares.join(' or ')}.` : '. This browser reaches no other node.'));
}

const answering = () => session.names.get(session.origin) ?? session.origin;

function decoded(name = '') {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

addEventListener('hashchange', redraw);
if (remembersLogin()) await attempt();
start(draw);
