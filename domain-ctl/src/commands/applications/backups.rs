//! Application backups: [`locations`], [`taking`] (backups and schedules) and [`restores`]. They share [`waiting`] and [`tables`].

mod locations;
pub mod restores;
mod tables;
pub mod taking;
mod waiting;

use super::migrations::delete_all;
use super::place::{Place, usage};
use super::{listing, names};
use crate::arguments::applications::backups::{Create, Delete, Get, Named};
use crate::failure::Failure;
use isthmus_resources::kind::Kind;
use isthmus_resources::{
    ApplicationBackup, ApplicationBackupSchedule, ApplicationRestore, BackupLocation,
};
use kube::core::NamespaceResourceScope;

/// `create …`.
pub async fn create(place: &Place, what: &Create) -> Result<(), Failure> {
    match what {
        Create::Location(new) => locations::create(place, new).await,
        Create::Backup(new) => taking::create_backup(place, new).await,
        Create::Schedule(new) => taking::create_schedule(place, new).await,
        Create::Restore(new) => restores::create(place, new).await,
    }
}

/// `get …`.
pub async fn get(place: &Place, what: &Get) -> Result<(), Failure> {
    match what {
        Get::Locations(it) => listing::show(place, it.into(), |_: &BackupLocation| true).await,
        Get::Backups(it) => listing::show(place, it.into(), |_: &ApplicationBackup| true).await,
        Get::Restores(it) => listing::show(place, it.into(), |_: &ApplicationRestore| true).await,
        Get::Schedules { location, objects } => {
            let keep = |it: &ApplicationBackupSchedule| taking::uses(it, location.as_deref());
            listing::show(place, objects.into(), keep).await
        }
    }
}

/// `delete …`.
pub async fn delete(place: &Place, what: &Delete) -> Result<(), Failure> {
    match what {
        Delete::Locations(named) => delete_named::<BackupLocation>(place, named).await,
        Delete::Backups(named) => delete_named::<ApplicationBackup>(place, named).await,
        Delete::Restores(named) => delete_named::<ApplicationRestore>(place, named).await,
        Delete::Schedules(chosen) => {
            let (api, schedules) = taking::choose(place, chosen).await?;
            delete_all(&api, schedules).await
        }
    }
}

async fn delete_named<K: Kind<Scope = NamespaceResourceScope>>(
    place: &Place,
    named: &Named,
) -> Result<(), Failure> {
    if named.names.is_empty() {
        let kind = K::kind(&()).to_lowercase();
        return Err(usage(format!(
            "at least one argument needs to be provided for {kind} name"
        )));
    }
    let (api, mut objects) = (
        place.open().await?.within::<K>(&place.namespace),
        Vec::new(),
    );
    for name in &named.names {
        names::check(name)?;
        objects.push(api.get(name).await?);
    }
    delete_all(&api, objects).await
}
