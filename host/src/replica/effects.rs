//! Carrying out what the engine asks for, in its order.

use super::{Context, Replica};
use crate::event::Event;
use crate::output::ClientError;
use isthmus_engine::{Effect, Effects, NotServed};

impl<R> Replica<R> {
    pub(super) fn carry_out(&mut self, context: &mut Context<'_, R>, mut effects: Effects) {
        for effect in effects.drain(..) {
            self.carry_out_one(context, effect);
        }
        *context.spare_effects = effects;
        self.update_charge(context.ledger);
    }

    fn carry_out_one(&mut self, context: &mut Context<'_, R>, effect: Effect) {
        match effect {
            Effect::Append { token, entry } => self.journal_record(context, token, entry),
            Effect::LogEnds { history, end } => {
                if self.wants_fallback(context) {
                    self.images.keep_log(*history, end);
                }
            }
            Effect::Persist { token, change } => self.journal_change(context, token, change),
            Effect::Send { to, message, after } => self.send(context, to, message, after),
            Effect::Apply { through } => {
                if self.streams.waits_within(through) {
                    self.journal_waiting(context);
                }
                self.apply(through);
            }
            Effect::Sync => context.journal.sync(),
            // Reads look for themselves how far that is; what waited for a block to be as it will be goes on.
            Effect::Show { .. } => self.merges_may_go_on(),
            Effect::Cut { to } => {
                self.journal_waiting(context);
                self.window.cut(to);
            }
            Effect::Acknowledge { op } => self.operation_done(context, op),
            Effect::Fetch { op } => self.fetch(op),
            Effect::Deliver { op } => self.deliver(context, op),
            Effect::Fail { op, why } => {
                let error = match why {
                    NotServed::NotPrimary => ClientError::NotServed("this replica is not primary any more: the volume is served elsewhere, or not at all".into()),
                    NotServed::Unable(reason) => ClientError::NotServed(format!("this node can't serve the volume: {reason}; reconnect to another node that holds it")),
                    NotServed::Damaged => ClientError::NotServed("this replica has stopped: see its status".into()),
                };
                self.fail_operation(context, op, &error);
            }
            Effect::Propose(proposal) => context.outputs.proposals.push((self.volume, proposal)),
            Effect::Confirm => context.outputs.confirm = true,
            Effect::Serving => {
                let epoch = self.engine.configuration().epoch;
                self.tell(context, Event::Serving { epoch });
                self.look_at_attachment(context);
            }
            Effect::Demoted => {
                self.tell(context, Event::Demoted);
                self.stop_leading_images();
                self.fail_waiting(context);
                if self.attachment.clients() > 0 {
                    context.outputs.demoted.push(self.volume);
                }
            }
            Effect::StartCopy { from } => self.start_copying(context, from),
            Effect::StopCopy => self.stop_copying(),
            Effect::Damaged { reason } => {
                self.tell(context, Event::Stopped { reason: *reason });
                self.forget_questions(|_| true);
                self.trust_nothing();
                self.journal_distrust(context);
                self.fail_waiting(context);
            }
            Effect::Short => self.shortfall.note_short(),
        }
    }
}
