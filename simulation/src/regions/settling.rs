//! The end of a run. All faults are over, and only harmed objects stay harmed. Every job must end, copies must flow again, and whatever `status`
//! counts as a recovery point must be there (I20).

use super::checkers::{Rule, backups, images};
use super::operator::backups::{REPOSITORY, SCHEDULE};
use super::operator::{Operator, VOLUMES, insist};
use super::plan::Damage;
use super::world::{ENDS, Handle, PROTECTION, World};
use isthmus_advice::backups::view;
use isthmus_catalog::{
    Catalog, Command, DomainState, JobId, JobOutcome, JobRecord, ProtectionCommand, RepositoryTask,
    Role, ScheduleCommand,
};
use isthmus_runtime::{Instant, sleep};
use std::collections::BTreeSet;
use std::time::Duration;

const LOOK: Duration = Duration::from_millis(250);
/// For sites to be activated, and replicas to be in sync.
const HEALED_WITHIN: Duration = Duration::from_secs(60);
/// Three workers in turn may each try for 45 s, after a last attempt of 30 s.
const JOB_WITHIN: Duration = Duration::from_secs(240);
/// Longer than the pause after transfers that have failed several times in a row.
const POINT_WITHIN: Duration = Duration::from_secs(150);

pub async fn run(world: &Handle) {
    world
        .with(|it| it.note("operator", || "faults end".to_owned()))
        .await;
    let is_healed = until(world, HEALED_WITHIN, |it| {
        (0..2).all(|end| it.is_healed(end))
    });
    if !is_healed.await {
        let what = "a site stays inactive, or a replica out of sync".to_owned();
        return world.violate(Rule::Cluster, what).await;
    }
    let [east, west] = [0, 1].map(|end| Operator {
        world: world.clone(),
        end,
    });
    let has_ended = tokio::join!(east.end_jobs(), west.end_jobs());
    if has_ended != (true, true) {
        return;
    }
    tokio::join!(east.settle_far_copies(), west.settle_far_copies());
    if world.with(|it| it.plan.has_repository).await {
        settle_backups(&east, &west).await;
    }
}

impl World {
    fn is_healed(&self, end: usize) -> bool {
        let catalog = self.catalog(end);
        self.able_nodes(end).len() == self.ends[end].cluster.scenario().world.data_nodes().count()
            && catalog
                .domains
                .values()
                .all(|it| it.state == DomainState::Active)
            && (catalog.volumes.live())
                .all(|(_, it)| it.is_closed_by_restore() || it.in_sync.len() == it.replicas.len())
    }

    /// Whether a job may wait for longer than a run: for an operator to repair the store, or for an abandoned lock to expire.
    fn is_excused(&self, job: &JobRecord) -> bool {
        let has_lost_locks = (0..2)
            .any(|end| self.ends[end].installation > 1 || self.catalog(end).lineage.number() > 0);
        job.repository().is_some() && (has_lost_locks || !self.bucket.state().damage.is_empty())
    }
}

impl Operator {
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
        let jobs = catalog
            .jobs
            .running()
            .filter(|(_, it)| it.repository().is_some() || it.intake().is_some());
        for job in Vec::from_iter(jobs.map(|it| it.0)) {
            if self.outcome_of(job).await.is_none() {
                return false;
            }
        }
        true
    }

    /// None if the job does not end.
    async fn outcome_of(&self, id: JobId) -> Option<JobRecord> {
        let end = self.end;
        until(&self.world, JOB_WITHIN, move |it| {
            it.catalog(end).jobs.has_ended(id)
        })
        .await;
        let ended = self.world.with(move |world| {
            let job = world.catalog(end).jobs.get(id)?.clone();
            if job.end.is_none() && !world.is_excused(&job) {
                let what = if job.protection().is_some() { "transfer" } else { "job" };
                let (name, stage, blocked) = (ENDS[end], job.stage, job.blocked_since_ms.is_some());
                world.violate(Rule::JobEnds, format!("{name}: {what} {id} does not end; it is at {stage:?}, shown as blocked: {blocked}"));
            }
            Some(job).filter(|it| it.end.is_some())
        });
        ended.await
    }

    async fn settle_far_copies(&self) -> Option<()> {
        let (world, end) = (&self.world, self.end);
        let relocates = move |it: &World| {
            (it.protection(end)).is_some_and(|it| {
                matches!(it.standing.role, Role::Relocating { .. })
                    && !it.is_demoted
                    && it.heard.is_some()
            })
        };
        if !until(world, POINT_WITHIN, move |it| !relocates(it)).await {
            let shown = world.with(move |it| it.shown_protection(end)).await?;
            let problems = Vec::from_iter(shown.problems.iter().map(|it| &it.reason));
            world
                .violate(
                    Rule::RelocationEnds,
                    format!("{}: no end serves: {problems:?}", ENDS[end]),
                )
                .await;
        }
        // The ends hear each other's roles.
        sleep(Duration::from_secs(5)).await;
        let newest = move |it: &World| it.catalog(end).points(it.protection(end)?).next_back();
        let is_following = move |world: &World| {
            let (ours, theirs) = (world.protection(end)?, world.protection(1 - end)?);
            (ours.standing.role == Role::Receiver && theirs.serves() && ours.id == theirs.id)
                .then_some(theirs.last_number)
        };
        if let Some(last) = world.with(move |it| is_following(it)).await {
            self.other().command(ProtectionCommand::Sync).await;
            let has_arrived = move |it: &World| newest(it).is_some_and(|it| it.id.number > last);
            // The volumes that do not exist are always named.
            let is_explained = |it: &World| {
                let mut problems = (0..2)
                    .filter_map(|end| it.protection(end))
                    .flat_map(|it| it.problem.iter().chain(&it.refusal));
                problems.any(|it| {
                    !it.starts_with("volumes are left out")
                        || VOLUMES.iter().all(|name| it.contains(name))
                })
            };
            let is_settled =
                move |it: &World| has_arrived(it) || is_following(it).is_none() || is_explained(it);
            if !until(world, POINT_WITHIN, is_settled).await {
                world
                    .violate(
                        Rule::PointProgress,
                        format!(
                            "{}: no point after {last} arrives, and no end says why",
                            ENDS[end]
                        ),
                    )
                    .await;
            }
        }
        self.check_claimed_point().await
    }

    async fn check_claimed_point(&self) -> Option<()> {
        let (world, end) = (&self.world, self.end);
        let claimed = world.with(move |world| {
            let (catalog, record) = (world.catalog(end), world.protection(end)?);
            let point = catalog
                .points(record)
                .next_back()
                .filter(|_| record.standing.role == Role::Receiver)?;
            Some((
                point.id.number,
                world.images_of(end, catalog, point.snapshot),
            ))
        });
        let (number, claimed) = claimed.await?;
        for image in claimed {
            if images::read(world, image).await.is_none() {
                let checked = world.with(move |world| {
                    images::locate(world, image)?;
                    let shown = world.shown_protection(end)?;
                    let is_warned = shown.problems.iter().any(|it| !it.reason.contains("volumes are left out"));
                    let what = format!("{}: no replica can read {} in point {number} of {PROTECTION}, which has no problem", ENDS[end], image.volume);
                    (!is_warned).then(|| world.violate(Rule::PointClaim, what))
                });
                checked.await;
            }
        }
        Some(())
    }

    /// Checks the repository in full, and returns the backups that `status` then counts without a warning.
    async fn claimed_backups(&self) -> Option<Vec<String>> {
        let end = self.end;
        self.world.catalog(end).await.repositories.get(REPOSITORY)?;
        let check = insist(|| {
            self.begin_task(RepositoryTask::Check {
                read_per_mille: 1000,
            })
        })
        .await?;
        self.outcome_of(check).await?;
        let claimed = self.world.with(move |world| {
            let facts = world.ends[end]
                .cluster
                .facts(*world.able_nodes(end).first()?);
            let newest = facts
                .catalog
                .volumes
                .keys()
                .filter_map(|it| view::newest(&facts.catalog, *it));
            let is_warned = !view::findings(&facts).is_empty();
            Some(newest.filter(|_| !is_warned).map(|it| it.id).collect())
        });
        claimed.await
    }

    /// Backs up the open volumes, and returns the backup's id.
    async fn last_backup(&self) -> Option<String> {
        let open = |catalog: &Catalog| {
            let volumes = VOLUMES.iter().filter_map(|it| catalog.volumes.named(it));
            BTreeSet::from_iter(volumes.filter(|it| !it.1.is_closed()).map(|it| it.0))
        };
        let (end, volumes) = (self.end, open(&*self.world.catalog(self.end).await));
        let job = self
            .back_up(Some(volumes).filter(|it| !it.is_empty())?)
            .await?;
        let job = self.outcome_of(job).await?;
        if let JobOutcome::Failed(why) = job.end.as_ref()?.outcome.clone() {
            let checked = self.world.with(move |world| {
                // Without its key the repository is lost. A block may have rotted in every replica.
                let is_lost = world.bucket.state().damage.contains(&Damage::Lost("keys"))
                    || world.ends[end].cluster.scenario().has_rot();
                (!is_lost).then(|| {
                    world.violate(
                        Rule::BackupProgress,
                        format!("{}: a backup fails after the faults: {why}", ENDS[end]),
                    )
                })
            });
            checked.await;
        }
        job.repository_job()?.backup()?.backup.clone()
    }
}

async fn settle_backups(east: &Operator, west: &Operator) {
    let (world, mut claimed, mut last) = (&east.world, Vec::new(), Vec::new());
    for operator in [east, west] {
        let Some(ids) = operator.claimed_backups().await else {
            continue;
        };
        claimed.extend(ids.into_iter().map(|id| (ENDS[operator.end], id)));
        last.extend(
            operator
                .last_backup()
                .await
                .map(|id| (ENDS[operator.end], id)),
        );
    }
    let restorable = backups::audit(world).await;
    for (end, id) in claimed.iter().filter(|it| !restorable.contains(&it.1)) {
        let what = format!(
            "{end}: after a full check, status counts backup {id:.8} without a warning, but it can't be restored"
        );
        world.violate(Rule::BackupClaim, what).await;
    }
    for (end, id) in last.iter().filter(|it| !restorable.contains(&it.1)) {
        let what = format!(
            "{end}: backup {id:.8} has succeeded after a full check, but can't be restored"
        );
        world.violate(Rule::BackupProgress, what).await;
    }
}

/// Returns whether the condition has come true in time.
async fn until(
    world: &Handle,
    within: Duration,
    is_true: impl Fn(&World) -> bool + Copy + Send + 'static,
) -> bool {
    let begun = Instant::now();
    while !world.with(move |it| is_true(it)).await {
        if begun.elapsed() > within {
            return false;
        }
        sleep(LOOK).await;
    }
    true
}
