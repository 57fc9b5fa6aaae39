//! Receiving a point. Each transfer is a restore from outside (decision 72), whose result is the point. One that fails goes back to the
//! content before it.

use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, cut};
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    Arrival, Catalog, Destination, Flaw, IntakePlan, IntakeSource, JobId, JobOutcome, JobRecord,
    Membership, PointId, PointRecord, ProtectionRecord, Relation, Role, TransferFigures,
    TransferRecord,
};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

/// Former copies count, so that a peer can't fill the catalog with them.
const MEMBERS_MAX: usize = 2 * Catalog::GROUP_VOLUMES_MAX;

impl Catalog {
    /// The source's point that this end should receive now.
    #[must_use]
    pub fn wanted_point(&self, record: &ProtectionRecord) -> Option<PointId> {
        let (heard, relation) = record.peer_state()?;
        // A point that is lost or damaged is fetched again. So is a hand-over's, if the volumes may not hold it.
        let is_handed_over = matches!(heard.standing.role, Role::HandedOver { .. });
        let is_needed_again = |it: &PointRecord| {
            is_handed_over
                && heard.newest == Some(it.id)
                && record.flaw(*it).is_none()
                && self.may_lag_behind(record, *it)
        };
        let newest = self
            .points(record)
            .rfind(|it| record.flaw(*it) <= Some(Flaw::Unchecked))
            .filter(|it| !is_needed_again(it))
            .map(|it| it.id);
        let is_free =
            record.transfer.is_none() && record.restore.is_none() && !record.is_suspended();
        let is_offered = match (heard.standing.role, relation) {
            (Role::HandedOver { .. }, Relation::Behind) => self.level >= Level::FOURTH,
            (role, relation) => role.sends() && relation == Relation::Same,
        };
        let follows = record.standing.role == Role::Receiver && is_offered;
        let is_newer = |it: &PointId| match Mutation::ReceiveOlderPoint.is_on() {
            false => newest.is_none_or(|newest| it.number > newest.number),
            true => newest != Some(*it),
        };
        heard.newest.filter(|it| is_free && follows && is_newer(it))
    }

    /// Why this end's points do not flow, for the peer and for a relocation.
    #[must_use]
    pub fn transfer_problem(&self, record: &ProtectionRecord) -> Option<String> {
        let job = record.transfer.and_then(|it| self.jobs.get(it.job));
        let blocked = || {
            job?.blocked_since_ms
                .map(|_| "its transfer is blocked".to_owned())
        };
        (record.details.cut_failure.clone())
            .or_else(|| record.problem.clone())
            .or_else(|| self.describe_newest_flaw(record))
            .or_else(blocked)
    }

    /// Whether the volume is an import from the cluster with this id, which nobody uses. A protection may take it over as a first copy.
    #[must_use]
    pub fn is_seed(&self, id: VolumeId, peer: u64) -> bool {
        let is_unused =
            (self.live_volume(id)).is_ok_and(|it| it.primary.is_none() && !it.is_closed());
        let mut imported = self
            .snapshots
            .of(id)
            .filter(|(_, it)| !it.is_deleted)
            .filter_map(|(_, it)| it.provenances.get(&id));
        is_unused && self.protection_of(id).is_none() && imported.any(|it| it.cluster_id == peer)
    }

    /// Whether the first transfer after a reverse may take this volume back into the protection. The volume left it here, and the peer
    /// failed over to a point from before that. The planner compares the identities; the worker keeps the content as a snapshot.
    #[must_use]
    pub fn may_rejoin(&self, id: VolumeId, record: &ProtectionRecord) -> bool {
        let was_protected = self.live_volume(id).is_ok_and(|it| it.identity.is_some());
        self.level >= Level::FOURTH
            && record.has_own_writes
            && was_protected
            && self.protection_of(id).is_none()
    }

    /// Whether this is a former copy in another protection with the same peer. It gives up its name, so that a volume can change protections.
    #[must_use]
    pub fn yields_name(&self, id: VolumeId, record: &ProtectionRecord) -> bool {
        self.level >= Level::FOURTH
            && self.protection_of(id).is_some_and(|(_, other)| {
                !record.members.contains_key(&id)
                    && other.peer == record.peer
                    && other.members[&id] == Membership::Former
            })
    }

    pub(super) fn begin_transfer(
        &mut self,
        name: &str,
        plan: &IntakePlan,
        labels: &BTreeMap<VolumeId, BTreeMap<String, String>>,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?.clone();
        let point = match &plan.source {
            IntakeSource::Peer { protection, point }
                if protection == name && self.wanted_point(&record) == Some(*point) =>
            {
                *point
            }
            _ => return Ok(Outcome::done(false)),
        };
        let (peer_name, peer) = self
            .far
            .peer_with_id(record.peer)
            .ok_or_else(|| Refusal::Conflict("its peer was removed".to_owned()))?;
        let mut rejoining = Vec::new();
        for planned in &plan.volumes {
            let volume = &planned.name_in_source;
            let is_member = |id: VolumeId| record.members.contains_key(&id);
            let namesake = self.volumes.named(volume).map(|it| it.0);
            let why = match (&planned.destination, namesake) {
                (Destination::Existing(id), _) if is_member(*id) => continue,
                (_, Some(id)) if is_member(id) => continue,
                _ if !peer.may_create(volume) => format!(
                    "peer {peer_name} may not create volume {volume:.63} at the receiver: allow it there with domain-ctl set peer {peer_name} --volumes"
                ),
                (Destination::Existing(id), _) if self.may_rejoin(*id, &record) => {
                    if self.volume(*id)?.primary.is_none() {
                        rejoining.push(*id);
                        continue;
                    }
                    format!(
                        "volume {volume:.63} has left the protection at the receiver, and has clients there: stop them, and its content is kept as a snapshot; or leave it out of the protection"
                    )
                }
                (Destination::Existing(id), _) if self.is_seed(*id, record.peer) => continue,
                (Destination::New(new), namesake)
                    if new.name == *volume
                        && namesake.is_none_or(|it| self.yields_name(it, &record)) =>
                {
                    continue;
                }
                _ if self.level >= Level::FOURTH => format!(
                    "the receiver has another volume named {volume:.63}: leave this one out of the protection, or export that one and delete it there; it may be the last copy of its data"
                ),
                _ => format!(
                    "the receiver has another volume named {volume:.63}: delete it there, or leave this one out of the protection"
                ),
            };
            return Err(Refusal::Conflict(why));
        }
        for planned in &plan.volumes {
            if let (Destination::New(_), Some((id, _))) = (
                &planned.destination,
                self.volumes.named(&planned.name_in_source),
            ) {
                self.set_aside(id);
            }
        }
        self.begin_intake(plan, cause)?;
        let job = JobId(self.jobs.last_id);
        let volumes = self
            .jobs
            .get(job)
            .and_then(JobRecord::intake)
            .map(|it| it.volumes.clone());
        let mut seed_labels = BTreeMap::new();
        for (id, part) in volumes.unwrap_or_default() {
            if let Some(labels) = labels.get(&id) {
                Catalog::check_labels(labels)?;
                match record.members.contains_key(&id) {
                    true => self.volumes.edit(id, |it| it.labels = labels.clone()),
                    false => _ = seed_labels.insert(id, labels.clone()),
                }
            }
            // A seed joins only with the transfer's success, since it may turn out to have been written.
            if part.is_new || rejoining.contains(&id) {
                self.edit_protection(name, |it| _ = it.members.insert(id, Membership::Current));
            }
        }
        if self.protection(name)?.members.len() > MEMBERS_MAX {
            return Err(Refusal::Conflict(format!(
                "the receiver has more than {MEMBERS_MAX} copies in this protection: delete former ones there"
            )));
        }
        self.edit_protection(name, |it| {
            it.transfer = Some(TransferRecord {
                job,
                point,
                bytes: 0,
            });
            it.seed_labels = seed_labels;
            // A transfer that fails again and again stays a problem until one succeeds.
            it.problem.take_if(|_| record.failures.0 == 0);
        });
        self.close_or_open(name);
        Ok(Outcome::done(true))
    }

    /// Renames a copy, because another volume needs its name.
    fn set_aside(&mut self, id: VolumeId) {
        let Some(name) = self.protection_of(id).map(|it| it.0.to_owned()) else {
            return;
        };
        let old = self.volume_names(&[id]).concat();
        let mut others = (id.0..).map(|it| format!("{old:.32}-replaced-{it}"));
        let free = others.find(|it| self.volumes.named(it).is_none());
        self.rename_volume(id, &free.unwrap_or_default());
        self.edit_protection(&name, |it| _ = it.renamed.insert(id, old));
    }

    /// Renames the copies that were set aside, and are in the group after all.
    pub(super) fn give_names_back(&mut self, name: &str) {
        let Some(record) = self.far.protections.get(name).cloned() else {
            return;
        };
        for (id, old) in record
            .renamed
            .iter()
            .filter(|(id, _)| record.members.get(id) == Some(&Membership::Current))
        {
            match self.volumes.named(old).map(|it| it.0) {
                Some(other)
                    if record.members.contains_key(&other) || self.yields_name(other, &record) =>
                {
                    self.set_aside(other)
                }
                Some(_) => continue,
                None => {}
            }
            self.rename_volume(*id, old);
            self.edit_protection(name, |it| _ = it.renamed.remove(id));
        }
    }

    pub(super) fn keep_before(
        &mut self,
        name: &str,
        (id, fence): (JobId, u64),
    ) -> Result<Outcome, Refusal> {
        let job = self.fenced_job(id, fence)?;
        let restore = self.restored_by(job).find_map(|(_, it)| it.restore);
        let Some(restore) = restore.filter(|_| job.intake().is_some_and(|it| !it.keeps_before))
        else {
            return Ok(Outcome::done(false));
        };
        let before = self.snapshot_name(restore.before);
        let what = format!(
            "protection {name} has content here that is in no point; it is kept as snapshot {before}"
        );
        self.edit_intake(id, |it| it.keeps_before = true);
        self.edit_protection(name, |it| it.kept_snapshot = Some(before));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn count_transfer(
        &mut self,
        name: &str,
        (id, fence): (JobId, u64),
        bytes: u64,
    ) -> Result<Outcome, Refusal> {
        self.fenced_job(id, fence)?;
        self.edit_protection(name, |it| {
            (it.transfer.iter_mut().filter(|it| it.job == id)).for_each(|it| it.bytes = bytes)
        });
        Ok(Outcome::done(true))
    }

    /// A job has ended. Returns true if it was a transfer that has succeeded, which is too common for the history.
    pub(in crate::apply) fn end_transfer(&mut self, id: JobId, at_ms: u64) -> bool {
        let mut all = self.far.protections.iter();
        let found =
            all.find_map(|(name, it)| Some((name.clone(), it.transfer.filter(|it| it.job == id)?)));
        let (Some((name, transfer)), Some(job)) = (found, self.jobs.get(id).cloned()) else {
            return false;
        };
        let (mut seed_labels, mut arrival) = (BTreeMap::new(), None);
        self.edit_protection(&name, |it| {
            arrival = it.details.arrival.take();
            seed_labels = std::mem::take(&mut it.seed_labels)
        });
        let result = job
            .intake()
            .and_then(|it| self.snapshots.named(it.snapshot.as_ref()?));
        let (snapshot, volumes) = match (job.end.clone().map(|it| it.outcome), result) {
            (Some(JobOutcome::Succeeded), Some((snapshot, record))) => {
                (snapshot, record.members.clone())
            }
            (outcome, _) => {
                self.edit_protection(&name, |it| {
                    it.problem =
                        outcome.map(|it| cut(&format!("the last transfer (job {id}) {it}")));
                    (it.transfer, it.failures) = (None, (it.failures.0.saturating_add(1), at_ms));
                });
                self.give_names_back(&name);
                return false;
            }
        };
        for (id, labels) in seed_labels {
            self.volumes.edit(id, |it| it.labels = labels);
        }
        let has_details = self.level >= Level::FOURTH;
        self.edit_protection(&name, |it| {
            // It may share a bad block with the point before, and a hand-over needs fresh evidence.
            let is_suspect = it
                .points
                .last()
                .is_some_and(|last| it.flaw(*last).is_some());
            let is_last = it
                .heard
                .as_ref()
                .is_some_and(|it| it.standing.role != Role::Source);
            if has_details && (is_suspect || is_last) {
                it.details.flaws.insert(snapshot, Flaw::Unchecked);
            }
            it.last_transfer = Some(TransferFigures {
                bytes: transfer.bytes,
                took_ms: at_ms.saturating_sub(job.begun_ms),
                covers_ms: it
                    .points
                    .last()
                    .map(|it| transfer.point.at_ms.saturating_sub(it.id.at_ms)),
                total_bytes: it
                    .last_transfer
                    .map_or(0, |it| it.total_bytes)
                    .saturating_add(transfer.bytes),
            });
            it.points.push(PointRecord {
                id: transfer.point,
                snapshot,
                received_ms: Some(at_ms),
            });
            (it.received, it.read) = (Some(transfer.point), Vec::new());
            it.last_number = it.last_number.max(transfer.point.number);
            it.replace_members(volumes.keys().copied(), has_details);
            (it.transfer, it.problem, it.failures, it.has_own_writes) = (None, None, (0, 0), false);
        });
        if let Some(intake) = job.intake().filter(|_| has_details) {
            // A transfer may have begun before the level rose.
            let cut_ms = transfer.point.at_ms.min(job.begun_ms);
            self.finish_arrival(
                &name,
                intake,
                snapshot,
                arrival.unwrap_or(Arrival {
                    cut_ms,
                    ..Arrival::default()
                }),
            );
        }
        self.close_or_open(&name);
        self.prune_points(&name, at_ms);
        true
    }
}
