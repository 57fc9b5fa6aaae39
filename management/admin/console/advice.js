// The cluster's advice: its commands set apart from its words, and a button where the page can do the same.

import { activate, deactivate } from './actions.js';
import { h } from './dom.js';

/** A command runs to the next punctuation mark or joining word. */
const COMMAND = /((?:domain-ctl|isthmusd|systemctl) .*?)(?=$|[;,()]|[:.] | (?:and|or|then|if|to|shows|loses|once|on|at) )/;

export function withCommands(text) {
  return text.split(COMMAND).map((part, index) => (index % 2 === 1 ? h('code', part) : part));
}

export function buttonFor(text) {
  const [, verb, name] = /domain-ctl (activate|deactivate) clusterdomain (\w[\w.-]*\w|\w)/.exec(text) ?? [];
  return verb && (verb === 'activate' ? activate(name, 'main') : deactivate(name, 'danger'));
}
