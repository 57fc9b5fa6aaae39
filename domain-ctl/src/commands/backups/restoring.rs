//! `restore volume --repository`: one volume, or with `--all` everything that a lost cluster had.

use crate::arguments::RestoreManner;
use crate::arguments::backups::FromBackup;
use crate::client::Client;
use crate::commands::{jobs, repositories, some_of};
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{
    ApiError, Backup, BackupChoice, BackupQuery, BackupRestoreBegun, CreateSchedule, JobState,
    PlanRestore, RestoreBackup, RestorePlan, RestoredVolume, SavedSchedule, SwitchSchedule,
    endpoints,
};
use serde::Serialize;
use std::collections::VecDeque;

/// Restores of `--all` that run at once, unless `--no-wait` begins them all.
const RUNNING_MAX: usize = 4;

/// What `--all` prints for programs.
#[derive(Default, Serialize)]
struct Restored {
    restores: Vec<BackupRestoreBegun>,
    schedules: Vec<String>,
    failures: Vec<String>,
}

struct Restorer<'a> {
    client: &'a Client,
    repository: &'a str,
    from: &'a FromBackup,
    manner: &'a RestoreManner,
}

/// Restores the named volume, or else all.
pub fn restore(
    client: &Client,
    name: Option<String>,
    from: &FromBackup,
    manner: &RestoreManner,
) -> Result<(), Failure> {
    let repository = &repositories::named_or_only(client, from.repository.clone())?;
    let restorer = Restorer {
        client,
        repository,
        from,
        manner,
    };
    let choice = BackupChoice {
        id: from.backup.clone().filter(|it| it != "latest"),
        as_of_ms: from.as_of,
        cluster: from.cluster.clone(),
        previous: from.previous.unwrap_or(0),
    };
    if choice.id.is_some() && (from.as_of.is_some() || from.previous.is_some()) {
        return Err(Failure::Usage(
            "--as-of and --previous choose among the latest backups: leave out the ID".to_owned(),
        ));
    }
    let volumes = Vec::from_iter(name.map(|name| RestoredVolume {
        name,
        from: from.volume.clone(),
        labels: None,
    }));
    if from.dry_run {
        return output::print(&restorer.plan(choice, volumes)?, plan_table);
    }
    if volumes.is_empty() {
        return restorer.all(restorer.plan(choice, volumes)?);
    }
    let mut begun = restorer.begin(choice, volumes)?;
    show_notes(&begun.notes);
    let text = restorer.finish(&mut begun)?;
    output::print(&begun, |_| text)
}

impl Restorer<'_> {
    fn request(&self, backup: BackupChoice, volumes: Vec<RestoredVolume>) -> RestoreBackup {
        RestoreBackup {
            backup,
            volumes,
            in_place: self.from.in_place,
            discard_previous: false,
            force: self.manner.force,
            accept_damage: self.from.accept_damage,
            bytes_per_second_max: self.from.limit,
            reason: self.manner.job.reason.clone(),
        }
    }

    fn plan(
        &self,
        backup: BackupChoice,
        volumes: Vec<RestoredVolume>,
    ) -> Result<RestorePlan, Failure> {
        let wanted = PlanRestore {
            restore: self.request(backup, volumes),
            skip_existing: self.from.skip_existing,
            split_groups: self.from.split_groups,
        };
        let plan = self
            .client
            .call(&endpoints::plan_restore(self.repository, &wanted))?;
        show_notes(&plan.notes);
        Ok(plan)
    }

    fn begin(
        &self,
        backup: BackupChoice,
        volumes: Vec<RestoredVolume>,
    ) -> Result<BackupRestoreBegun, Failure> {
        let wanted = self.request(backup, volumes);
        let begun = self
            .client
            .call(&endpoints::restore_backup(self.repository, &wanted))?;
        let (volumes, time) = (
            some_of(&begun.volumes),
            timestamp::to_the_second(begun.time_ms),
        );
        let origin = match begun.cluster.as_str() {
            "" => String::new(),
            cluster => format!(", from cluster {cluster}"),
        };
        output::tell(&format!(
            "Restoring {volumes} from backup {:.8} of {time}{origin}\n",
            begun.backup
        ));
        if let Some(before) = &begun.before {
            output::tell(&format!(
                "Keeping the present content as snapshot {before}\n"
            ));
        }
        Ok(begun)
    }

    /// Follows the job unless that is not wanted, and returns the message for people.
    fn finish(&self, begun: &mut BackupRestoreBegun) -> Result<String, Failure> {
        if self.manner.job.no_wait {
            return Ok(jobs::going_on(&begun.job) + "\n");
        }
        let job = jobs::follow(
            self.client,
            &begun.job,
            Some("Restoring"),
            self.manner.job.timeout,
        )?
        .job;
        jobs::check_end(&job, JobState::Succeeded)?;
        let noun = if begun.volumes.len() == 1 {
            "Volume"
        } else {
            "Volumes"
        };
        let volumes = some_of(&begun.volumes);
        if job.reason.is_empty() {
            return Ok(format!("{noun} {volumes} restored successfully\n"));
        }
        output::complain(&format!("warning: {}", job.reason));
        begun.notes.push(job.reason);
        Ok(format!(
            "{noun} {volumes} restored, with zeroes where the backup is damaged\n"
        ))
    }

    fn all(&self, plan: RestorePlan) -> Result<(), Failure> {
        let unreadable = plan.unreadable;
        let (mut restored, mut running) = (Restored::default(), VecDeque::new());
        let finish =
            |begun: Result<BackupRestoreBegun, Failure>, restored: &mut Restored| match begun
                .and_then(|mut it| Ok((self.finish(&mut it)?, it)))
            {
                Ok((text, begun)) => {
                    output::tell(&text);
                    restored.restores.push(begun);
                }
                Err(failure) => restored.fail(failure),
            };
        for planned in plan.restores {
            let backup = BackupChoice {
                id: Some(planned.backup),
                ..BackupChoice::default()
            };
            running.push_back(self.begin(backup, planned.volumes));
            if running.len() == RUNNING_MAX {
                running.drain(..1).for_each(|it| finish(it, &mut restored));
            }
        }
        running.into_iter().for_each(|it| finish(it, &mut restored));
        for id in plan.schedules_from {
            if let Err(failure) = self.create_schedules(&id, &mut restored) {
                restored.fail(failure);
            }
        }
        if unreadable > 0 {
            let error = ApiError::new("volumes may be missing, or older than their newest backup")
                .because(format!(
                    "{unreadable} of the repository's snapshots can't be read"
                ))
                .next(format!(
                    "run domain-ctl check repository {}",
                    self.repository
                ));
            restored.fail(Failure::Refused(error));
        }
        output::print(&restored, |_| String::new())?;
        if restored.failures.is_empty() {
            return Ok(());
        }
        let error = ApiError::new("not everything was restored").because("see the errors above");
        Err(Failure::Refused(error.next(match self.from.in_place {
            true => "remove their causes, and repeat the command",
            false => "remove their causes, and repeat the command with --skip-existing",
        })))
    }

    /// Creates those schedules of the backup's cluster that this one lacks. One that can't be created is reported, and fails nothing.
    fn create_schedules(&self, id: &str, restored: &mut Restored) -> Result<(), Failure> {
        let existing = self.client.call(&endpoints::list_schedules())?.items;
        let saved = self.backup(id)?.schedules.into_iter();
        for SavedSchedule {
            name,
            plan,
            suspended,
        } in saved.filter(|it| existing.iter().all(|other| other.name != it.name))
        {
            let (repository, reason) = (
                plan.repository.clone(),
                format!("restored from backup {id:.8}"),
            );
            let wanted = CreateSchedule {
                name: name.clone(),
                plan,
                reason: reason.clone(),
            };
            if let Err(failure) = self.client.call(&endpoints::create_schedule(&wanted)) {
                output::complain(&format!(
                    "note: schedule {name} was not restored: {}",
                    failure.into_words()
                ));
                continue;
            }
            if suspended {
                self.client.call(&endpoints::suspend_schedule(
                    &name,
                    &SwitchSchedule { reason },
                ))?;
            }
            output::tell(&match repository {
                None => format!("Schedule {name} restored\n"),
                Some(_) => format!(
                    "Schedule {name} restored. Once its old cluster is gone for good, let it write: domain-ctl take-over backup-set {name}\n"
                ),
            });
            restored.schedules.push(name);
        }
        Ok(())
    }

    fn backup(&self, id: &str) -> Result<Backup, Failure> {
        let query = BackupQuery {
            repository: Some(self.repository.to_owned()),
            ..BackupQuery::default()
        };
        self.client.call(&endpoints::get_backup(id, &query))
    }
}

impl Restored {
    fn fail(&mut self, failure: Failure) {
        output::complain(&failure.to_string());
        self.failures.push(failure.into_words());
    }
}

fn show_notes(notes: &[String]) {
    notes
        .iter()
        .for_each(|note| output::complain(&format!("note: {note}")));
}

fn plan_table(plan: &RestorePlan) -> String {
    let mut rows = Vec::new();
    for it in &plan.restores {
        for volume in &it.volumes {
            let action = if it.overwritten.contains(&volume.name) {
                "overwrite"
            } else {
                "create"
            };
            rows.push(vec![
                volume.name.clone(),
                action.to_owned(),
                volume.from.clone().unwrap_or_default(),
                format!("{:.8}", it.backup),
                timestamp::to_the_second(it.time_ms),
                it.cluster.clone(),
                it.cluster_id.clone(),
            ]);
        }
    }
    let mut text = table::render(
        &[
            "VOLUME",
            "ACTION",
            "FROM",
            "BACKUP",
            "TIME",
            "CLUSTER",
            "CLUSTER-ID",
        ],
        &rows,
    );
    if plan.unreadable > 0 {
        text.push_str(&format!(
            "{} of the repository's snapshots can't be read, and may be newer backups\n",
            plan.unreadable
        ));
    }
    text + "This was a dry run: nothing was changed\n"
}
