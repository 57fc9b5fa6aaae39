//! Whether a backup may start. A schedule checks before it creates one, and the backup checks again.

use super::sets;
use crate::names::check_name;
use crate::site::Site;
use isthmus_resources::backup::{BackupSpec, Outcome};
use isthmus_resources::backup_schedule::SchedulePhase;
use isthmus_resources::cluster::{list, word};
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::{ApplicationRestore, Error};
use kube::ResourceExt;

/// Why a schedule starts no backup.
#[derive(Debug)]
pub enum Obstacle {
    /// A state of the schedule, with its reason.
    Phase(SchedulePhase, String),
    /// A check could not be made.
    Error(Error),
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Obstacle {
        Obstacle::Error(error)
    }
}

impl From<Obstacle> for Error {
    fn from(obstacle: Obstacle) -> Error {
        match obstacle {
            Obstacle::Phase(_, reason) => Error::Refused(reason),
            Obstacle::Error(error) => error,
        }
    }
}

/// Checks the spec of a backup in this namespace.
pub fn check_spec(site: &Site, namespace: &str, spec: &BackupSpec) -> Result<(), Error> {
    check_name("backupLocation", &spec.backup_location)?;
    for (field, is_set) in [
        ("platformCredential", !spec.platform_credential.is_empty()),
        ("rancherProjects", !spec.rancher_projects.is_empty()),
        (
            "csiSnapshotClassMap",
            !spec.csi_snapshot_class_map.is_empty(),
        ),
        (
            "backupObjectType",
            !matches!(spec.backup_object_type.as_str(), "" | "All"),
        ),
    ] {
        if is_set {
            return Err(Error::Refused(format!(
                "Isthmus does not support {field}; remove it"
            )));
        }
    }
    let admin = &site.options.admin_namespace;
    match spec.cluster_resources {
        Some(_) if namespace != admin => Err(Error::Refused(format!(
            "clusterResources works only in namespace {admin}"
        ))),
        None if spec.namespaces.is_empty() && spec.namespace_selector.is_empty() => Err(
            Error::Refused("nothing to back up: set namespaces or namespaceSelector".to_owned()),
        ),
        _ => check_namespaces(site, namespace, &spec.namespaces),
    }
}

/// Checks that a backup in namespace `own` may read these.
pub fn check_namespaces(site: &Site, own: &str, namespaces: &[String]) -> Result<(), Error> {
    site.check_namespaces(own, namespaces).map_err(|_| {
        Error::Refused(format!(
            "Spec.Namespaces should only contain the current namespace; back up others from namespace {}",
            site.options.admin_namespace
        ))
    })
}

/// The objects of an inactive site are older than its volumes.
pub fn check_domain(site: &Site) -> Result<(), Obstacle> {
    let reason = "no backup starts while this site's cluster domain is inactive";
    match site.is_inactive() {
        true => Err(Obstacle::Phase(SchedulePhase::Paused, reason.to_owned())),
        false => Ok(()),
    }
}

/// A half-restored application must not become the newest backup of the set that it comes from.
pub async fn check_restores(site: &Site, namespace: &str, schedule: &str) -> Result<(), Obstacle> {
    for restore in list(&site.cluster.within::<ApplicationRestore>(namespace)).await? {
        let (name, spec, status) = (restore.name_any(), restore.spec, restore.status);
        // A copy in other namespaces leaves the application alone.
        let is_copy = spec.namespace_mapping.iter().any(|(old, new)| old != new);
        let follows =
            status.backup_schedule == schedule || (spec.backup_schedule == schedule && !is_copy);
        if spec.dry_run || !follows {
            continue;
        }
        if status.stage != MigrationStage::Final {
            let reason = format!(
                "no backup starts while ApplicationRestore {name} restores this schedule's backups"
            );
            return Err(Obstacle::Phase(SchedulePhase::Paused, reason));
        }
        if (status.took_over || (spec.activate && status.committed))
            && status.status != Outcome::Successful
        {
            let reason = format!(
                "ApplicationRestore {name} ended with {}, so the application may be incomplete; check it, and delete that restore to resume the backups",
                word(status.status)
            );
            return Err(Obstacle::Phase(SchedulePhase::Failed, reason));
        }
    }
    Ok(())
}

/// Checks that no other cluster writes the schedule's set.
pub async fn check_writer(
    site: &Site,
    repository: &str,
    namespace: &str,
    schedule: &str,
) -> Result<(), Obstacle> {
    let other = sets::other_writer(site, repository, &sets::name(namespace, schedule)).await?;
    other.map_or(Ok(()), |it| Err(collision(&it, namespace, schedule)))
}

/// Another cluster writes the schedule's set.
pub fn collision(other: &str, namespace: &str, schedule: &str) -> Obstacle {
    let reason = format!(
        "{other:.300} writes this schedule's backups now. If this cluster should, run `domain-ctl resume applicationbackupschedule {schedule} -n {namespace} --take-over`"
    );
    Obstacle::Phase(SchedulePhase::BackupCollision, reason)
}
