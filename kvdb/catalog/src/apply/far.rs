//! Far copies (decision 74).
//!
//! Invariants: a protection's volumes take clients only while it [serves](crate::ProtectionRecord::serves). A point is a ready snapshot,
//! and a receiver's newest one is deleted only for a later one. Content that is in no point is overwritten only after a snapshot of it.
//!
//! Reading order: `peers`, `protections`, `points` (cutting them), `flaws` (which are usable), `keeping`, `transfers`, `copies` (their
//! identities and settings), `roles`, `failovers`, `hearing` (what the peer says), `discarding` (copies that the source no longer wants),
//! `scheduled` (schedules and backups of copies).

mod copies;
mod discarding;
mod failovers;
mod flaws;
mod hearing;
mod keeping;
mod peers;
mod points;
mod protections;
mod roles;
mod scheduled;
mod transfers;

use super::Outcome;
use crate::answer::Refusal;
use crate::command::{Cause, FarCommand, PeerCommand, ProtectionCommand};
use crate::level::Level;
use crate::record::Catalog;

impl Catalog {
    pub(super) fn on_far(
        &mut self,
        command: &FarCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        // These commands have several steps, and a refusal of a later one must not leave the earlier ones behind.
        let mut changed = self.clone();
        let outcome = match command {
            FarCommand::Invite(token, invitation) => {
                changed.invite(*token, invitation, cause.at_ms)
            }
            FarCommand::Peer(name, command) => changed.on_peer(name, command, cause),
            FarCommand::Protection(name, command) => changed.on_protection(name, command, cause),
            FarCommand::Keep(name, command, keep) => {
                let first = command
                    .as_ref()
                    .map(|it| changed.on_protection(name, it, cause));
                changed.set_keep_rules(name, *keep, first.transpose()?)
            }
        }?;
        Ok(match outcome {
            Outcome::Changed(answer)
                if changed.far == self.far
                    && changed.snapshots == self.snapshots
                    && changed.jobs == self.jobs =>
            {
                Outcome::Unchanged(answer)
            }
            Outcome::Unchanged(_) => outcome,
            Outcome::Changed(_) | Outcome::Audited(..) => {
                *self = changed;
                outcome
            }
        })
    }

    fn on_peer(
        &mut self,
        name: &str,
        command: &PeerCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        match command {
            PeerCommand::Pair(pairing, change) => self.pair(name, pairing, change, cause.at_ms),
            PeerCommand::Accept(token, pairing) => {
                self.accept_peer(name, *token, pairing, cause.at_ms)
            }
            PeerCommand::Change(change) => self.change_peer(name, change),
            PeerCommand::Delete => self.delete_peer(name),
            PeerCommand::Introduced(id, contact) => self.note_contact(name, *id, contact),
            PeerCommand::Heard(id, announcement) => {
                self.hear(name, *id, (announcement, None), cause)
            }
            PeerCommand::HeardInDetail(id, announcement, details) => {
                self.hear(name, *id, (announcement, Some(details)), cause)
            }
            PeerCommand::Unreachable(since_ms, why) => self.note_unreachable(name, *since_ms, why),
        }
    }

    fn on_protection(
        &mut self,
        name: &str,
        command: &ProtectionCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        use ProtectionCommand as C;
        let at_ms = cause.at_ms;
        match command {
            C::Create {
                id,
                peer,
                plan,
                volumes,
            } => self.create_protection(name, (*id, peer), plan, volumes, at_ms),
            C::Change {
                plan,
                chooses_volumes,
            } => self.change_protection(name, plan, *chooses_volumes, at_ms),
            C::Delete { force } => self.delete_protection(name, *force),
            C::DeleteWithCopies => self.delete_with_copies(name, at_ms),
            C::Sync => self.want_point(name),
            C::Cut {
                after,
                snapshot,
                volumes,
                note,
            } => self.cut_point(name, (*after, snapshot), volumes, note.as_deref(), at_ms),
            C::Yield(why) => self.yield_points(name, why, at_ms),
            C::Read { point, base } => self.note_read(name, *point, *base, at_ms),
            C::Verify(point) => self.keep_for_verifying(name, *point, at_ms),
            C::Receive { plan, labels } => self.begin_transfer(name, plan, labels, cause),
            C::Problem(why) => self.note_problem(name, why),
            C::KeepBefore { job, fence } => self.keep_before(name, (*job, *fence)),
            C::Counted { job, fence, bytes } => self.count_transfer(name, (*job, *fence), *bytes),
            C::FailOver { point, turn } => self.fail_over(name, *point, *turn, at_ms),
            C::FailOverWithDamage { point, turn } => {
                let outcome = self.fail_over(name, *point, *turn, at_ms)?;
                self.edit_protection(name, |it| it.details.damage_accepted_in = Some(*turn));
                Ok(match outcome {
                    Outcome::Audited(answer, what) => {
                        Outcome::Audited(answer, format!("{what}, with zeroes for bad blocks"))
                    }
                    other => other,
                })
            }
            C::Relocate(request) => self.relocate_protection(name, *request, at_ms),
            C::Demote(request) => self.demote(name, *request, at_ms),
            C::CancelRelocation => self.cancel_relocation(name, at_ms),
            C::Reverse => self.reverse(name, cause),
            C::Confirm => self.confirm_role(name),
            C::ReceiveInDetail(plan, arrival) => self.begin_arrival(name, plan, arrival, cause),
            C::Inspected { rewinds, flaws } => self.note_inspection(name, *rewinds, flaws, at_ms),
            C::Prune(points) => self.prune_chosen_points(name, points, at_ms),
            C::Suspend(is_suspended) => self.suspend_protection(name, *is_suspended),
        }
    }

    /// Takes the protections as far as their snapshots and jobs allow. Returns the text for the audit trail, with its news added.
    pub(super) fn follow_protections(
        &mut self,
        cause: &Cause,
        what: Option<String>,
    ) -> Option<String> {
        let mut news = Vec::from_iter(what);
        for (name, record) in &self.far.protections.clone() {
            self.follow_cut(name, record, cause.at_ms);
            news.extend(self.follow_role(name, cause));
        }
        // A point's hold may have been the last one on a deleted volume, whose jobs end with it.
        if self.level >= Level::FOURTH && !self.far.protections.is_empty() {
            news.extend(self.follow_running_jobs(false, cause.at_ms));
        }
        (!news.is_empty()).then(|| news.join("; "))
    }
}
