//! Changes of a role by an operator's word: relocation, reverse, and the doubt after a forced generation.

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    Catalog, Membership, PointRecord, ProtectionRecord, Relation, RelocationRequest, Role, Standing,
};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;

impl Catalog {
    /// The point that a reverse goes back to, if there is a common one.
    ///
    /// # Errors
    /// Why this end can't follow the peer.
    pub fn reverse_point(&self, name: &str) -> Result<Option<PointRecord>, Refusal> {
        let record = self.protection(name)?;
        let theirs = record
            .peer_state()
            .filter(|(it, _)| it.standing.role.sends());
        let why = match (record.standing.role, theirs.map(|it| it.1)) {
            (Role::Superseded, _)
                if record
                    .members
                    .keys()
                    .any(|it| self.volumes.get(it).is_some_and(|it| it.restore.is_some())) =>
            {
                "one of its volumes is being restored: wait for that, see domain-ctl get jobs"
            }
            // Version 0.3 can leave two sources that each take the other's turn for an earlier one.
            (Role::Source, Some(Relation::Same)) if self.level < Level::FOURTH => {
                "both clusters took the role in the same failover: finish this cluster's upgrade first"
            }
            (
                Role::Superseded | Role::Source,
                Some(Relation::Same | Relation::Behind | Relation::Diverged),
            ) => {
                let has_volumes = |it: &PointRecord| !self.volumes_of_point(record, *it).is_empty();
                return Ok(self.common_point(record).filter(has_volumes));
            }
            (Role::Receiver, _) => "this cluster is the receiver already",
            (Role::Superseded, _) => {
                "the peer is not the source: fail over at one of the two clusters"
            }
            _ => {
                "this cluster has not heard that the peer has failed over: run this at the old source, once it reaches the new one"
            }
        };
        Err(Refusal::Conflict(format!(
            "protection {name} can't be reversed, because {why}"
        )))
    }

    /// Refuses to begin a relocation whose last point is not expected to arrive (I23).
    ///
    /// # Errors
    /// The obstacle.
    pub fn check_relocation(&self, name: &str) -> Result<(), Refusal> {
        match self.relocation_obstacle(name, self.protection(name)?) {
            Some(why) if !Mutation::RelocateUnchecked.is_on() => Err(Refusal::Conflict(format!(
                "protection {name} can't be relocated, because {why}; try again once domain-ctl sync protection {name} --wait succeeds at the source"
            ))),
            Some(_) | None => Ok(()),
        }
    }

    fn relocation_obstacle(&self, name: &str, record: &ProtectionRecord) -> Option<String> {
        let theirs = record.heard.as_ref()?;
        let problem = match (record.standing.role, theirs.standing.role) {
            (Role::Source, Role::Receiver) => theirs.problem.clone(),
            (Role::Receiver, Role::Source) => self.transfer_problem(record),
            _ => return None,
        };
        let is_empty = record.serves() && record.volumes(Membership::Current).next().is_none();
        (record.describe_suspension(name))
            .or(record.details.cut_failure.clone())
            .or(problem.map(|it| format!("at the receiver, {it}")))
            .or(is_empty.then(|| "it has no volumes".to_owned()))
    }

    pub(super) fn relocate_protection(
        &mut self,
        name: &str,
        request: RelocationRequest,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?.clone();
        let is_reached = self
            .far
            .peer_with_id(record.peer)
            .is_some_and(|(_, it)| it.unreachable.is_none());
        // Below level 4, only the planner checks this.
        if is_reached && self.level >= Level::FOURTH {
            self.check_relocation(name)?;
        }
        let theirs = record
            .peer_state()
            .filter(|(it, relation)| *relation == Relation::Same && !it.is_doubted);
        let why = match (record.standing.role, theirs.map(|it| it.0.standing.role)) {
            (Role::Relocating { .. }, _) if record.is_demoted => {
                self.edit_protection(name, |it| it.is_demoted = false);
                let what = format!("relocates protection {name} to its peer");
                return Ok(Outcome::Audited(Answer::Done, what));
            }
            // With the demotion's own turn, the request ends if the source calls the demotion off.
            (Role::Receiver, Some(Role::Relocating { turn, .. }))
                if theirs.is_some_and(|it| it.0.is_demoted)
                    && record.request.is_none_or(|it| it.turn != turn) =>
            {
                let request = RelocationRequest { turn, force: false };
                self.edit_protection(name, |it| (it.request, it.refusal) = (Some(request), None));
                let what = format!("asks the demoted source to hand protection {name} over");
                return Ok(Outcome::Audited(Answer::Done, what));
            }
            (Role::Relocating { .. }, _) | (Role::Receiver, Some(Role::Relocating { .. })) => {
                return Ok(Outcome::done(false));
            }
            _ if !is_reached => {
                "its peer can't be reached; if the source is lost, fail over at the receiver"
            }
            _ if record.is_doubted => "this cluster's role is not confirmed",
            (Role::Receiver, Some(Role::Source)) => {
                self.edit_protection(name, |it| {
                    (it.request, it.refusal) = (it.request.or(Some(request)), None)
                });
                return Ok(Outcome::Audited(
                    Answer::Done,
                    format!("asks the source to relocate protection {name}"),
                ));
            }
            (Role::Source, Some(Role::Receiver)) => {
                let what = format!("relocates protection {name} to its peer");
                return self.close_source(name, request, what, at_ms);
            }
            _ => "one end must be the source, and the other its receiver",
        };
        Err(Refusal::Conflict(format!(
            "protection {name} can't be relocated: {why}; see domain-ctl describe protection {name}"
        )))
    }

    /// The peer need not be reachable: an old source is demoted before it has heard of a failover.
    pub(super) fn demote(
        &mut self,
        name: &str,
        request: RelocationRequest,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        if self.protection(name)?.standing.role != Role::Source {
            return Ok(Outcome::done(false));
        }
        self.serving_protection(name)?;
        let what = format!("demoted this cluster in protection {name}");
        let outcome = self.close_source(name, request, what, at_ms)?;
        self.edit_protection(name, |it| it.is_demoted = true);
        Ok(outcome)
    }

    /// Closes the source's clients, and makes the last point due.
    fn close_source(
        &mut self,
        name: &str,
        RelocationRequest { turn, force }: RelocationRequest,
        mut what: String,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?.clone();
        for id in record.volumes(Membership::Current) {
            self.check_not_restoring(self.volume(id)?)?;
            self.check_unheld_by_clients(id, force, &mut what)?;
        }
        let last = record.last_number.saturating_add(1);
        self.edit_protection(name, |it| it.wanted_number = last);
        let role = Role::Relocating { last, turn };
        self.set_standing(
            name,
            Standing {
                role,
                ..record.standing
            },
            at_ms,
        );
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn cancel_relocation(&mut self, name: &str, at_ms: u64) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?.clone();
        let is_begun = record
            .heard
            .as_ref()
            .is_some_and(|it| matches!(it.standing.role, Role::Relocating { .. }));
        let why = match record.standing.role {
            Role::HandedOver { .. } => format!(
                "this cluster has given up its role; if the peer is lost, run domain-ctl failover protection {name}"
            ),
            Role::Receiver if is_begun => "the source has begun: cancel it there".to_owned(),
            Role::Relocating { turn, .. } => {
                // The receiver's request for this turn must not begin another relocation.
                if record.answer.as_ref().is_none_or(|it| it.0 != turn) {
                    let answer = (turn, Some("it was called off".to_owned()));
                    self.edit_protection(name, |it| it.answer = Some(answer));
                }
                self.set_standing(
                    name,
                    Standing {
                        role: Role::Source,
                        ..record.standing
                    },
                    at_ms,
                );
                return Ok(Outcome::Audited(
                    Answer::Done,
                    format!("cancelled the relocation of protection {name}"),
                ));
            }
            _ => {
                self.edit_protection(name, |it| (it.request, it.refusal) = (None, None));
                return Ok(Outcome::done(true));
            }
        };
        Err(Refusal::Conflict(format!(
            "the relocation of protection {name} can't be cancelled here, because {why}"
        )))
    }

    pub(super) fn reverse(&mut self, name: &str, cause: &Cause) -> Result<Outcome, Refusal> {
        let common = self.reverse_point(name)?;
        let record = self.protection(name)?.clone();
        let direction = record
            .heard
            .as_ref()
            .map(|it| it.standing.direction.clone())
            .unwrap_or_default();
        self.set_standing(
            name,
            Standing {
                role: Role::Receiver,
                direction,
            },
            cause.at_ms,
        );
        let is_unsent = |it: &PointRecord| it.is_unsent(common);
        record
            .points
            .iter()
            .filter(|it| is_unsent(it))
            .for_each(|it| self.drop_point(it.snapshot));
        self.edit_protection(name, |it| {
            it.points.retain(|it| !is_unsent(it));
            (it.has_own_writes, it.is_doubted, it.kept_snapshot) = (true, false, None);
        });
        let mut what = format!("reversed protection {name}");
        // Without this restore, the next transfer keeps the content and compares it.
        if let Some(point) = common {
            let before = self.restore_point(name, point, "diverged", cause)?;
            what.push_str(&format!(
                "; writes that only this cluster has are kept as snapshot {before}"
            ));
            self.edit_protection(name, |it| it.kept_snapshot = Some(before));
        }
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn confirm_role(&mut self, name: &str) -> Result<Outcome, Refusal> {
        if !self.protection(name)?.is_doubted {
            return Ok(Outcome::done(false));
        }
        self.edit_protection(name, |it| it.is_doubted = false);
        self.close_or_open(name);
        Ok(Outcome::Audited(
            Answer::Done,
            format!("confirmed this cluster's role in protection {name}"),
        ))
    }

    /// A forced catalog may have missed any change of a role.
    pub(in crate::apply) fn doubt_protections(&mut self) {
        for (name, record) in self.far.protections.clone() {
            let members = (record.members.into_iter())
                .filter(|(id, _)| self.volumes.contains_key(id))
                .collect();
            self.edit_protection(&name, |it| {
                // It may have handed over since, or been called off and served more writes.
                it.standing.role = match it.standing.role {
                    Role::Relocating { .. } => Role::Source,
                    Role::FailingOver { .. } => it.role_without_failover(),
                    role => role,
                };
                (it.is_doubted, it.is_demoted) = (!Mutation::TrustForcedRole.is_on(), false);
                (it.members, it.has_own_writes, it.request, it.restore) =
                    (members, true, None, None);
            });
            self.close_or_open(&name);
        }
    }

    /// Every change of a role that may open or close volumes goes through here.
    pub(super) fn set_standing(&mut self, name: &str, standing: Standing, at_ms: u64) {
        if !standing.role.sends() {
            self.stop_cutting(name);
        }
        let (next_volume, has_details) = (VolumeId(self.next_volume), self.level >= Level::FOURTH);
        let is_new_role = self
            .protection(name)
            .is_ok_and(|it| it.standing.role != standing.role);
        if has_details && is_new_role && standing.role == Role::Receiver {
            self.remember_settings(name);
        }
        self.edit_protection(name, |it| {
            if !it.standing.role.sends() && standing.role.sends() {
                it.first_new_volume = next_volume;
                // The volumes and their settings are no copies from now on.
                it.received.take_if(|_| has_details);
                it.details.source_settings.clear();
                // A lost source can't resume.
                it.details
                    .peer_options
                    .iter_mut()
                    .for_each(|it| it.is_suspended = false);
            }
            if it.standing.role != standing.role {
                (it.problem, it.failures, it.request, it.refusal) = (None, (0, 0), None, None);
                (it.role_since_ms, it.is_demoted) = (at_ms, false);
                it.details.options.is_suspended &= standing.role.has_copies();
                it.details.cut_failure.take_if(|_| !standing.role.sends());
                if !standing.role.sends() {
                    it.details.abandoned_number = 0;
                }
                it.has_own_writes |= standing.role == Role::Superseded;
            }
            it.standing = standing;
        });
        self.close_or_open(name);
    }
}

impl PointRecord {
    /// Whether it was cut here after the last `common` point. A reverse deletes such points.
    #[must_use]
    pub fn is_unsent(&self, common: Option<PointRecord>) -> bool {
        self.received_ms.is_none() && common.is_none_or(|common| self.id > common.id)
    }
}
