//! Sessions with peers, and which handler takes which message.

use super::{Replica, Role};
use crate::effect::{Effect, Effects};
use crate::ids::{NodeId, Seq};
use crate::log::Token;
use crate::message::Message;
use crate::time::Time;

impl Replica {
    /// A session with a peer is up: nothing of an earlier one will arrive any more.
    pub fn on_session_up(&mut self, now: Time, peer: NodeId, effects: &mut Effects) {
        self.on_session_down(now, peer, effects);
        self.sessions.insert(peer);
        self.look_for_primary(now);
        if self.takes_no_part() {
            self.say_unable(peer, effects);
            return;
        }
        self.prepare_member(now, peer, effects);
    }

    /// The session with a peer is gone, with everything in it.
    pub fn on_session_down(&mut self, now: Time, peer: NodeId, effects: &mut Effects) {
        self.sessions.remove(&peer);
        self.unable_peers.remove(&peer);
        match &mut self.role {
            Role::Following(following) if following.primary == peer => {
                if following.joining {
                    effects.push(Effect::StopCopy);
                }
                self.role = Role::Idle;
                self.sync_what_is_held(effects);
            }
            Role::Following(_) | Role::Idle => {}
            Role::Primary(_) => self.member_lost(now, peer, effects),
        }
        self.look_for_primary(now);
    }

    /// A message from a peer, over the session that is up.
    pub fn on_message(&mut self, now: Time, from: NodeId, message: Message, effects: &mut Effects) {
        if matches!(message, Message::Unable { .. }) {
            self.unable_peers.insert(from);
        }
        if self.takes_no_part() {
            self.on_message_while_unable(from, &message, effects);
            return;
        }
        match message {
            Message::Prepare { configuration } => {
                self.on_prepare(now, from, configuration, effects)
            }
            Message::Rewind { epoch, to } => self.on_rewind(now, from, epoch, to, effects),
            Message::Join {
                epoch,
                common,
                start,
                history,
                dirty,
            } => {
                self.on_join(now, from, epoch, (common, start, history, dirty), effects);
            }
            Message::Append {
                epoch,
                entry,
                committed,
            } => self.on_append(now, from, epoch, entry, committed, effects),
            Message::Configure { configuration } => {
                self.on_configure(now, from, configuration, effects)
            }
            Message::GrantRequest {
                epoch,
                asked,
                committed,
            } => {
                self.on_grant_request(now, from, epoch, asked, committed, effects);
            }
            Message::GiveUp { epoch } => self.on_give_up(now, from, epoch, effects),
            Message::Report {
                epoch,
                history,
                end,
                committed,
            } => {
                self.on_report(now, from, epoch, (history, end, committed), effects);
            }
            Message::Acked { epoch, durable } => {
                self.on_member_holds(now, from, epoch, (durable, durable), effects);
            }
            Message::Copied { epoch } => self.on_copied_by(now, from, epoch, effects),
            Message::Grant { epoch, asked } => self.on_grant(now, from, epoch, asked, effects),
            Message::Stale { epoch } => self.on_stale(now, from, epoch, effects),
            Message::Unable { .. } => self.on_unable(now, from, effects),
            Message::Held { epoch, held } => {
                self.on_member_holds(now, from, epoch, (held, Seq::ZERO), effects);
            }
            Message::Sync { epoch } => self.on_sync(from, epoch, effects),
        }
    }

    pub(super) fn send(
        &self,
        to: NodeId,
        message: Message,
        after: Option<Token>,
        effects: &mut Effects,
    ) {
        if self.sessions.contains(&to) {
            effects.push(Effect::Send {
                to,
                message,
                after: after.filter(|token| *token > self.persisted),
            });
        }
    }
}
