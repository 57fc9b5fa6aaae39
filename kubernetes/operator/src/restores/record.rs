//! One ApplicationRestore during one attempt: its object, and its jobs in the storage cluster.

use crate::site::{Site, namespace_of};
use isthmus_api::{Job, WorkOwner, endpoints};
use isthmus_resources::cluster::edit_status;
use isthmus_resources::{ApplicationRestore, Error};
use kube::{Api, ResourceExt};

/// Why an attempt has ended early.
pub enum Halt {
    /// Something is under way.
    Waiting(String),
    /// Something is wrong.
    Failed(Error),
    /// Something is wrong, and the restore must not try again.
    Ended(String),
}

impl From<Error> for Halt {
    fn from(error: Error) -> Halt {
        Halt::Failed(error)
    }
}

/// A restore. Changes to its status count once they are saved.
pub struct Record<'a> {
    pub site: &'a Site,
    pub restore: ApplicationRestore,
}

impl Record<'_> {
    pub fn api(&self) -> Api<ApplicationRestore> {
        self.site.cluster.within(&namespace_of(&self.restore))
    }

    pub fn uid(&self) -> String {
        self.restore.uid().unwrap_or_default()
    }

    /// Its namespace, unless that is the admin namespace.
    pub fn tenant(&self) -> Option<String> {
        Some(namespace_of(&self.restore)).filter(|it| *it != self.site.options.admin_namespace)
    }

    /// A standby is never given up: its warm volumes would be lost.
    pub fn is_standby(&self) -> bool {
        self.restore.spec.sync_restore_with_new_backups && !self.restore.spec.dry_run
    }

    pub fn is_passive(&self) -> bool {
        let ApplicationRestore { spec, status, .. } = &self.restore;
        spec.sync_restore_with_new_backups && !spec.activate && !status.committed
    }

    /// The restore as the owner of its jobs.
    pub fn owner(&self) -> WorkOwner {
        let (namespace, name) = (namespace_of(&self.restore), self.restore.name_any());
        WorkOwner::object("ApplicationRestore", &namespace, &name, &self.uid())
    }

    /// The reason for the audit trail.
    pub fn reason(&self, work: &str) -> String {
        self.owner().with_task(work).reason()
    }

    /// Its jobs, oldest first.
    pub async fn jobs(&self) -> Result<Vec<Job>, Error> {
        let (mut jobs, owner) = (
            self.site
                .storage
                .confirmed(endpoints::list_jobs())
                .await?
                .items,
            self.owner(),
        );
        jobs.retain(|it| it.belongs_to(&owner));
        Ok(jobs)
    }

    pub async fn save(&self) -> Result<(), Error> {
        let own = &self.restore;
        let change = |it: &mut ApplicationRestore| {
            if it.uid() == own.uid() {
                it.status.clone_from(&own.status);
            }
        };
        edit_status(&self.api(), &own.name_any(), change)
            .await
            .map(drop)
    }
}
