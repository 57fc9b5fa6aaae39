//! The operator's commands about the repository and its backups.

use super::{COMMIT_WITHIN, Operator, VOLUMES, insist};
use crate::regions::plan::Step;
use isthmus_advice::backups::{planner, restore};
use isthmus_advice::schedules::plan;
use isthmus_api::{
    self as api, BackupChoice, BackupList, RepositoryAccess, RestoreBackup, RestoredVolume, S3Keys,
    Secret,
};
use isthmus_catalog::{
    Answer, Command, JobCommand, JobId, RepositoryCommand, RepositoryTask, ScheduleCommand,
    SnapshotCommand,
};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_runtime::timeout;
use isthmusd_workers::repositories::calls;
use isthmusd_workers::repositories::messages::{RepositoryCall, RepositoryReply};
use std::collections::BTreeSet;
use tokio::sync::oneshot;

pub const URL: &str = "s3://bucket/backups";
pub const PASSWORD: &str = "password";
pub const REPOSITORY: &str = "r";
/// The tag of the holds that an operator places, also in the scenario of a cluster.
pub const HOLD_TAG: &str = "keep";
/// The schedule's name, and so that of its backup set.
pub const SCHEDULE: &str = "often";

impl Operator {
    /// Adds the repository, or gives it the key that follows the oldest valid one.
    pub async fn enter_keys(&self) -> Option<()> {
        let (end, name) = (self.end, REPOSITORY.to_owned());
        let key = self.world.with(|it| it.bucket.state().oldest_key + 1).await;
        let known = (self.world.catalog(end).await.repositories.get(REPOSITORY))
            .map(|it| Box::new(it.settings.clone()));
        let access = Box::new(RepositoryAccess {
            url: Some(URL.to_owned()),
            password: Some(Secret(PASSWORD.to_owned())),
            keys: Some(S3Keys {
                access_key_id: Secret(key.to_string()),
                secret_access_key: Secret("secret".to_owned()),
                session_token: None,
            }),
            ..RepositoryAccess::default()
        });
        let (is_new, call) = (
            known.is_none(),
            RepositoryCall::Open {
                name: name.clone(),
                known,
                access,
            },
        );
        let RepositoryReply::Opened { settings, .. } = self.ask(call).await? else {
            return None;
        };
        let command = match is_new {
            true => RepositoryCommand::Create {
                name,
                settings: *settings,
            },
            false => RepositoryCommand::Change {
                name,
                settings: *settings,
            },
        };
        self.commit(Command::Repository(Box::new(command))).await?;
        self.world
            .with(move |it| it.checkers.backups.keys[end] = key)
            .await;
        Some(())
    }

    pub async fn back_up(&self, volumes: BTreeSet<VolumeId>) -> Option<JobId> {
        let name = REPOSITORY.to_owned();
        self.begin(RepositoryCommand::BackUp {
            name,
            volumes,
            bytes_per_second_max: None,
        })
        .await
    }

    pub async fn begin_task(&self, task: RepositoryTask) -> Option<JobId> {
        self.begin(RepositoryCommand::Begin {
            name: REPOSITORY.to_owned(),
            task,
        })
        .await
    }

    pub(super) async fn take_for_backups(&self, step: Step) -> Option<()> {
        let task = match step {
            Step::RotateKeys => return self.rotate_keys().await,
            Step::Restore { in_place } => return self.restore(in_place).await.map(drop),
            Step::RestoreAndCancel => return self.restore_and_cancel().await,
            Step::RestoreAll => return self.restore_all().await,
            Step::BackUpSnapshot => return self.back_up_snapshot().await,
            Step::BackUp => {
                let volumes = [self.any_volume().await?, self.any_volume().await?];
                return self.back_up(volumes.into()).await.map(drop);
            }
            Step::Check => RepositoryTask::Check {
                read_per_mille: self.world.pick(vec![0, 1000]).await?,
            },
            Step::Prune => RepositoryTask::Prune,
            Step::Forget => {
                let backup = self.world.pick(self.list().await?.items).await?.id;
                let id = backup.clone();
                self.world
                    .with(|it| it.checkers.backups.forgotten.insert(id))
                    .await;
                RepositoryTask::Forget {
                    backup,
                    writer: None,
                }
            }
            Step::ForgetVolume => {
                let mut backups = self.list().await?.items;
                backups.retain(|it| it.is_divisible());
                let backup = self.world.pick(backups).await?;
                let volume = self.world.pick(backup.volumes).await?.name.clone();
                let id = backup.id.clone();
                self.world
                    .with(|it| it.checkers.backups.forgotten.insert(id))
                    .await;
                RepositoryTask::ForgetVolume {
                    backup: backup.id,
                    volume,
                }
            }
            Step::TakeOver => RepositoryTask::TakeOver {
                set: SCHEDULE.to_owned(),
                writer: None,
            },
            _ => unreachable!("{step:?} is not about backups"),
        };
        self.begin_task(task).await.map(drop)
    }

    pub(super) async fn create_schedule(&self, every_seconds: u64) -> Option<()> {
        let (catalog, last) = (
            self.world.catalog(self.end).await,
            self.world.with(|it| it.plan.setup.keep).await,
        );
        let volumes = VOLUMES
            .iter()
            .filter(|it| catalog.volumes.named(it).is_some());
        let wanted = api::SchedulePlan {
            action: api::ScheduleAction::Backup,
            repository: Some(REPOSITORY.to_owned()),
            every_seconds: Some(every_seconds),
            volumes: volumes.map(|it| (*it).to_owned()).collect(),
            keep: api::Keep {
                last,
                ..api::Keep::default()
            },
            ..api::SchedulePlan::default()
        };
        let planned = plan::checked(wanted, &catalog, self.wall_ms().await);
        let plan = Box::new(self.unless_refused(planned).await?);
        let create = ScheduleCommand::Create {
            name: SCHEDULE.to_owned(),
            plan,
            replaces: true,
            bytes_per_second_max: None,
            space_bytes_max: None,
        };
        self.commit(Command::Schedule(create)).await.map(drop)
    }

    /// Both clusters get a new key, and only then does the present one expire.
    async fn rotate_keys(&self) -> Option<()> {
        let oldest = self
            .world
            .with(|it| it.checkers.backups.keys.into_iter().min())
            .await?;
        self.world
            .with(move |it| it.bucket.state().oldest_key = oldest)
            .await;
        let other = self.other();
        insist(|| self.enter_keys()).await?;
        insist(|| other.enter_keys()).await?;
        self.world
            .with(move |it| it.bucket.state().oldest_key = oldest + 1)
            .await;
        Some(())
    }

    async fn back_up_snapshot(&self) -> Option<()> {
        let catalog = self.world.catalog(self.end).await;
        let snapshot = self
            .world
            .pick(Vec::from_iter(catalog.snapshots.keys().copied()))
            .await?;
        let tag = HOLD_TAG.to_owned();
        self.commit(Command::Snapshot(SnapshotCommand::Hold { snapshot, tag }))
            .await?;
        let command = RepositoryCommand::BackUpSnapshot {
            name: REPOSITORY.to_owned(),
            snapshot: catalog.snapshot_name(snapshot),
            bytes_per_second_max: None,
        };
        self.begin(command).await.map(drop)
    }

    async fn restore_and_cancel(&self) -> Option<()> {
        let (end, job) = (self.end, self.restore(true).await?);
        let (sender, written) = oneshot::channel();
        self.world
            .with(move |it| drop(it.awaited_writes.insert((end, job), sender)))
            .await;
        timeout(COMMIT_WITHIN, written).await.ok()?.ok()?;
        self.commit(Command::Job(JobCommand::Cancel { job }))
            .await
            .map(drop)
    }

    async fn restore(&self, in_place: bool) -> Option<JobId> {
        let list = self.list().await?;
        let backup = self.world.pick(list.items.clone()).await?;
        let suffix = self.random().await % 1000;
        let volume = |it: &api::BackupVolume| RestoredVolume {
            name: if in_place {
                it.name.clone()
            } else {
                format!("{}-{suffix}", it.name)
            },
            from: Some(it.name.clone()),
            labels: None,
        };
        let wanted = RestoreBackup {
            backup: BackupChoice {
                id: Some(backup.id.clone()),
                ..BackupChoice::default()
            },
            volumes: backup.volumes.iter().map(|it| volume(it)).collect(),
            in_place,
            force: true,
            ..RestoreBackup::default()
        };
        let (catalog, now_ms) = (self.world.catalog(self.end).await, self.wall_ms().await);
        let planned = restore::plan(&catalog, &list, &wanted, now_ms);
        let plan = Box::new(self.unless_refused(planned).await?.0);
        let Answer::Volume(volume) = self
            .commit(Command::Job(JobCommand::Receive { plan }))
            .await?
        else {
            return None;
        };
        Some(
            self.world
                .catalog(self.end)
                .await
                .jobs
                .restore_of(volume)?
                .0,
        )
    }

    async fn restore_all(&self) -> Option<()> {
        let (end, list) = (self.end, self.list().await?);
        let wanted = api::PlanRestore {
            restore: RestoreBackup {
                in_place: true,
                force: true,
                ..RestoreBackup::default()
            },
            ..api::PlanRestore::default()
        };
        let (catalog, now_ms) = (self.world.catalog(end).await, self.wall_ms().await);
        let (_, jobs) = self
            .unless_refused(planner::plan(&catalog, &list, &wanted, now_ms))
            .await?;
        for job in jobs {
            let (plan, catalog) = (Box::new(job.clone()), catalog.clone());
            self.world
                .with(move |it| it.check_origins(end, &catalog, &job))
                .await;
            self.commit(Command::Job(JobCommand::Receive { plan }))
                .await?;
        }
        Some(())
    }

    async fn list(&self) -> Option<BackupList> {
        let settings = Box::new(
            self.world
                .catalog(self.end)
                .await
                .repositories
                .get(REPOSITORY)?
                .settings
                .clone(),
        );
        match self
            .ask(RepositoryCall::List {
                name: REPOSITORY.to_owned(),
                settings,
                prefix: None,
                after: None,
                shares_volumes: false,
            })
            .await?
        {
            RepositoryReply::Backups { items, .. } => Some(BackupList {
                items,
                ..BackupList::default()
            }),
            _ => None,
        }
    }

    async fn ask(&self, call: RepositoryCall) -> Option<RepositoryReply> {
        let asked = self.at_node(|node, at| async move {
            calls::ask(&node, NodeId(at.place.1 as u32 + 1), call).await
        });
        match asked.await?? {
            RepositoryReply::Failed(why) => self.refused(why).await,
            reply => Some(reply),
        }
    }

    async fn begin(&self, command: RepositoryCommand) -> Option<JobId> {
        match self.commit(Command::Repository(Box::new(command))).await? {
            Answer::Job(job) => Some(job),
            _ => None,
        }
    }
}
