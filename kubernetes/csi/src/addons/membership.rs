//! A group is the volumes that have its ID in the label [`labels::GROUP`]; its protection selects them by that.
//!
//! Other labels record the changes that can't be made yet, so that they survive a failover and a restart of the driver.

use crate::cluster::{Cluster, Trouble, optional};
use crate::identity::Driver;
use crate::labels;
use crate::refusals::no_such_volume;
use isthmus_api::ProtectionRole::Receiver;
use isthmus_api::{
    ChangeProtection, Protection, ProtectionPlan, ProtectionRequest, Volume, endpoints,
};
use std::collections::BTreeSet;
use tonic::Status;

/// The selector of a group's protection.
pub fn selector(id: &str) -> String {
    format!("{}={id}", labels::GROUP)
}

/// Gives the group these volumes, or records why one of them must wait.
pub fn change(driver: &Driver, id: &str, wanted: BTreeSet<&String>) -> Result<(), Status> {
    let all = volumes(driver)?;
    let protection = optional(driver.cluster.call(&endpoints::get_protection(id)))?;
    let mut change = Change {
        cluster: &driver.cluster,
        id,
        all: &all,
        wanted,
        missing: BTreeSet::new(),
        joining: BTreeSet::new(),
    };
    if let Some(protection) = &protection {
        change.postpone_absent(protection);
    }
    match &protection {
        Some(it) if !it.serves => change.record_at_secondary(it),
        protection => change.make_at_primary(protection.as_ref()),
    }
}

/// A caller's list of a group's volumes.
struct Change<'a> {
    cluster: &'a Cluster,
    id: &'a str,
    /// The cluster's volumes.
    all: &'a [Volume],
    /// The listed volumes that are in neither of the next two sets.
    wanted: BTreeSet<&'a String>,
    /// Those without a current copy here.
    missing: BTreeSet<&'a String>,
    /// Those whose copy is still in another group.
    joining: BTreeSet<&'a String>,
}

impl Change<'_> {
    fn named(&self, name: &str) -> Option<&Volume> {
        self.all.iter().find(|it| it.name == name)
    }

    fn is_foreign(&self, volume: &Volume) -> bool {
        ![volume.protection.as_deref(), group_of(volume)].contains(&Some(self.id))
    }

    /// Ramen also restores a claim that had no point yet, or had just changed groups. It must hold up neither the failover nor the claims
    /// that are added later.
    fn postpone_absent(&mut self, protection: &Protection) {
        let is_receiver = protection.role == Receiver;
        for name in std::mem::take(&mut self.wanted) {
            let is_former = protection.former_volumes.contains(name);
            match self.named(name).filter(|_| !is_former) {
                None => self.missing.insert(name),
                Some(it) if self.is_foreign(it) && (is_receiver || it.standby.is_some()) => {
                    self.joining.insert(name)
                }
                Some(_) => self.wanted.insert(name),
            };
        }
    }

    /// The source decides on the members, so this only leaves labels for [`settle`].
    fn record_at_secondary(&self, protection: &Protection) -> Result<(), Status> {
        let (cluster, id, all, wanted) = (self.cluster, self.id, self.all, &self.wanted);
        let mut present = wanted.iter().filter_map(|it| self.named(it));
        if let Some(volume) = present.find(|it| self.is_foreign(it)) {
            return Err(Status::failed_precondition(format!(
                "volume {} is not replicated, and can join the group only at its primary",
                volume.name
            )));
        }
        // Ramen empties the group at the old primary while it cleans up there.
        if wanted.is_empty() {
            return Ok(());
        }
        // A failover erases a copy whose first transfer has not finished.
        let (arrived, arriving): (BTreeSet<_>, BTreeSet<_>) = wanted.iter().partition(|name| {
            protection.role != Receiver || self.named(name).is_some_and(|it| it.far_point.is_some())
        });
        let missing = self.missing.first().or(arriving.first()).copied();
        note_missing(cluster, all, (id, &arrived), missing)?;
        self.note_joining()?;
        note(cluster, all, (labels::LEAVING, id), |it| {
            group_of(it) == Some(id) && !wanted.contains(&it.name)
        })?;
        Ok(())
    }

    fn make_at_primary(&self, protection: Option<&Protection>) -> Result<(), Status> {
        let (cluster, id, all, wanted) = (self.cluster, self.id, self.all, &self.wanted);
        let leaving = members(all, id).filter(|it| !wanted.contains(&it.name));
        let mut changes = Vec::from_iter(leaving.map(|it| (&it.name, None)));
        for &name in wanted {
            let volume = self.named(name).ok_or_else(|| no_such_volume(name))?;
            let groups = [group_of(volume), volume.protection.as_deref()];
            if let Some(other) = groups.into_iter().flatten().find(|it| *it != id) {
                // The caller goes on asking for the group's health, which must not be good without this volume.
                let present = members(all, id).map(|it| &it.name).collect();
                note_missing(cluster, all, (id, &present), Some(name))?;
                return Err(Status::failed_precondition(volume.standby.clone().unwrap_or_else(|| {
                    format!("volume {name} belongs to {other}, and can be in only one group or protection")
                })));
            }
            if group_of(volume).is_none() {
                changes.push((name, Some(id)));
            }
        }
        note_missing(cluster, all, (id, wanted), self.missing.first().copied())?;
        note(cluster, all, (labels::LEAVING, id), |_| false)?;
        for (volume, group) in &changes {
            cluster.label(volume, [(labels::GROUP, *group)])?;
        }
        self.note_joining()?;
        if protection.is_some_and(|it| BTreeSet::from_iter(&it.volumes) != *wanted) {
            select_again(cluster, id)?;
        }
        Ok(())
    }

    fn note_joining(&self) -> Result<(), Trouble> {
        note(self.cluster, self.all, (labels::JOINING, self.id), |it| {
            self.joining.contains(&it.name)
        })
    }
}

fn select_again(cluster: &Cluster, id: &str) -> Result<(), Trouble> {
    // A selector that came from the peer admits older volumes only once this end has chosen it, too.
    let plan = ProtectionPlan {
        selector: Some(selector(id)),
        ..ProtectionPlan::default()
    };
    cluster.call(&endpoints::change_protection(
        id,
        &ChangeProtection {
            plan,
            reason: String::new(),
        },
    ))?;
    // The next point takes up the new volumes.
    cluster.call(&endpoints::sync_protection(
        id,
        &ProtectionRequest::default(),
    ))?;
    Ok(())
}

/// Gives the chosen volumes this label with the group's ID, and takes it from the others.
fn note(
    cluster: &Cluster,
    all: &[Volume],
    (key, id): (&str, &str),
    is_chosen: impl Fn(&Volume) -> bool,
) -> Result<(), Trouble> {
    for volume in all
        .iter()
        .filter(|it| is_chosen(it) != has_label(it, key, id))
    {
        cluster.label(&volume.name, [(key, is_chosen(volume).then_some(id))])?;
    }
    Ok(())
}

/// After a promotion: makes the changes that the group had at the old primary after its last point.
///
/// A volume that has left would be overwritten there as a member. One that has joined waits until its old group has let it go.
pub fn settle(driver: &Driver, id: &str) -> Result<(), Status> {
    let (cluster, all) = (&driver.cluster, volumes(driver)?);
    let is_free = |it: &Volume| it.protection.is_none() && group_of(it).is_none();
    for volume in &all {
        let (key, group) = if has_label(volume, labels::LEAVING, id) {
            (labels::LEAVING, None)
        } else if has_label(volume, labels::JOINING, id)
            && (is_free(volume) || group_of(volume) == Some(id))
        {
            (labels::JOINING, Some(id))
        } else {
            continue;
        };
        cluster.label(&volume.name, [(labels::GROUP, group)])?;
        select_again(cluster, id)?;
        cluster.label(&volume.name, [(key, None)])?;
    }
    Ok(())
}

/// Records on the first wanted volume that this one is missing, and removes older records.
fn note_missing(
    cluster: &Cluster,
    all: &[Volume],
    (id, wanted): (&str, &BTreeSet<&String>),
    missing: Option<&String>,
) -> Result<(), Trouble> {
    for volume in (all.iter()).filter(|it| wanted.contains(&it.name) || group_of(it) == Some(id)) {
        let value = missing.filter(|_| wanted.first() == Some(&&volume.name));
        if volume.labels.get(labels::MISSING) != value {
            cluster.label(&volume.name, [(labels::MISSING, value.map(String::as_str))])?;
        }
    }
    Ok(())
}

/// At the primary: why the peer's newest point lacks a volume that the group is to have.
pub fn unreplicated(driver: &Driver, id: &str) -> Result<Option<String>, Status> {
    let all = volumes(driver)?;
    let served = || members(&all, id).filter(|it| it.standby.is_none());
    let mut missing = served().filter_map(|it| it.labels.get(labels::MISSING));
    if let Some(name) = missing.find(|name| served().all(|it| it.name != **name)) {
        let other = all.iter().find(|it| it.name == *name);
        let other = other.and_then(|it| group_of(it).or(it.protection.as_deref()));
        if let Some(other) = other.filter(|it| *it != id) {
            return Ok(Some(format!(
                "volume {name} belongs to {other}, so the group's last change was refused; take its claim out of one of them"
            )));
        }
        return Ok(Some(format!(
            "volume {name} is not replicated: it had no point before a failover, so only the cluster that created it has its data. Clone it there if you need it, and delete its claim"
        )));
    }
    if let Some(volume) = all.iter().find(|it| has_label(it, labels::JOINING, id)) {
        return Ok(Some(format!(
            "volume {} is not replicated: it changed groups too late before a failover, and its copy is still in {}. Promote that group. If the copy is a former one, only the old primary has the newest data: clone it there if you need it, and delete its claim",
            volume.name,
            volume.protection.as_deref().unwrap_or("its old group")
        )));
    }
    let waiting =
        served().find(|it| it.far_point.is_none() || it.protection.as_deref() != Some(id));
    Ok(waiting.map(|it| format!("volume {} has not reached the peer yet", it.name)))
}

pub fn volumes(driver: &Driver) -> Result<Vec<Volume>, Status> {
    Ok(driver.cluster.confirmed(&endpoints::list_volumes())?.items)
}

pub fn group_of(volume: &Volume) -> Option<&str> {
    volume.labels.get(labels::GROUP).map(String::as_str)
}

pub fn has_label(volume: &Volume, key: &str, value: &str) -> bool {
    volume.labels.get(key).is_some_and(|it| it == value)
}

pub fn members<'a>(volumes: &'a [Volume], id: &'a str) -> impl Iterator<Item = &'a Volume> {
    volumes.iter().filter(move |it| group_of(it) == Some(id))
}
