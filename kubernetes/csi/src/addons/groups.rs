//! The volume group service. Which volumes a group has is decided in [`membership`].

use super::membership::{self, group_of, has_label, members, volumes};
use crate::cluster::{Cluster, Trouble, optional};
use crate::controller::describe;
use crate::identity::Driver;
use crate::paging::Page;
use crate::refusals::{needed, no_such_volume};
use crate::service::serve;
use crate::{labels, names};
use isthmus_api::{Volume, endpoints};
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
    let wanted = BTreeSet::from_iter(wanted);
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
    membership::change(driver, id, wanted)?;
    Ok(described(driver, &volumes(driver)?, id))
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

fn described(driver: &Driver, volumes: &[Volume], id: &str) -> VolumeGroup {
    VolumeGroup {
        volume_group_id: id.to_owned(),
        volumes: members(volumes, id)
            .map(|it| describe::volume(driver, it))
            .collect(),
    }
}
