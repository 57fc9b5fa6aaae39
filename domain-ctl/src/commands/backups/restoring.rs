//! `restore volume --repository`: one volume, or with `--all` everything that a lost cluster had.

use crate::arguments::RestoreManner;
use crate::arguments::backups::FromBackup;
use crate::client::Client;
use crate::commands::{jobs, some_of};
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::{
    ApiError, Backup, BackupChoice, BackupQuery, BackupRestoreBegun, BackupsQuery, CreateSchedule,
    JobState, RestoreBackup, RestoredVolume, SavedSchedule, SwitchSchedule, endpoints,
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Restores of `--all` that run at once, unless `--no-wait` begins them all.
const RUNNING_MAX: usize = 4;

/// What `--all` prints for programs.
#[derive(Default, Serialize)]
struct Restored {
    restores: Vec<BackupRestoreBegun>,
    schedules: Vec<String>,
    failures: Vec<String>,
}

/// Volumes by the IDs of their backups.
type Chosen<'a> = BTreeMap<&'a str, Vec<RestoredVolume>>;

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
    let repository = from.repository.as_deref().unwrap_or_default();
    let restorer = Restorer {
        client,
        repository,
        from,
        manner,
    };
    let choice = BackupChoice {
        id: from.backup.clone().filter(|it| it != "latest"),
        as_of_ms: from.as_of,
        previous: from.previous.unwrap_or(0),
    };
    if choice.id.is_some() && (from.as_of.is_some() || from.previous.is_some()) {
        return Err(Failure::Usage(
            "--as-of and --previous choose among the latest backups: leave out the ID".to_owned(),
        ));
    }
    let Some(name) = name else {
        return restorer.all(&choice);
    };
    let from = from.volume.clone();
    let mut begun = restorer.begin(
        choice,
        vec![RestoredVolume {
            name,
            from,
            labels: None,
        }],
    )?;
    let text = restorer.finish(&mut begun)?;
    output::print(&begun, |_| text)
}

impl Restorer<'_> {
    fn begin(
        &self,
        backup: BackupChoice,
        volumes: Vec<RestoredVolume>,
    ) -> Result<BackupRestoreBegun, Failure> {
        let wanted = RestoreBackup {
            backup,
            volumes,
            in_place: self.from.in_place,
            discard_previous: false,
            force: self.manner.force,
            accept_damage: self.from.accept_damage,
            bytes_per_second_max: self.from.limit,
            reason: self.manner.job.reason.clone(),
        };
        let begun = self
            .client
            .call(&endpoints::restore_backup(self.repository, &wanted))?;
        let (volumes, time) = (
            some_of(&begun.volumes),
            timestamp::to_the_second(begun.time_ms),
        );
        output::tell(&format!(
            "Restoring {volumes} from backup {:.8} of {time}\n",
            begun.backup
        ));
        if let Some(before) = &begun.before {
            output::tell(&format!(
                "Keeping the present content as snapshot {before}\n"
            ));
        }
        (begun.notes.iter()).for_each(|note| output::complain(&format!("note: {note}")));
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

    fn all(&self, choice: &BackupChoice) -> Result<(), Failure> {
        let (backups, unreadable) = match &choice.id {
            Some(id) => (vec![self.backup(id)?], 0),
            None => {
                let query = BackupsQuery {
                    repository: Some(self.repository.to_owned()),
                    volume: None,
                };
                let list = self.client.call(&endpoints::list_backups(&query))?;
                (list.items, list.unreadable)
            }
        };
        let (chosen, newest) = self.choose(&backups, choice)?;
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
        for (id, volumes) in chosen {
            let backup = BackupChoice {
                id: Some(id.to_owned()),
                ..BackupChoice::default()
            };
            running.push_back(self.begin(backup, volumes));
            if running.len() == RUNNING_MAX {
                running.drain(..1).for_each(|it| finish(it, &mut restored));
            }
        }
        running.into_iter().for_each(|it| finish(it, &mut restored));
        for backup in newest {
            if let Err(failure) = self.create_schedules(&backup.id, &mut restored) {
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
        Err(Failure::Refused(error.next(
            "remove their causes, and repeat the command with --skip-existing",
        )))
    }

    /// The volumes to restore, and each cluster's newest eligible backup, newest first.
    fn choose<'b>(
        &self,
        backups: &'b [Backup],
        choice: &BackupChoice,
    ) -> Result<(Chosen<'b>, Vec<&'b Backup>), Failure> {
        let names =
            BTreeSet::from_iter(backups.iter().flat_map(|it| &it.volumes).map(|it| &it.name));
        let existing = self.client.call(&endpoints::list_volumes())?.items;
        let existing = BTreeSet::from_iter(existing.into_iter().map(|it| it.name));
        let (mut chosen, mut newest) = (Chosen::new(), Vec::new());
        let without_files = Vec::from_iter(backups.iter().filter(|it| it.files.is_none()).cloned());
        let (mut taken, mut ineligible) = (Vec::new(), Vec::new());
        for name in names.into_iter().cloned() {
            let Some(backup) = choice.by_time(backups, &[&name]) else {
                ineligible.push(name);
                continue;
            };
            // A backup with files has no schedules, and must not hide an older one that has them.
            newest.push(
                choice
                    .by_time(&without_files, &[&name])
                    .and_then(|it| backups.iter().find(|other| other.id == it.id))
                    .unwrap_or(backup),
            );
            match existing.contains(&name) && !self.from.in_place {
                true => taken.push(name),
                false => chosen
                    .entry(backup.id.as_str())
                    .or_default()
                    .push(RestoredVolume {
                        name,
                        from: None,
                        labels: None,
                    }),
            }
        }
        let nothing = ApiError::new("nothing was restored");
        let mut clusters = BTreeSet::new();
        newest.sort_by_key(|it| (it.files.is_some(), std::cmp::Reverse(it.time_ms)));
        newest.retain(|it| clusters.insert(it.cluster_id.as_str()));
        if newest.is_empty() {
            let why = format!("no backup in repository {} is eligible", self.repository);
            return Err(Failure::Refused(
                nothing.because(why).next("see domain-ctl get backups"),
            ));
        }
        if !taken.is_empty() && !self.from.skip_existing {
            let error =
                nothing.because(format!("these volumes already exist: {}", some_of(&taken)));
            return Err(Failure::Refused(error.next(
                "overwrite them with --in-place, or leave them with --skip-existing",
            )));
        }
        for (names, why) in [
            (taken, "they exist"),
            (ineligible, "none of their backups is eligible"),
        ] {
            if !names.is_empty() {
                output::complain(&format!(
                    "note: left out, because {why}: {}",
                    names.join(", ")
                ));
            }
        }
        Ok((chosen, newest))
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
