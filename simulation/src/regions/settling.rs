//! The end of a run. All faults are over, and only harmed objects stay harmed. Every job must end, copies must flow again, and whatever `status`
//! counts as a recovery point must be there (I20).

mod backups;
mod drills;
mod far;

use super::checkers::backups::audit;
use super::checkers::{Rule, Sight};
use super::operator::backups::SCHEDULE;
use super::operator::{Operator, insist, until};
use super::world::{ENDS, Handle, World};
use isthmus_advice::last_copy;
use isthmus_catalog::{
    Catalog, Command, DomainState, JobCommand, JobId, JobKind, JobOutcome, JobRecord,
    ProtectionCommand, ScheduleCommand, VolumeCommand,
};
use isthmus_engine::VolumeId;
use isthmus_runtime::sleep;
use std::time::Duration;

/// For sites to be activated, and replicas to be in sync.
const HEALED_WITHIN: Duration = Duration::from_secs(60);
/// Three workers in turn may each try for 45 s, after a last attempt of 30 s.
const JOB_WITHIN: Duration = Duration::from_secs(240);
/// For the applications to read the volumes that were last changed.
const LAST_READS: Duration = Duration::from_secs(3);

pub async fn run(world: &Handle) {
    world
        .with(|it| it.note("operator", || "faults end".to_owned()))
        .await;
    let [east, west] = [0, 1].map(|end| Operator {
        world: world.clone(),
        end,
    });
    let heals = || {
        until(world, HEALED_WITHIN, |it| {
            (0..2).all(|end| it.describe_unhealed(end, |_| false).is_none())
        })
    };
    let is_healed = heals().await
        || (tokio::join!(east.cancel_demotion(), west.cancel_demotion()) != (false, false)
            && heals().await)
        || (tokio::join!(east.flatten_again(), west.flatten_again()) != (false, false)
            && heals().await)
        || (tokio::join!(east.delete_lost_clones(), west.delete_lost_clones()) != (false, false)
            && heals().await);
    let unhealed = |it: &mut World| {
        (0..2).find_map(|end| it.describe_unhealed(end, |id| it.has_lost_blocks(end, id)))
    };
    if !is_healed && let Some(what) = world.with(unhealed).await {
        return world.violate(Rule::Cluster, what).await;
    }
    east.renew_pairing().await;
    tokio::join!(east.renew_keys(), west.renew_keys());
    let has_ended = tokio::join!(east.end_jobs(), west.end_jobs());
    if has_ended != (true, true) {
        // Progress is blocked, but the stored copies must still be right.
        tokio::join!(
            east.check_claimed_point(),
            west.check_claimed_point(),
            audit(world)
        );
        return;
    }
    far::settle(&east, &west).await;
    if world.with(|it| it.plan.setup.has_repository).await {
        backups::settle(&east, &west).await;
    }
    tokio::join!(east.drill_sites(), west.drill_sites());
    sleep(LAST_READS).await;
    world.with(|it| it.saw(Sight::End)).await;
    for (end, name) in ENDS.iter().enumerate() {
        world.with(move |it| it.check_drills_snapshots(end)).await;
        let catalog = world.catalog(end).await;
        if !(catalog.encode()).is_ok_and(|it| Catalog::decode(&it).as_ref() == Ok(&catalog)) {
            let what = format!("{name}: the catalog changes when it is stored and read");
            world.violate(Rule::Cluster, what).await;
        }
    }
}

impl World {
    fn describe_unhealed(
        &self,
        end: usize,
        is_excused: impl Fn(VolumeId) -> bool,
    ) -> Option<String> {
        let (catalog, name) = (self.catalog(end), ENDS[end]);
        if self.able_nodes(end).len() < self.ends[end].cluster.scenario().world.data_nodes().count()
            || catalog
                .domains
                .values()
                .any(|it| it.state != DomainState::Active)
        {
            let members = self.ends[end].cluster.describe_kvdb();
            return Some(format!(
                "{name}: a site stays inactive, or a node away{members}"
            ));
        }
        let (id, volume) = (catalog.volumes.live()).find(|(id, it)| {
            !it.is_closed_by_restore() && it.in_sync.len() != it.replicas.len() && !is_excused(**id)
        })?;
        Some(format!(
            "{name}: a replica of {} ({id}) stays out of sync; its origin is {:?}",
            volume.name, volume.origin
        ))
    }

    /// Whether every in-sync replica reports bad blocks, of which `status` warns. If their checksums are lost too, a resync spares the other
    /// replica's copy, and waits until they are written again. Only the runs of one cluster do that.
    fn has_lost_blocks(&self, end: usize, id: VolumeId) -> bool {
        let cluster = &self.ends[end].cluster;
        let facts = cluster.facts(self.able_nodes(end)[0]);
        let mut members = self.catalog(end).volumes[&id].in_sync.iter();
        cluster.scenario().has_rot()
            && members.all(|it| {
                facts
                    .runtime(it.node, id)
                    .is_some_and(|it| it.disk.bad_blocks > 0)
            })
    }

    /// Whether a job may wait for an operator to repair the store.
    fn is_excused(&self, job: &JobRecord) -> bool {
        job.repository().is_some() && !self.bucket.state().damage.is_empty()
    }

    /// A cluster that was lost or went back has forgotten its jobs, so their locks can only expire. Returns whether there is such a cluster.
    fn expire_forgotten_locks(&self) -> bool {
        let has_forgotten = self.ends.iter().any(|it| {
            it.installation > 1
                || it.cluster.catalog().lineage.number() > 0
                || it.cluster.scenario().all_go_back()
        });
        if has_forgotten {
            self.bucket
                .state()
                .age_locks(self.now - JOB_WITHIN.as_nanos() as u64);
        }
        has_forgotten
    }
}

impl Operator {
    /// Returns whether this cluster was demoted. Until that ends, it refuses to delete a volume that has lost all its replicas.
    async fn cancel_demotion(&self) -> bool {
        let end = self.end;
        let is_demoted = move |it: &mut World| it.protection(end).is_some_and(|it| it.is_demoted);
        let is_demoted = self.world.with(is_demoted).await;
        if is_demoted {
            insist(|| self.command(ProtectionCommand::CancelRelocation)).await;
        }
        is_demoted
    }

    /// A clone may need a flatten job to get in sync, and the leader begins none for an hour after the operator has cancelled one. Returns
    /// whether there is such a clone.
    async fn flatten_again(&self) -> bool {
        let catalog = self.world.catalog(self.end).await;
        let cancelled = Vec::from_iter(catalog.volumes.clones().filter(|id| {
            let end = catalog
                .jobs
                .flatten_of(*id)
                .and_then(|it| it.1.end.as_ref());
            let volume = &catalog.volumes[id];
            volume.in_sync.len() < volume.replicas.len()
                && end.is_some_and(|it| it.outcome == JobOutcome::Cancelled)
        }));
        for &volume in &cancelled {
            insist(|| self.commit(Command::Job(JobCommand::Flatten { volume }))).await;
        }
        !cancelled.is_empty()
    }

    /// A forced generation may give up a clone's snapshot. Returns whether `status` has advised deleting such a clone.
    async fn delete_lost_clones(&self) -> bool {
        let end = self.end;
        let lost = self.world.with(move |it| {
            let facts = it.ends[end].cluster.facts(*it.able_nodes(end).first()?);
            let clones = facts.catalog.volumes.clones();
            let lost = clones.filter(|id| last_copy::delete_clone(&facts, *id).is_some());
            (facts.catalog.lineage.number() > 0).then(|| Vec::from_iter(lost))
        });
        let lost = lost.await.unwrap_or_default();
        for &volume in &lost {
            let delete = || VolumeCommand::Delete { volume, idle: None };
            insist(|| self.commit(Command::Volume(delete()))).await;
        }
        !lost.is_empty()
    }

    /// Returns whether the workers' jobs have ended.
    async fn end_jobs(&self) -> bool {
        let catalog = self.world.catalog(self.end).await;
        if catalog.schedules.contains_key(SCHEDULE) {
            let suspend = || ScheduleCommand::Suspend {
                name: SCHEDULE.to_owned(),
                is_suspended: true,
            };
            insist(|| self.commit(Command::Schedule(suspend()))).await;
        }
        if !catalog.far.peers.is_empty() {
            insist(|| self.limit(0)).await;
        }
        let catalog = self.world.catalog(self.end).await;
        let jobs = catalog.jobs.running().filter(|(_, it)| {
            it.repository().is_some()
                || it.intake().is_some()
                || it.drill().is_some()
                || matches!(it.kind, JobKind::Export(_))
        });
        for job in Vec::from_iter(jobs.map(|it| it.0)) {
            if !self.ends(job).await {
                return false;
            }
        }
        true
    }

    /// Returns whether the job ends in time. The catalog forgets a transfer as it ends.
    async fn ends(&self, id: JobId) -> bool {
        let end = self.end;
        let ends = || {
            until(&self.world, JOB_WITHIN, move |it| {
                it.catalog(end).jobs.has_ended(id)
            })
        };
        if !ends().await && self.world.with(|it| it.expire_forgotten_locks()).await {
            ends().await;
        }
        let running = self.world.with(move |world| {
            let job = world.catalog(end).jobs.get(id).filter(|it| it.end.is_none())?.clone();
            if !world.is_excused(&job) {
                let what = if job.protection().is_some() { "transfer" } else { "job" };
                let (name, stage, blocked) = (ENDS[end], job.stage, job.blocked_since_ms.is_some());
                world.violate(Rule::JobEnds, format!("{name}: {what} {id} does not end; it is at {stage:?}, shown as blocked: {blocked}"));
            }
            Some(())
        });
        running.await.is_none()
    }
}
