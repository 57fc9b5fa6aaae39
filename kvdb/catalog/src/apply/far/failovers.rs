//! A failover: the choice of its point, and the restore to it. A reverse uses the same restore.

use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, cut};
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    Catalog, Flaw, JobId, JobOutcome, Membership, PointRecord, ProtectionRecord, Role, Standing,
    WorkOwner,
};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Catalog {
    /// The point that a failover goes back to: the one with this number, or else the newest usable one. None if the volumes keep their content.
    ///
    /// # Errors
    /// Why this end can't fail over.
    pub fn failover_point(
        &self,
        name: &str,
        number: Option<u64>,
    ) -> Result<Option<PointRecord>, Refusal> {
        let record = self.protection(name)?;
        let why = match (record.standing.role, number) {
            (Role::Source, _) if record.is_doubted => format!(
                "this cluster was the source already: run domain-ctl confirm protection {name}"
            ),
            (Role::Source, _) => {
                "this cluster is the source: fail over at the peer, or relocate".to_owned()
            }
            (Role::Relocating { .. }, _) => format!(
                "this cluster is still the source: run domain-ctl relocate protection {name} --cancel"
            ),
            (Role::FailingOver { .. }, _) => "a failover is under way".to_owned(),
            (Role::Superseded | Role::HandedOver { .. }, None) => return Ok(None),
            _ => match self.choose_point(name, record, number) {
                Ok(point) => return Ok(point),
                Err(why) => why,
            },
        };
        Err(Refusal::Conflict(format!(
            "protection {name} can't fail over, because {why}"
        )))
    }

    /// Whether the volumes hold this point already, once a running transfer is undone. A failover to it then needs no space.
    #[must_use]
    pub fn holds_point(&self, record: &ProtectionRecord, point: PointRecord) -> bool {
        self.level >= Level::FOURTH
            && !record.has_own_writes
            && record.received == Some(point.id)
            && record.points.last() == Some(&point)
            && record.flaw(point).is_none()
            && self.has_whole_volumes(record)
    }

    /// Whether the volume is being failed over, and the operator has accepted zeroes for the point's bad blocks.
    #[must_use]
    pub fn accepts_damage(&self, id: VolumeId) -> bool {
        self.protection_of(id)
            .is_some_and(|(_, it)| match it.standing.role {
                Role::FailingOver { turn, .. } => it.details.damage_accepted_in == Some(turn),
                _ => false,
            })
    }

    /// Whether it has volumes apart from those of a running first transfer, and none is half restored.
    fn has_whole_volumes(&self, record: &ProtectionRecord) -> bool {
        let is_new = |id: &VolumeId| {
            self.intake_of(*id)
                .is_some_and(|it| it.1.volumes[id].is_new)
        };
        let mut volumes = record
            .volumes(Membership::Current)
            .filter(|it| !is_new(it))
            .peekable();
        volumes.peek().is_some()
            && volumes.all(|id| {
                self.volumes
                    .get(&id)
                    .is_some_and(|it| !it.is_half_restored())
            })
    }

    /// The error says why there is no choice.
    fn choose_point(
        &self,
        name: &str,
        record: &ProtectionRecord,
        number: Option<u64>,
    ) -> Result<Option<PointRecord>, String> {
        let has_content = self.level >= Level::FOURTH && self.has_whole_volumes(record);
        let newest =
            |fits: fn(Option<Flaw>) -> bool| self.points(record).rfind(|it| fits(record.flaw(*it)));
        let point = match number {
            Some(ProtectionRecord::PRESENT_CONTENT) if has_content => return Ok(None),
            Some(number) => self.points(record).rfind(|it| it.id.number == number),
            // A point that may be usable is not passed over, and a bad block costs less than having no volumes.
            None => newest(|it| !matches!(it, Some(Flaw::Damaged(..) | Flaw::Missing(_))))
                .or_else(|| self.present_points(record).next_back())
                .or_else(|| newest(|_| true)),
        };
        let Some(point) = point else {
            return match number {
                Some(ProtectionRecord::PRESENT_CONTENT) if self.level >= Level::FOURTH => {
                    Err("its volumes are not whole: choose a point".to_owned())
                }
                Some(_) => Err(format!(
                    "this cluster does not have that point: see domain-ctl describe protection {name}"
                )),
                None if has_content => Ok(None),
                None => Err("no complete point has arrived".to_owned()),
            };
        };
        let flaw = self.describe_flaw(record, point).unwrap_or_default();
        match record.flaw(point) {
            None | Some(Flaw::Unchecked | Flaw::Damaged(..)) => Ok(Some(point)),
            Some(Flaw::Unconfirmed(_)) => Err(format!("{flaw}: see domain-ctl status")),
            Some(Flaw::Missing(_)) => Err(format!(
                "{flaw}: choose another point, or open the volumes as they are with --to-point present"
            )),
        }
    }

    pub(super) fn fail_over(
        &mut self,
        name: &str,
        number: Option<u64>,
        turn: u64,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let point = self.failover_point(name, number)?;
        let record = self.protection(name)?.clone();
        if let Some(transfer) = record.transfer {
            self.fail_intake(transfer.job, "the protection fails over");
        }
        let (point, content) = match point {
            Some(it) => (
                it.id.number,
                format!("snapshot {}", self.snapshot_name(it.snapshot)),
            ),
            None if record.standing.role == Role::Receiver => (
                ProtectionRecord::PRESENT_CONTENT,
                "its present content".to_owned(),
            ),
            None => {
                return Ok(Outcome::Audited(
                    Answer::Done,
                    self.become_source(name, turn, at_ms),
                ));
            }
        };
        let role = Role::FailingOver { point, turn };
        self.set_standing(
            name,
            Standing {
                role,
                ..record.standing
            },
            at_ms,
        );
        let what = format!("fails protection {name} over to {content}");
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Follows the restore of a failover or a reverse. Returns the text for the audit trail.
    pub(super) fn follow_role(&mut self, name: &str, cause: &Cause) -> Option<String> {
        let record = self.far.protections.get(name)?;
        let failing_over = match record.standing.role {
            Role::FailingOver { point, turn } => {
                Some((self.points(record).rfind(|it| it.id.number == point), turn))
            }
            _ => None,
        };
        if let Some((job, before)) = record.restore.clone() {
            let job = self.jobs.get(job);
            let outcome = job.map_or(Some(JobOutcome::Cancelled), |it| {
                Some(it.end.clone()?.outcome)
            })?;
            let is_own = record.kept_snapshot.as_ref() != Some(&before);
            let is_damaged = matches!(
                failing_over.and_then(|it| record.flaw(it.0?)),
                Some(Flaw::Damaged(..))
            );
            self.edit_protection(name, |it| it.restore = None);
            match failing_over {
                Some((Some(point), turn)) if is_own && outcome == JobOutcome::Succeeded => {
                    return Some(self.finish_failover(name, point, &before, turn, cause.at_ms));
                }
                Some(_) if is_own && is_damaged => {
                    let why = format!(
                        "its point has a bad block, so choose another, or add --accept-damage; its restore {outcome}"
                    );
                    return Some(self.abandon_failover(name, &why));
                }
                Some(_) if is_own => {
                    return Some(self.abandon_failover(name, &format!("its restore {outcome}")));
                }
                // That of a reverse. If it has failed, the next transfer keeps the content.
                _ if outcome != JobOutcome::Succeeded => {
                    self.edit_protection(name, |it| it.kept_snapshot = None)
                }
                _ => {}
            }
        }
        let (point, turn) = failing_over?;
        let record = self.far.protections.get(name)?;
        let keeps_content = matches!(
            record.standing.role,
            Role::FailingOver {
                point: ProtectionRecord::PRESENT_CONTENT,
                ..
            }
        );
        if point.is_none() && !keeps_content {
            return Some(self.abandon_failover(name, "its point was deleted"));
        }
        let is_busy = |id: &VolumeId| {
            self.snapshots.cutting(*id).is_some()
                || self.volumes.get(id).is_some_and(|it| it.restore.is_some())
        };
        if record.transfer.is_some() || record.members.keys().any(is_busy) {
            return None;
        }
        let Some(point) = point.filter(|it| !self.holds_point(record, *it)) else {
            return Some(match self.has_whole_volumes(record) {
                true => self.become_source(name, turn, cause.at_ms),
                false => self.abandon_failover(name, "its last transfer could not be undone"),
            });
        };
        let refusal = self
            .restore_point(name, point, "before-failover", cause)
            .err()?;
        Some(self.abandon_failover(name, &refusal.to_string()))
    }

    /// Begins to restore the point's volumes. Returns the name of the snapshot of their present content.
    pub(super) fn restore_point(
        &mut self,
        name: &str,
        point: PointRecord,
        purpose: &str,
        cause: &Cause,
    ) -> Result<String, Refusal> {
        let volumes = self.volumes_of_point(self.protection(name)?, point);
        if let Some(busy) = volumes
            .iter()
            .map(|it| &self.volumes[it])
            .find(|it| it.restore.is_some())
        {
            self.check_not_restoring(busy)?;
        }
        let before =
            self.unused_snapshot_name(&format!("{name:.36}-{purpose}-{}", point.id.number));
        let first = *volumes
            .first()
            .ok_or_else(|| Refusal::Conflict("the point's volumes were deleted".to_owned()))?;
        self.restore_volumes(&volumes, point.snapshot, &before, true, cause.at_ms)?;
        let is_begun = self.begin_restore_job(first, cause).is_some();
        let job = JobId(self.jobs.last_id);
        if is_begun && self.level >= Level::FOURTH {
            let owner = WorkOwner {
                kind: "protection".to_owned(),
                name: name.to_owned(),
                ..WorkOwner::default()
            };
            self.jobs.edit(job, |it| it.owner = Some(owner));
        }
        self.edit_protection(name, |it| it.restore = Some((job, before.clone())));
        Ok(before)
    }

    /// The protection's volumes that the point covers.
    #[must_use]
    pub fn volumes_of_point(
        &self,
        record: &ProtectionRecord,
        point: PointRecord,
    ) -> BTreeSet<VolumeId> {
        let members = self
            .snapshots
            .get(&point.snapshot)
            .into_iter()
            .flat_map(|it| it.members.keys());
        members
            .copied()
            .filter(|it| record.members.contains_key(it))
            .collect()
    }

    fn finish_failover(
        &mut self,
        name: &str,
        point: PointRecord,
        before: &str,
        turn: u64,
        at_ms: u64,
    ) -> String {
        let Some(record) = self.far.protections.get(name).cloned() else {
            return String::new();
        };
        let volumes = self.volumes_of_point(&record, point);
        let has_details = self.level >= Level::FOURTH;
        self.edit_protection(name, |it| {
            it.replace_members(volumes.iter().copied(), has_details)
        });
        if !Mutation::KeepSetAsideNames.is_on() {
            self.give_names_back(name);
        }
        let is_in_a_point = !record.has_own_writes
            && volumes
                .iter()
                .all(|it| record.members[it] == Membership::Current)
            && self.points(&record).next_back().map(|it| it.id) == record.received;
        match self.snapshots.named(before) {
            Some(_) if !is_in_a_point => {
                self.edit_protection(name, |it| it.kept_snapshot = Some(before.to_owned()))
            }
            Some((id, _)) => self.drop_point(id),
            None => {}
        }
        let is_older = self
            .points(&record)
            .any(|it| it.id.number > point.id.number);
        if is_older && has_details {
            self.edit_protection(name, |it| it.details.abandoned_number = it.last_number);
        }
        self.become_source(name, turn, at_ms)
    }

    fn abandon_failover(&mut self, name: &str, why: &str) -> String {
        let what = cut(&format!("the failover of protection {name} failed: {why}"));
        self.edit_protection(name, |it| {
            (it.standing.role, it.problem) = (it.role_without_failover(), Some(what.clone()))
        });
        what
    }

    fn become_source(&mut self, name: &str, turn: u64, at_ms: u64) -> String {
        let mut what =
            format!("this cluster is now the source of protection {name}, by a failover");
        if let Some(record) = self.far.protections.get(name) {
            let ours = &record.standing.direction;
            let theirs = record.heard.as_ref().map(|it| &it.standing.direction);
            // A rollback has undone this failover's first end, and the source has changed again since.
            let is_overtaken = self.level >= Level::FOURTH
                && theirs.is_some_and(|it| !it.after(turn).is_empty())
                && !Mutation::RepeatOvertakenFailover.is_on();
            let (role, direction) = if is_overtaken {
                what = format!(
                    "the peer has taken protection {name} over since this failover; its volumes take no clients here"
                );
                (Role::Superseded, ours.clone())
            } else {
                (Role::Source, ours.turned(theirs, turn))
            };
            self.edit_protection(name, |it| it.is_doubted = false);
            self.set_standing(name, Standing { role, direction }, at_ms);
        }
        what
    }
}

impl ProtectionRecord {
    /// An end with writes of its own does not receive until an operator says so.
    pub(super) fn role_without_failover(&self) -> Role {
        match self.has_own_writes {
            true => Role::Superseded,
            false => Role::Receiver,
        }
    }
}
