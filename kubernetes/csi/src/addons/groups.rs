//! The volume group service. A group is the volumes that have its ID in the label [`labels::GROUP`]; its protection selects them by that.

use crate::cluster::{Cluster, Trouble, optional};
use crate::controller::describe;
use crate::identity::Driver;
use crate::paging::Page;
use crate::refusals::{needed, no_such_volume};
use crate::service::serve;
use crate::{labels, names};
use isthmus_api::ProtectionRole::Receiver;
use isthmus_api::{ChangeProtection, ProtectionPlan, ProtectionRequest, Volume, endpoints};
use isthmus_csi_interface::addons::volumegroup::controller_server::Controller;
use isthmus_csi_interface::addons::volumegroup::list_volume_groups_response::Entry;
use isthmus_csi_interface::addons::volumegroup::*;
use std::collections::BTreeSet;
use tonic::Status;

/// The cluster's limit for one snapshot.
const VOLUMES_MAX: usize = 256;

serve! {
    Controller, Driver;
    create_volume_group: "CreateVolumeGroup" CreateVolumeGroupRequest(name) => CreateVolumeGroupResponse = create;
    modify_volume_group_membership: "ModifyVolumeGroupMembership" ModifyVolumeGroupMembershipRequest(volume_group_id) => ModifyVolumeGroupMembershipResponse = modify;
    delete_volume_group: "DeleteVolumeGroup" DeleteVolumeGroupRequest(volume_group_id) => DeleteVolumeGroupResponse = delete;
    list_volume_groups: "ListVolumeGroups" ListVolumeGroupsRequest => ListVolumeGroupsResponse = list;
    controller_get_volume_group: "ControllerGetVolumeGroup" ControllerGetVolumeGroupRequest(volume_group_id) => ControllerGetVolumeGroupResponse = get;
}

/// The selector of a group's protection.
pub fn selector(id: &str) -> String {
    format!("{}={id}", labels::GROUP)
}

fn create(
    driver: &Driver,
    request: &CreateVolumeGroupRequest,
) -> Result<CreateVolumeGroupResponse, Status> {
    let id = names::group_id(&request.name).map_err(Status::invalid_argument)?;
    let volumes = volumes(driver)?;
    let wanted = BTreeSet::from_iter(request.volume_ids.iter().map(String::as_str));
    let inherited = inherited_id(&driver.cluster, &volumes, &wanted)?;
    let id = inherited.unwrap_or(&id);
    if inherited.is_none()
        && !wanted.is_empty()
        && members(&volumes, id).any(|it| !wanted.contains(&*it.name))
    {
        return Err(Status::already_exists(format!(
            "volume group {id} already exists with other volumes"
        )));
    }
    let group = match wanted.is_empty() {
        true => described(driver, &volumes, id),
        false => set_members(driver, id, &request.volume_ids)?,
    };
    Ok(CreateVolumeGroupResponse {
        volume_group: Some(group),
    })
}

/// The group's objects get new names in the other Kubernetes cluster, but its far copies stay in the protection that they came with.
///
/// A claim may have changed groups since the last point, so its copy alone proves little: the protection with most of the copies counts,
/// unless another group has asked for its other copies.
fn inherited_id<'a>(
    cluster: &Cluster,
    all: &'a [Volume],
    wanted: &BTreeSet<&str>,
) -> Result<Option<&'a str>, Trouble> {
    let is_wanted = |it: &&Volume| wanted.contains(&*it.name);
    let copies = all
        .iter()
        .filter(|it| is_wanted(it) && it.standby.is_some());
    let ids = BTreeSet::from_iter(copies.filter_map(|it| it.protection.as_deref()));
    let mut best = None;
    for id in ids.into_iter().filter(|it| names::is_group_id(it)) {
        let current = cluster.call(&endpoints::get_protection(id))?.volumes;
        let (ours, others): (Vec<_>, Vec<_>) = (all.iter())
            .filter(|it| current.contains(&it.name))
            .partition(is_wanted);
        let is_leaving = |it: &&Volume| has_label(it, labels::LEAVING, id);
        let is_taken = ours.iter().all(is_leaving) && !others.iter().all(is_leaving);
        if !ours.is_empty() && !is_taken {
            best = best.max(Some((ours.len(), others.is_empty(), id)));
        }
    }
    Ok(best.map(|it| it.2))
}

fn modify(
    driver: &Driver,
    request: &ModifyVolumeGroupMembershipRequest,
) -> Result<ModifyVolumeGroupMembershipResponse, Status> {
    let group = set_members(
        driver,
        group_id(&request.volume_group_id)?,
        &request.volume_ids,
    )?;
    Ok(ModifyVolumeGroupMembershipResponse {
        volume_group: Some(group),
    })
}

fn delete(
    driver: &Driver,
    request: &DeleteVolumeGroupRequest,
) -> Result<DeleteVolumeGroupResponse, Status> {
    let id = needed("volume_group_id", &request.volume_group_id)?;
    if names::is_group_id(id) {
        if optional(driver.cluster.call(&endpoints::get_protection(id)))?
            .is_some_and(|it| it.serves)
        {
            return Err(Status::failed_precondition(format!(
                "volume group {id} is being replicated; disable its replication first"
            )));
        }
        set_members(driver, id, &[])?;
    }
    Ok(DeleteVolumeGroupResponse {})
}

/// A group without volumes leaves no trace in the cluster, so every well-formed ID is found.
fn get(
    driver: &Driver,
    request: &ControllerGetVolumeGroupRequest,
) -> Result<ControllerGetVolumeGroupResponse, Status> {
    let id = group_id(&request.volume_group_id)?;
    Ok(ControllerGetVolumeGroupResponse {
        volume_group: Some(described(driver, &volumes(driver)?, id)),
    })
}

fn list(
    driver: &Driver,
    request: &ListVolumeGroupsRequest,
) -> Result<ListVolumeGroupsResponse, Status> {
    let page = Page::read(request.max_entries, &request.starting_token)?;
    let volumes = volumes(driver)?;
    let (ids, next_token) = page.of(volumes.iter().filter_map(group_of).collect(), |id| id);
    let entries = ids.iter().map(|id| Entry {
        volume_group: Some(described(driver, &volumes, id)),
    });
    Ok(ListVolumeGroupsResponse {
        entries: entries.collect(),
        next_token,
    })
}

fn set_members(driver: &Driver, id: &str, wanted: &[String]) -> Result<VolumeGroup, Status> {
    let (cluster, wanted) = (&driver.cluster, BTreeSet::from_iter(wanted));
    if let Some(name) = wanted.iter().find(|it| !names::is_volume_name(it)) {
        return Err(no_such_volume(name));
    }
    if wanted.len() > VOLUMES_MAX {
        return Err(Status::resource_exhausted(format!(
            "a volume group has at most {VOLUMES_MAX} volumes"
        )));
    }
    // A demotion must not cut its last point while a volume joins.
    let _claim = driver.claims.claim(super::replication::CLAIM, id)?;
    let all = volumes(driver)?;
    let protection = optional(cluster.call(&endpoints::get_protection(id)))?;
    let former = protection.as_ref().map_or(&[][..], |it| &it.former_volumes);
    // Ramen restores a claim that had no point yet, too. It must hold up neither the failover nor the claims that are added later.
    let is_missing = |name: &String| {
        protection.is_some() && (former.contains(name) || all.iter().all(|it| it.name != *name))
    };
    let (missing, wanted): (BTreeSet<_>, BTreeSet<_>) =
        wanted.into_iter().partition(|it| is_missing(it));
    let named = |name: &str| all.iter().find(|it| it.name == name);
    let is_foreign = |it: &Volume| ![it.protection.as_deref(), group_of(it)].contains(&Some(id));
    // A claim that changed groups shortly before a failover has its copy in the old group. That must not hold up this one either.
    let is_receiver = protection.as_ref().is_some_and(|it| it.role == Receiver);
    let (joining, wanted): (BTreeSet<_>, BTreeSet<_>) = wanted.into_iter().partition(|name| {
        protection.is_some()
            && named(name).is_some_and(|it| is_foreign(it) && (is_receiver || it.standby.is_some()))
    });
    let note_joining = || {
        note(cluster, &all, (labels::JOINING, id), |it| {
            joining.contains(&it.name)
        })
    };
    // The source decides on the members. Ramen empties the group at the old primary while it cleans up there.
    if protection.as_ref().is_some_and(|it| !it.serves) {
        if let Some(volume) = wanted
            .iter()
            .filter_map(|it| named(it))
            .find(|it| is_foreign(it))
        {
            return Err(Status::failed_precondition(format!(
                "volume {} is not replicated, and can join the group only at its primary",
                volume.name
            )));
        }
        if !wanted.is_empty() {
            // A failover erases a copy whose first transfer has not finished.
            let (arrived, arriving): (BTreeSet<_>, BTreeSet<_>) = wanted.iter().partition(|name| {
                !is_receiver || named(name).is_some_and(|it| it.far_point.is_some())
            });
            let missing = missing.first().or(arriving.first()).copied();
            note_missing(cluster, &all, (id, &arrived), missing)?;
            note_joining()?;
            note(cluster, &all, (labels::LEAVING, id), |it| {
                group_of(it) == Some(id) && !wanted.contains(&it.name)
            })?;
        }
        return Ok(described(driver, &all, id));
    }
    let mut changes = Vec::from_iter(
        members(&all, id)
            .filter(|it| !wanted.contains(&it.name))
            .map(|it| (&it.name, None)),
    );
    for &name in &wanted {
        let volume = named(name).ok_or_else(|| no_such_volume(name))?;
        if let Some(other) = [group_of(volume), volume.protection.as_deref()]
            .into_iter()
            .flatten()
            .find(|it| *it != id)
        {
            // The caller goes on asking for the group's health, which must not be good without this volume.
            let present = members(&all, id).map(|it| &it.name).collect();
            note_missing(cluster, &all, (id, &present), Some(name))?;
            return Err(Status::failed_precondition(volume.standby.clone().unwrap_or_else(|| {
                format!("volume {name} belongs to {other}, and can be in only one group or protection")
            })));
        }
        if group_of(volume).is_none() {
            changes.push((name, Some(id)));
        }
    }
    note_missing(cluster, &all, (id, &wanted), missing.first().copied())?;
    note(cluster, &all, (labels::LEAVING, id), |_| false)?;
    for (volume, group) in &changes {
        cluster.label(volume, [(labels::GROUP, *group)])?;
    }
    note_joining()?;
    if protection
        .as_ref()
        .is_some_and(|it| BTreeSet::from_iter(&it.volumes) != wanted)
    {
        select_again(cluster, id)?;
    }
    Ok(described(driver, &volumes(driver)?, id))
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

fn group_id(text: &str) -> Result<&str, Status> {
    match names::is_group_id(needed("volume_group_id", text)?) {
        true => Ok(text),
        false => Err(Status::not_found(format!(
            "there is no volume group {:?}",
            format!("{text:.128}")
        ))),
    }
}

fn volumes(driver: &Driver) -> Result<Vec<Volume>, Status> {
    Ok(driver.cluster.confirmed(&endpoints::list_volumes())?.items)
}

fn group_of(volume: &Volume) -> Option<&str> {
    volume.labels.get(labels::GROUP).map(String::as_str)
}

fn has_label(volume: &Volume, key: &str, value: &str) -> bool {
    volume.labels.get(key).is_some_and(|it| it == value)
}

fn members<'a>(volumes: &'a [Volume], id: &'a str) -> impl Iterator<Item = &'a Volume> {
    volumes.iter().filter(move |it| group_of(it) == Some(id))
}

fn described(driver: &Driver, volumes: &[Volume], id: &str) -> VolumeGroup {
    VolumeGroup {
        volume_group_id: id.to_owned(),
        volumes: members(volumes, id)
            .map(|it| describe::volume(driver, it))
            .collect(),
    }
}
