//! The application backups in a repository. Their labels describe them, and are a stored format.

use super::{names, sets};
use crate::site::{Site, namespace_of};
use crate::{jobs, repositories};
use isthmus_api::{Backup, BackupQuery, endpoints};
use isthmus_resources::backup::{Disposal, Outcome};
use isthmus_resources::cluster::edit_status;
use isthmus_resources::kind::Kind;
use isthmus_resources::{ApplicationBackup, BackupLocation, Error, times};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use std::collections::{BTreeMap, BTreeSet};

/// A backup's labels have 16 KiB.
const NAMESPACES_LISTED_MAX: usize = 100;
/// A prune reads the metadata of all backups, so it frees a day's deletions at once.
const PRUNE_AFTER: SignedDuration = SignedDuration::from_hours(24);

/// The label of a [marker](super::retained): the ID of the backup that it retains.
pub(super) const RETAINS: &str = "retains";

/// An application backup in a repository.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The storage's description of it.
    pub backup: Backup,
    /// The name of the ApplicationBackup that wrote it.
    pub name: String,
    /// That object's namespace.
    pub namespace: String,
    /// That object's UID.
    pub uid: String,
    /// Its schedule's name; empty if it was taken by hand.
    pub schedule: String,
    /// Interval, Daily, Weekly or Monthly; empty if it was taken by hand.
    pub policy_type: String,
    /// Whether it lacks objects or volumes.
    pub is_partial: bool,
    /// The namespaces in it, or the first 100.
    pub namespaces: Vec<String>,
    /// The number of objects in it.
    pub objects: i64,
    /// When its ApplicationBackup began.
    pub triggered: Timestamp,
    /// Whether the repository records the reclaim policy Retain for it.
    pub is_retained: bool,
    /// The IDs of the markers that do so.
    markers: Vec<String>,
}

impl Stored {
    fn read(backup: Backup, markers: &mut BTreeMap<String, Vec<String>>) -> Option<Stored> {
        let markers = markers.remove(&backup.id).unwrap_or_default();
        let label = |key: &str| backup.labels.get(key).cloned();
        let set = backup.set.as_deref().and_then(|it| it.split_once('/'));
        Some(Stored {
            name: label("application-backup")?,
            namespace: label("namespace")?,
            uid: label("uid")?,
            schedule: set.unwrap_or_default().1.to_owned(),
            policy_type: label("policy-type")?,
            is_partial: label("partial")? != "false",
            namespaces: label("namespaces")?
                .split_terminator(',')
                .map(str::to_owned)
                .collect(),
            objects: label("objects")?.parse().ok()?,
            triggered: label("triggered")?.parse().ok()?,
            is_retained: !markers.is_empty() || label("retained").is_some_and(|it| it == "true"),
            markers,
            backup,
        })
    }

    /// The names of its volumes.
    pub fn volumes(&self) -> BTreeSet<&str> {
        self.backup
            .volumes
            .iter()
            .map(|it| it.name.as_str())
            .collect()
    }

    /// The time whose state it holds.
    pub fn time(&self) -> Timestamp {
        Timestamp::from_second((self.backup.time_ms / 1000).cast_signed()).unwrap_or_default()
    }

    /// Whether this object wrote it.
    pub fn is_from(&self, backup: &ApplicationBackup) -> bool {
        backup.metadata.uid.as_ref() == Some(&self.uid)
    }

    /// The status of its ApplicationBackup.
    pub const fn outcome(&self) -> Outcome {
        match self.is_partial {
            true => Outcome::PartialSuccess,
            false => Outcome::Successful,
        }
    }
}

/// The labels of a new backup.
pub(super) fn labels(
    backup: &ApplicationBackup,
    policy_type: &str,
    namespaces: &[String],
    is_partial: bool,
) -> BTreeMap<String, String> {
    let listed = &namespaces[..namespaces.len().min(NAMESPACES_LISTED_MAX)];
    let triggered = backup.status.trigger_timestamp.unwrap_or_default();
    let labels = [
        ("application-backup", backup.name_any()),
        ("namespace", namespace_of(backup)),
        ("uid", backup.uid().unwrap_or_default()),
        ("policy-type", policy_type.to_owned()),
        ("partial", is_partial.to_string()),
        ("namespaces", listed.join(",")),
        ("objects", backup.status.resource_count.to_string()),
        ("triggered", triggered.to_string()),
        (
            "retained",
            (backup.spec.reclaim_policy == Disposal::Retain).to_string(),
        ),
    ];
    labels.map(|(key, value)| (key.to_owned(), value)).into()
}

/// A repository's application backups, oldest first. Those of one set are in the order of their writing, whatever the clocks said.
pub async fn list(site: &Site, repository: &str) -> Result<Vec<Stored>, Error> {
    let all = repositories::backups(&site.storage, repository).await?;
    let mut markers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, marker) in all
        .iter()
        .filter_map(|it| Some((it.labels.get(RETAINS)?, it)))
    {
        markers
            .entry(id.clone())
            .or_default()
            .push(marker.id.clone());
    }
    let all = in_order(all).into_iter();
    Ok(all
        .filter_map(|it| Stored::read(it, &mut markers))
        .collect())
}

/// The same for one set.
pub async fn of_set(site: &Site, repository: &str, set: &str) -> Result<Vec<Stored>, Error> {
    let mut all = list(site, repository).await?;
    all.retain(|it| it.backup.set.as_deref() == Some(set));
    Ok(all)
}

fn in_order(mut by_time: Vec<Backup>) -> Vec<Backup> {
    let places = Vec::from_iter(by_time.iter().map(|it| it.set.clone()));
    by_time.sort_by_key(|it| it.sequence);
    let mut sets: BTreeMap<_, Vec<Backup>> = BTreeMap::new();
    for backup in by_time.into_iter().rev() {
        sets.entry(backup.set.clone()).or_default().push(backup);
    }
    places
        .iter()
        .filter_map(|set| sets.get_mut(set)?.pop())
        .collect()
}

/// Deletes a backup for an object, and plans a prune of that object's location. The storage refuses if its set has another writer.
pub(super) async fn delete(
    site: &Site,
    object: &impl Kind,
    location: &str,
    stored: &Stored,
) -> Result<(), Error> {
    let locations = site.cluster.within::<BackupLocation>(&namespace_of(object));
    edit_status(&locations, location, |it| {
        it.status
            .prune_timestamp
            .get_or_insert(times::now() + PRUNE_AFTER);
    })
    .await?;
    let owner = names::owner(object).with_task("deletion");
    let query = BackupQuery {
        repository: Some(stored.backup.repository.clone()),
        writer: Some(sets::writer(site).await?),
        reason: owner.reason(),
    };
    for id in stored.markers.iter().chain([&stored.backup.id]) {
        let begun = site
            .storage
            .call(endpoints::delete_backup(id, &query).owned_by(&owner));
        jobs::finish(&site.storage, begun.await?.job).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_does_not_reorder_a_set() {
        let by_time = [
            ("a", Some("s"), 7),
            ("b", None, 0),
            ("c", Some("s"), 3),
            ("d", None, 0),
        ];
        let by_time = by_time.map(|(id, set, sequence)| Backup {
            id: id.to_owned(),
            set: set.map(str::to_owned),
            sequence,
            ..Backup::default()
        });
        let ids = String::from_iter(in_order(by_time.into()).into_iter().map(|it| it.id));
        assert_eq!(ids, "cbad");
    }
}
