// Logging in over HTTPS. On loopback the node knows who calls, and the page starts without this.

import { logIn, Refusal, session } from './api.js';
import { problem } from './dialog.js';
import { h } from './dom.js';
import { redraw } from './state.js';

/** Without an argument, it uses what the tab remembers. */
export async function attempt(token) {
  try {
    if (/[^!-~]/.test(token ?? '')) throw new Refusal(400, { error: 'this is not a token', reason: 'a token has no spaces, and begins with isthmus_' });
    await logIn(token);
  } catch (error) {
    session.ended = error instanceof Refusal ? error : { message: 'this node does not answer', next: 'try again, or open the page at another node' };
  }
  redraw();
}

export function login() {
  const onsubmit = (event) => {
    event.preventDefault();
    attempt(event.target.elements.token?.value.trim());
  };
  const isHttps = location.protocol === 'https:';
  const { message, next, status } = session.ended ?? {};
  return h('form.card.login', { onsubmit },
    h('h1', { tabindex: -1 }, 'Log in'),
    isHttps && h('div.field',
      h('label', 'Token', h('input', { name: 'token', type: 'password', required: true, autofocus: true, autocomplete: 'current-password' })),
      h('small', 'An admin creates one with ', h('code', 'domain-ctl create token NAME --role viewer'))),
    h('div', { role: 'alert' }, message && problem({ message, next: status !== 401 && next })),
    h('div.buttons',
      isHttps && h('button', { type: 'button', onclick: () => attempt('') }, 'Use my certificate'),
      h('button.main', isHttps ? 'Log in' : 'Try again')));
}
