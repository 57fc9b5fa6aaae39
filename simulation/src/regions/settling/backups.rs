//! After the faults, a new backup must succeed, and each backup that `status` counts must be restorable.

use crate::regions::checkers::{Rule, backups};
use crate::regions::operator::backups::REPOSITORY;
use crate::regions::operator::{Operator, VOLUMES, insist};
use crate::regions::plan::Folder;
use crate::regions::world::{ENDS, World};
use crate::scenario::{Fault, Scenario};
use isthmus_advice::backups::view;
use isthmus_catalog::{Catalog, JobId, JobOutcome, RepositoryTask};
use std::collections::BTreeSet;

pub async fn settle(east: &Operator, west: &Operator) {
    let (world, mut claimed, mut last) = (&east.world, Vec::new(), Vec::new());
    for operator in [east, west] {
        let Some(ids) = operator.claimed_backups().await else {
            continue;
        };
        if !ids.is_empty() {
            operator.drill_backups().await;
        }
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

/// Whether a node loses its disk before another one, with a new disk, has had time to fetch the key from it.
fn replaces_two_disks_at_once(scenario: &Scenario) -> bool {
    /// The workers look for missing keys every 2 s.
    const FETCH_US: u64 = 3_000_000;
    let replacements = Vec::from_iter(scenario.faults.iter().filter_map(|it| match it.fault {
        Fault::ReplaceDisk { node, for_us } => Some((node, it.at_us..it.at_us + for_us + FETCH_US)),
        _ => None,
    }));
    replacements.iter().any(|(node, without_key)| {
        let mut others = replacements.iter().filter(|it| it.0 != *node);
        others.any(|(_, time)| without_key.contains(&time.start))
    })
}

impl World {
    /// Whether rollbacks or new disks took the key to the repository's secrets from all data nodes, and `status` asks for the secrets.
    fn asks_for_secrets(&self, end: usize) -> bool {
        let cluster = &self.ends[end].cluster;
        let is_lost = self
            .catalog(end)
            .repositories
            .get(REPOSITORY)
            .is_some_and(|it| self.lacks_key(end, it.settings.secrets.key));
        is_lost
            && (cluster.scenario().has_rollbacks()
                || replaces_two_disks_at_once(cluster.scenario()))
            && self.able_nodes(end).first().is_some_and(|node| {
                view::findings(&cluster.facts(*node))
                    .iter()
                    .any(|it| it.text == view::lost_key(REPOSITORY).0)
            })
    }
}

impl Operator {
    /// A rollback or a restore of kvdb may have brought expired keys back, or the secrets may be lost.
    pub(super) async fn renew_keys(&self) {
        let end = self.end;
        if self
            .world
            .with(move |it| it.bucket.state().oldest_key > 1 || it.asks_for_secrets(end))
            .await
        {
            insist(|| self.enter_keys()).await;
        }
    }

    /// Checks the repository in full, and returns the backups that `status` then counts without a warning.
    async fn claimed_backups(&self) -> Option<Vec<String>> {
        let end = self.end;
        self.world.catalog(end).await.repositories.get(REPOSITORY)?;
        let check = insist(|| {
            self.begin_task(RepositoryTask::Check {
                read_per_mille: 1000,
            })
        });
        let check = self.require("a check", check.await).await?;
        self.ends(check).await.then_some(())?;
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

    /// Reports a job that could not be begun.
    async fn require(&self, work: &str, job: Option<JobId>) -> Option<JobId> {
        if job.is_none() {
            let what = format!("{}: {work} is refused after the faults", ENDS[self.end]);
            self.world.violate(Rule::BackupProgress, what).await;
        }
        job
    }

    /// Backs up the open volumes, and returns the backup's id.
    async fn last_backup(&self) -> Option<String> {
        let open = |catalog: &Catalog| {
            let volumes = VOLUMES.iter().filter_map(|it| catalog.volumes.named(it));
            BTreeSet::from_iter(volumes.filter(|it| !it.1.is_closed()).map(|it| it.0))
        };
        let (end, volumes) = (self.end, open(&*self.world.catalog(self.end).await));
        volumes.first()?;
        let job = self
            .require("a backup", insist(|| self.back_up(volumes.clone())).await)
            .await?;
        self.ends(job).await;
        let job = self.world.catalog(end).await.jobs.get(job)?.clone();
        if let JobOutcome::Failed(why) = job.end.as_ref()?.outcome.clone() {
            let checked = self.world.with(move |world| {
                // Without its key the repository is lost. A block may have rotted in every replica.
                let is_lost = world
                    .bucket
                    .state()
                    .damage
                    .iter()
                    .any(|it| it.folder() == Folder::Keys)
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
