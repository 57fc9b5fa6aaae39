//! Repositories are added, changed and removed (decision 73). Their jobs are in `jobs::repositories`.

use super::{Outcome, check_name, cut};
use crate::answer::{Answer, Refusal};
use crate::command::{Cause, RepositoryCommand, TaskFindings};
use crate::record::{Catalog, RepositoryRecord, RepositorySettings};

impl Catalog {
    /// The repository with this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn repository(&self, name: &str) -> Result<&RepositoryRecord, Refusal> {
        (self.repositories.get(name)).ok_or_else(|| Refusal::UnknownRepository(cut(name)))
    }

    /// Whether a repository could be added under this name.
    ///
    /// # Errors
    /// The name is invalid or taken, or there are too many repositories.
    pub fn check_new_repository(&self, name: &str) -> Result<(), Refusal> {
        check_name("repository", name)?;
        if self.repositories.contains_key(name) {
            return Err(Refusal::Conflict(format!(
                "repository {name} exists: choose another name, or change it with domain-ctl set repository {name}"
            )));
        }
        if self.repositories.len() >= RepositoryRecord::COUNT_MAX {
            return Err(Refusal::Conflict(format!(
                "a cluster has at most {} repositories: delete one",
                RepositoryRecord::COUNT_MAX
            )));
        }
        Ok(())
    }

    pub(super) fn on_repository(
        &mut self,
        command: &RepositoryCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        match command {
            RepositoryCommand::Create { name, settings } => {
                self.create_repository(name, settings, cause.at_ms)
            }
            RepositoryCommand::Change { name, settings } => self.change_repository(name, settings),
            RepositoryCommand::Delete { name } => self.delete_repository(name, cause.at_ms),
            RepositoryCommand::BackUp {
                name,
                volumes,
                bytes_per_second_max,
            } => {
                let (id, what) =
                    self.begin_backup(name, volumes, None, *bytes_per_second_max, cause)?;
                Ok(Outcome::Audited(Answer::Job(id), what))
            }
            RepositoryCommand::BackUpSnapshot {
                name,
                snapshot,
                bytes_per_second_max,
            } => self.back_up_snapshot(name, snapshot, None, *bytes_per_second_max, cause),
            RepositoryCommand::BackUpFiles {
                name,
                files,
                snapshot,
                bytes_per_second_max,
            } => {
                files.check()?;
                match snapshot {
                    Some(it) => {
                        self.back_up_snapshot(name, it, Some(files), *bytes_per_second_max, cause)
                    }
                    None => self.back_up_files(name, files, cause),
                }
            }
            RepositoryCommand::Begin { name, task } => self.begin_task(name, task, cause),
            RepositoryCommand::Finish { job, fence, result } => {
                self.finish_task((*job, *fence), result, &TaskFindings::default(), cause)
            }
            RepositoryCommand::FinishWith {
                job,
                fence,
                result,
                findings,
            } => self.finish_task((*job, *fence), result, findings, cause),
            RepositoryCommand::Suspect { job, damage } => {
                Ok(self.suspect(*job, damage, cause.at_ms))
            }
            RepositoryCommand::NoteUnwrittenMarks {
                job,
                added,
                removed,
            } => Ok(self.note_unwritten_marks(*job, added, removed)),
            RepositoryCommand::SuspectByListing { name, damage } => {
                Ok(self.note_suspicion(name, "a listing", damage, cause.at_ms))
            }
            RepositoryCommand::Configure {
                name,
                settings,
                creates,
                plan,
            } => {
                let outcome = match creates {
                    true => self.create_repository(name, settings, cause.at_ms)?,
                    false => self.change_repository(name, settings)?,
                };
                self.edit_health(name, |it| it.checks = *plan);
                Ok(outcome)
            }
            RepositoryCommand::CheckIfDue { name } => self.check_if_due(name, cause),
            RepositoryCommand::GiveUp {
                job,
                fence,
                why,
                is_final,
            } => self.give_up_task((*job, *fence), why, *is_final, cause.at_ms),
            RepositoryCommand::DropBases { volumes } => Ok(self.drop_bases(volumes)),
        }
    }

    fn create_repository(
        &mut self,
        name: &str,
        settings: &RepositorySettings,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        self.check_new_repository(name)?;
        settings.check()?;
        let mut others = self.repositories.iter();
        if let Some((other, _)) = others.find(|(_, it)| it.settings.id == settings.id) {
            return Err(Refusal::Conflict(format!(
                "this cluster has that repository already, as {other}"
            )));
        }
        let record = RepositoryRecord {
            settings: settings.clone(),
            created_ms: at_ms,
            checked: None,
            pruned_ms: None,
            volumes: Default::default(),
            health: Default::default(),
        };
        self.repositories.insert(name.to_owned(), record);
        let what = format!("created repository {name} at {}", settings.url);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn change_repository(
        &mut self,
        name: &str,
        settings: &RepositorySettings,
    ) -> Result<Outcome, Refusal> {
        settings.check()?;
        let mut record = self.repository(name)?.clone();
        if (&record.settings.id, record.settings.writer) != (&settings.id, settings.writer) {
            return Err(Refusal::Conflict(format!(
                "repository {name} was replaced meanwhile: try again"
            )));
        }
        record.settings = settings.clone();
        self.repositories.insert(name.to_owned(), record);
        let what = format!(
            "changed the settings of repository {name} at {}",
            settings.url
        );
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn delete_repository(&mut self, name: &str, at_ms: u64) -> Result<Outcome, Refusal> {
        let url = &self.repository(name)?.settings.url;
        let mut schedules = self.schedules.iter();
        let drilled = crate::DrillTarget::Repository(name.to_owned());
        if let Some((schedule, _)) = schedules
            .find(|(_, it)| it.plan.repository() == Some(name) || it.plan.drill() == Some(&drilled))
        {
            return Err(Refusal::Conflict(format!(
                "schedule {schedule} uses repository {name}: run domain-ctl delete schedule {schedule} first"
            )));
        }
        let user = (self.jobs.running())
            .find(|(_, it)| it.repository() == Some(name) && !it.is_automatic_check());
        if let Some((job, _)) = user {
            return Err(Refusal::Conflict(format!(
                "job {job} uses repository {name}: wait for it, or run domain-ctl cancel job {job}"
            )));
        }
        let mut what = format!("deleted repository {name}; its backups stay at {url}");
        let volumes = self.repository(name)?.volumes.values();
        let bases = volumes.filter_map(|it| it.base).collect();
        self.cancel_automatic_checks(name, at_ms);
        self.repositories.remove(name);
        self.forget_proofs(&drilled);
        self.release_backup_snapshots(&mut what, bases);
        Ok(Outcome::Audited(Answer::Done, what))
    }
}

impl RepositorySettings {
    /// Checks the bounds. The node that opened the repository has checked the rest.
    fn check(&self) -> Result<(), Refusal> {
        let texts = [&self.url, &self.id].into_iter();
        let mut texts = texts.chain(&self.endpoint).chain(&self.region);
        if texts.any(|it| it.len() > Catalog::TEXT_BYTES_MAX)
            || self.secrets.bytes.len() > RepositoryRecord::SECRETS_BYTES_MAX
        {
            return Err(Refusal::Invalid(format!(
                "a repository's URL, endpoint and region have at most {} bytes each, and its secrets and certificates {} together",
                Catalog::TEXT_BYTES_MAX,
                RepositoryRecord::SECRETS_BYTES_MAX
            )));
        }
        Ok(())
    }
}
