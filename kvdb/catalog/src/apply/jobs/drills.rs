//! The built-in drill's job, and the results of all drills (decision 54).
//!
//! Invariant: a volume's proof changes only by a result for that volume. A job that is cancelled, or loses its snapshot, proves nothing.

use crate::answer::{Answer, Refusal};
use crate::apply::snapshots::Taker;
use crate::apply::{Outcome, cut};
use crate::command::{Cause, DrillCommand};
use crate::record::{
    Catalog, DomainRole, DrillFailure, DrillJob, DrillResults, DrillTarget, JobId, JobKind,
    JobOutcome, JobRecord, JobStage, PeerProof, PeerProofs, Proof, ProtectionRecord, Role,
    SnapshotState,
};
use isthmus_engine::{SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// The origin of a drill: a schedule or a user.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Runner {
    Schedule,
    User {
        had_check: bool,
        data_ms: Option<u64>,
    },
}

impl Runner {
    fn note(self, proof: &mut Proof, problem: Option<&str>, at_ms: u64) {
        let (had_check, data_ms) = match self {
            Runner::Schedule if proof.failure.as_ref().is_some_and(|it| it.had_check) => return,
            Runner::Schedule => (false, None),
            Runner::User { had_check, data_ms } => (had_check, data_ms),
        };
        match (problem, data_ms) {
            (Some(why), _) => {
                let why = cut(why);
                proof.failure = Some(DrillFailure {
                    at_ms,
                    why,
                    had_check,
                });
            }
            (None, None) => (proof.passed_ms, proof.failure) = (Some(at_ms), None),
            (None, Some(data_ms)) => {
                proof.passed_ms = proof.passed_ms.max(Some(data_ms.min(at_ms)));
                proof.failure.take_if(|it| it.at_ms < data_ms);
            }
        }
    }
}

impl Catalog {
    /// `site site-b`, `the far copy shop` or `the backups in offsite`.
    #[must_use]
    pub fn drill_target_in_words(&self, target: &DrillTarget) -> String {
        match target {
            DrillTarget::Site(id) => {
                format!("site {}", self.domains.get(id).map_or("?", |it| &it.name))
            }
            DrillTarget::Protection(name) => format!("the far copy {name}"),
            DrillTarget::Repository(name) => format!("the backups in {name}"),
        }
    }

    /// Refuses a copy that this cluster does not have.
    ///
    /// # Errors
    /// If it is unknown, a witness, or a protection that this cluster does not receive.
    pub fn check_drill_target(&self, target: &DrillTarget) -> Result<(), Refusal> {
        match target {
            DrillTarget::Site(id) => match self.domains.get(id) {
                Some(domain) if domain.role == DomainRole::Data => Ok(()),
                _ => Err(Refusal::Invalid(
                    "only a data site can be drilled: see domain-ctl get clusterdomains".to_owned(),
                )),
            },
            DrillTarget::Protection(name) => match self.protection(name)?.standing.role {
                Role::Receiver => Ok(()),
                _ => Err(Refusal::Conflict(format!(
                    "this cluster is not the receiver of protection {name}: drill at the cluster that has the far copies"
                ))),
            },
            DrillTarget::Repository(name) => self.repository(name).map(drop),
        }
    }

    pub(in crate::apply) fn on_drill(
        &mut self,
        command: &DrillCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        match command {
            DrillCommand::Begin(target, volumes) => {
                let (job, what) = self.begin_drill(target, volumes, None, cause)?;
                Ok(Outcome::Audited(Answer::Job(job), what))
            }
            DrillCommand::Finish {
                job,
                fence,
                results,
            } => self.finish_drill((*job, *fence), results, cause.at_ms),
            &DrillCommand::Record {
                ref target,
                ref results,
                had_check,
                data_ms,
            } => {
                self.check_drill_target(target)?;
                check_count(results.len())?;
                let runner = Runner::User { had_check, data_ms };
                let failure = self.note_proofs(target, results, runner, cause.at_ms);
                let title = self.drill_title(target, &Vec::from_iter(results.keys().copied()));
                let what = match failure {
                    Some(why) => format!("{title} failed: {why}"),
                    None => format!("{title} passed"),
                };
                Ok(Outcome::Audited(Answer::Done, cut(&what)))
            }
        }
    }

    /// `run`: the schedule that begins it, and the name of that run. Returns the job, and the text for the audit trail.
    pub(in crate::apply) fn begin_drill(
        &mut self,
        target: &DrillTarget,
        volumes: &BTreeSet<VolumeId>,
        run: Option<(&str, &str)>,
        cause: &Cause,
    ) -> Result<(JobId, String), Refusal> {
        self.check_drill_target(target)?;
        check_count(volumes.len())?;
        self.check_room_for_job()?;
        for id in volumes {
            let name = &self.live_volume(*id)?.name;
            if let DrillTarget::Protection(protection) = target
                && !self.protection(protection)?.members.contains_key(id)
            {
                return Err(Refusal::Invalid(format!(
                    "volume {name} is not in protection {protection}"
                )));
            }
        }
        let id = JobId(self.jobs.last_id.saturating_add(1));
        let point = |id: &VolumeId| match target {
            DrillTarget::Repository(_) => None,
            _ => self.point_of_copy(*id).map(|it| it.snapshot),
        };
        let mut snapshots = BTreeMap::from_iter(volumes.iter().map(|id| (*id, point(id))));
        let mut fresh = volumes.clone();
        fresh.retain(|id| matches!(target, DrillTarget::Site(_)) && snapshots[id].is_none());
        let mut own_snapshot = None;
        if !fresh.is_empty() {
            let name = self.free_snapshot_name(&format!("drill-job-{id}"), SnapshotId(id.0));
            own_snapshot =
                Some(self.begin_snapshot(&name, &fresh, Taker::Operator, cause.at_ms)?);
            snapshots.extend(fresh.into_iter().map(|id| (id, own_snapshot)));
        }
        let title = self.drill_title(target, &Vec::from_iter(volumes.iter().copied()));
        let job = DrillJob {
            target: target.clone(),
            volumes: snapshots,
            own_snapshot,
            run: run.map(|(schedule, name)| (schedule.to_owned(), name.to_owned())),
        };
        let kind = JobKind::Drill(Box::new(job));
        Ok((id, self.begin_job(kind, title, JobStage::Queued, cause)))
    }

    fn finish_drill(
        &mut self,
        (id, fence): (JobId, u64),
        results: &DrillResults,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let drill = self.fenced_job(id, fence)?.drill().cloned();
        let drill = drill.filter(|it| it.volumes.keys().eq(results.keys()));
        let drill = drill.ok_or_else(|| {
            Refusal::Invalid(format!("job {id} is not a drill of exactly these volumes"))
        })?;
        let runner = match drill.run {
            Some(_) => Runner::Schedule,
            None => Runner::User {
                had_check: false,
                data_ms: None,
            },
        };
        let failure = self.note_proofs(&drill.target, results, runner, at_ms);
        let outcome = failure.map_or(JobOutcome::Succeeded, JobOutcome::Failed);
        let what = self.end_job(id, outcome, at_ms);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// How the job ends, if another change has ended it.
    pub(super) fn drill_outcome(&self, drill: &DrillJob, is_forced: bool) -> Option<JobOutcome> {
        if is_forced {
            return Some(JobOutcome::Failed("a generation was forced".to_owned()));
        }
        if let Err(refusal) = self.check_drill_target(&drill.target) {
            return Some(JobOutcome::Failed(refusal.to_string()));
        }
        let mut snapshots = BTreeSet::from_iter(drill.volumes.values().flatten()).into_iter();
        let why = snapshots.find_map(|id| {
            match self
                .snapshots
                .get(id)
                .filter(|it| !it.is_deleted)
                .map(|it| &it.state)
            {
                None => Some("its snapshot was deleted".to_owned()),
                Some(SnapshotState::Failed { why }) => Some(format!("its snapshot failed: {why}")),
                Some(SnapshotState::Ready | SnapshotState::Cutting { .. }) => None,
            }
        });
        why.map(JobOutcome::Failed)
    }

    /// Cleans up after a drill that has just left the running jobs.
    pub(super) fn end_drill(&mut self, id: JobId) {
        let job = self.jobs.get(id);
        let Some((drill, end)) = job.and_then(|it| it.drill().cloned().zip(it.end.clone())) else {
            return;
        };
        if let Some((schedule, run)) = &drill.run {
            self.end_named_run(schedule, run, end.outcome.as_run_state(id));
        }
        if let Some(snapshot) = drill
            .own_snapshot
            .filter(|it| !self.is_snapshot_needed(*it))
        {
            self.drop_snapshot(snapshot);
        }
    }

    /// A snapshot gets a new id when it is cut again.
    pub(in crate::apply) fn redirect_drills(&mut self, old: SnapshotId, new: SnapshotId) {
        let owns = |job: &JobRecord| job.drill().is_some_and(|it| it.own_snapshot == Some(old));
        let Some((id, _)) = self.jobs.running().find(|it| owns(it.1)) else {
            return;
        };
        self.jobs.edit(id, |job| {
            if let JobKind::Drill(drill) = &mut job.kind {
                let snapshots = drill.volumes.values_mut().chain([&mut drill.own_snapshot]);
                snapshots
                    .filter(|it| **it == Some(old))
                    .for_each(|it| *it = Some(new));
            }
        });
    }

    /// Whether a running drill reads the snapshot.
    pub(in crate::apply) fn is_drilled(&self, snapshot: SnapshotId) -> bool {
        let mut drills = self.jobs.running().filter_map(|(_, it)| it.drill());
        drills.any(|it| it.volumes.values().any(|it| *it == Some(snapshot)))
    }

    /// Returns the failure in words, unless all volumes that still exist have passed.
    fn note_proofs(
        &mut self,
        target: &DrillTarget,
        results: &DrillResults,
        runner: Runner,
        at_ms: u64,
    ) -> Option<String> {
        let mut failures = Vec::new();
        for (&id, problem) in results {
            let Ok(volume) = self.live_volume(id) else {
                continue;
            };
            failures.extend((problem.as_ref()).map(|why| (volume.name.clone(), cut(why))));
            self.volumes.edit(id, |volume| {
                let proof = volume.proofs.entry(target.clone()).or_default();
                runner.note(proof, problem.as_deref(), at_ms);
            });
        }
        let (name, why) = failures.first()?;
        Some(match failures.len() {
            1 => format!("volume {name}: {why}"),
            count => format!("{count} volumes, such as {name}: {why}"),
        })
    }

    /// A later repository or protection of the same name is another copy.
    pub(in crate::apply) fn forget_proofs(&mut self, target: &DrillTarget) {
        let proven = (self.volumes.iter()).filter(|(_, it)| it.proofs.contains_key(target));
        for id in Vec::from_iter(proven.map(|(id, _)| *id)) {
            self.volumes.edit(id, |it| _ = it.proofs.remove(target));
        }
    }

    /// The proofs that a receiver sends to its source.
    pub(in crate::apply) fn proofs_for_peer(
        &self,
        name: &str,
        record: &ProtectionRecord,
    ) -> PeerProofs {
        let target = DrillTarget::Protection(name.to_owned());
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for id in (record.members.keys()).filter(|_| record.standing.role == Role::Receiver) {
            let proof = self.volumes.get(id).and_then(|it| it.proofs.get(&target));
            if let Some((proof, volume)) = proof.zip(self.short_identity(*id)) {
                let proof = PeerProof {
                    passed_ms: proof.passed_ms,
                    failed_ms: proof.failure.as_ref().map(|it| it.at_ms),
                };
                groups.entry(proof).or_default().push(volume);
            }
        }
        groups.into_iter().collect()
    }

    /// Keeps the proofs of this protection's own volumes, and no others.
    pub(in crate::apply) fn hear_proofs(&mut self, name: &str, said: Option<&PeerProofs>) {
        let each = said.into_iter().flatten();
        let said = BTreeMap::from_iter(
            each.flat_map(|(proof, volumes)| volumes.iter().map(|it| (*it, *proof))),
        );
        let record = self.far.protections.get(name);
        let members = record.into_iter().flat_map(|it| it.members.keys());
        let proofs = members
            .filter_map(|id| Some((*id, *said.get(&self.short_identity(*id)?)?)))
            .collect();
        if let Some(record) = self.far.protections.get_mut(name) {
            record.details.peer_proofs = proofs;
        }
    }

    fn short_identity(&self, id: VolumeId) -> Option<(u64, u64)> {
        self.identity(id).map(|it| (it.volume_id, it.created_ms))
    }

    fn drill_title(&self, target: &DrillTarget, volumes: &[VolumeId]) -> String {
        format!(
            "drill of {} for {}",
            self.drill_target_in_words(target),
            self.volumes_in_words(volumes)
        )
    }
}

fn check_count(volumes: usize) -> Result<(), Refusal> {
    if (1..=Catalog::GROUP_VOLUMES_MAX).contains(&volumes) {
        return Ok(());
    }
    Err(Refusal::Invalid(format!(
        "a drill covers 1 to {} volumes, not {volumes}: choose some with --volume or --selector",
        Catalog::GROUP_VOLUMES_MAX
    )))
}
