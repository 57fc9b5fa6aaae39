//! `create applicationrestores`, its dry run, and `activate applicationrestore`.

use super::waiting::{self, Progress};
use crate::arguments::applications::backups::{Awaited, NewRestore};
use crate::commands::applications::place::{Place, found, refused, usage};
use crate::commands::applications::{changes, names};
use crate::failure::Failure;
use crate::{output, table};
use isthmus_api::text::visible;
use isthmus_resources::backup::{Disposal, Outcome};
use isthmus_resources::cluster::{edit, word};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::restore::{
    CLEANUP_ALL_CONFIRMED, Cleanup, LATEST, RestoreSpec, RestoreStatus,
};
use isthmus_resources::{ApplicationRestore, BackupLocation, marks};
use kube::ResourceExt;
use kube::api::{DeleteParams, PostParams};

/// `create applicationrestores NAME`.
pub async fn create(place: &Place, new: &NewRestore) -> Result<(), Failure> {
    let mut restore =
        ApplicationRestore::named(names::only(&new.object.named.names, "applicationrestore")?);
    restore.spec = spec(new)?;
    if new.cleanup_all {
        marks::set(&mut restore, CLEANUP_ALL_CONFIRMED, "true");
    }
    let (cluster, namespace, location) = (
        place.open().await?,
        &place.namespace,
        &restore.spec.backup_location,
    );
    // A user may be allowed to use a location, but not to read it.
    if let Ok(None) = found(
        cluster
            .within::<BackupLocation>(namespace)
            .get(location)
            .await,
    ) {
        return Err(refused(format!(
            "backuplocation {location} does not exist in namespace {namespace}"
        )));
    }
    if new.dry_run {
        // An interrupted dry run must not take the real restore's name.
        restore.metadata.name = None;
        restore.metadata.generate_name = Some("dry-run-".to_owned());
    }
    let (api, timeout) = (cluster.within(namespace), new.object.timeout);
    let created = api.create(&PostParams::default(), &restore).await?;
    if !new.dry_run {
        return match new.object.wait {
            true => waiting::follow(&cluster, &created, timeout, progress).await,
            false => waiting::created(&created, "started"),
        };
    }
    let ended = changes::wait(&cluster, &created, timeout, |it| {
        it.status.stage == MigrationStage::Final
    })
    .await;
    let deleted = api
        .delete(&created.name_any(), &DeleteParams::default())
        .await;
    let status = ended?.status;
    output::print(&status, plan)?;
    deleted?;
    match status.status {
        Outcome::Successful => Ok(()),
        _ => Err(refused(visible(&status.reason))),
    }
}

/// `activate applicationrestore NAME`.
pub async fn activate(place: &Place, wanted: &Awaited) -> Result<(), Failure> {
    let name = names::only(&wanted.named.names, "applicationrestore")?;
    let cluster = place.open().await?;
    let api = cluster.within::<ApplicationRestore>(&place.namespace);
    let restore = edit(&api, name, |it| {
        it.spec.activate |=
            it.spec.sync_restore_with_new_backups && it.status.stage != MigrationStage::Final;
    })
    .await?;
    if !restore.spec.activate {
        return Err(refused(format!(
            "ApplicationRestore {name} is not a running standby; create a restore with --activate instead"
        )));
    }
    match wanted.wait || restore.status.stage == MigrationStage::Final {
        true => waiting::follow(&cluster, &restore, wanted.timeout, progress).await,
        false => output::print(&restore, |_| {
            format!("ApplicationRestore {name} is being activated\n")
        }),
    }
}

fn spec(new: &NewRestore) -> Result<RestoreSpec, Failure> {
    let location = new.location.clone();
    let location =
        location.ok_or_else(|| usage("need to provide BackupLocation to use for restore"))?;
    names::check(&location)?;
    let latest = (new.standby || new.schedule.is_some()).then(|| LATEST.to_owned());
    let mut namespaces = new
        .namespace_mapping
        .iter()
        .flat_map(|(old, new)| [old, new]);
    namespaces.try_for_each(|it| names::check_namespace(it))?;
    Ok(RestoreSpec {
        backup_location: location,
        backup_name: (new.backup.clone().or(latest))
            .ok_or_else(|| usage("need to provide BackupName to restore"))?,
        backup_schedule: new.schedule.clone().unwrap_or_default(),
        namespace_mapping: new.namespace_mapping.iter().cloned().collect(),
        storage_class_mapping: new.storage_class_mapping.iter().cloned().collect(),
        replace_policy: match new.replace_policy.as_deref() {
            Some("Delete") => Disposal::Delete,
            Some(_) => Disposal::Retain,
            None => Disposal::Unset,
        },
        include_resources: new.resources.clone(),
        dry_run: new.dry_run,
        sync_restore_with_new_backups: new.standby,
        activate: new.activate,
        cleanup_before_restore: match new.cleanup {
            Some(true) => Some(Cleanup::CleanupRestored),
            Some(false) => Some(Cleanup::None),
            None => new.cleanup_all.then_some(Cleanup::CleanupAll),
        },
        ..RestoreSpec::default()
    })
}

fn progress(restore: &ApplicationRestore) -> Progress<'_> {
    Progress {
        stage: restore.status.stage,
        status: restore.status.status,
        reason: &restore.status.reason,
        is_passive: restore.spec.sync_restore_with_new_backups && !restore.spec.activate,
    }
}

fn plan(status: &RestoreStatus) -> String {
    let row = |cells: [&str; 5]| cells.map(visible).to_vec();
    let volumes = (status.volumes.iter()).map(|it| {
        row([
            "(volume)",
            &it.source_namespace,
            &it.persistent_volume_claim,
            &word(it.status),
            &it.reason,
        ])
    });
    let objects = (status.resources.iter()).map(|it| {
        row([
            &it.object.kind,
            &it.object.namespace,
            &it.object.name,
            &word(it.status),
            &it.reason,
        ])
    });
    let (rows, mut text) = (Vec::from_iter(volumes.chain(objects)), String::new());
    if !rows.is_empty() {
        text += &table::render(&["KIND", "NAMESPACE", "NAME", "STATUS", "REASON"], &rows);
    }
    if status.large_resource_enabled {
        text += &format!(
            "Only {} of {} objects are listed.\n",
            status.resources.len(),
            status.resource_count
        );
    }
    if status.status == Outcome::Successful {
        text += &format!("{}\n", visible(&status.reason));
    }
    text
}
