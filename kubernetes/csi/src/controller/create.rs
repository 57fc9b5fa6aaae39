//! Makes and deletes volumes.

use super::describe;
use super::handles::{self, Handle};
use super::needs::Needs;
use super::sources::{self, Source};
use crate::capabilities;
use crate::cluster::{Trouble, optional};
use crate::identity::Driver;
use crate::parameters::{ENCRYPTED, FS_TYPE, Parameters};
use crate::refusals::{needed, status};
use crate::sizes::{self, Range};
use crate::source_content::Content;
use crate::{labels, names};
use isthmus_api::{CreateVolume, IoLimits, Volume, endpoints};
use isthmus_csi_interface::v1::{
    CreateVolumeRequest, CreateVolumeResponse, DeleteVolumeRequest, DeleteVolumeResponse,
    TopologyRequirement,
};
use tonic::Status;

/// CreateVolume: the volume of that name, if it is as asked for; made, if there is none.
pub fn create(
    driver: &Driver,
    request: &CreateVolumeRequest,
) -> Result<CreateVolumeResponse, Status> {
    let wanted = names::volume_name(&request.name).map_err(Status::invalid_argument)?;
    let accesses = capabilities::read_all(&request.volume_capabilities)?;
    let mut parameters = Parameters::read(&request.parameters, &request.mutable_parameters)
        .map_err(Status::invalid_argument)?;
    let needs = Needs::new(&accesses, &parameters);
    let capacity = Range::read(request.capacity_range.as_ref())?;
    let range = needs.sizes(capacity)?;
    let source = request
        .volume_content_source
        .as_ref()
        .map(Source::read)
        .transpose()?;
    if let Some(wanted) = &request.accessibility_requirements {
        check_topology(driver, wanted)?;
    }
    if source.is_none() {
        needs.check(Content::Blank, "a volume without a source")?;
    }
    let Handle {
        name,
        successor,
        existing,
    } = handles::choose(&driver.cluster, wanted)?;
    // Version 0.3 has left no room for the header, or for XFS.
    let lacks_room = |it: &Volume| {
        capacity.holds(it.bytes)
            && !range.is_reached_by(it.bytes)
            && sizes::header_bytes(&it.labels) == 0
    };
    let mut volume = match (&source, existing) {
        (Some(source), _) => sources::ensure(driver, &name, source, (&parameters, &needs), range)?,
        (None, Some(volume)) if sources::has_source(&volume) => {
            return Err(sources::other_source(&name));
        }
        (None, Some(volume)) => volume,
        (None, None) => make(driver, &name, &parameters, range)?,
    };
    if lacks_room(&volume) {
        volume = driver.cluster.expand(&name, range.choose()?)?;
    }
    // A volume with a source has its block size, unless the class names one.
    let usual_block_bytes = source.map_or(4096, |_| volume.block_bytes);
    parameters.block_bytes.get_or_insert(usual_block_bytes);
    check_same(&volume, &parameters, range)?;
    let encrypted = parameters.is_encrypted.then_some("true");
    for (key, value) in [
        (labels::SUCCESSOR, successor.as_deref()),
        (labels::ENCRYPTED, encrypted),
    ] {
        if let Some(value) = value.filter(|_| !volume.labels.contains_key(key)) {
            driver.cluster.label(&name, [(key, Some(value))])?;
            volume.labels.insert(key.to_owned(), value.to_owned());
        }
    }
    if parameters.limits.applied_to(IoLimits::default()) != IoLimits::default()
        && volume.limits.is_none()
    {
        driver
            .cluster
            .call(&endpoints::limit_volume(&name, &parameters.limits))?;
    }
    let mut described = describe::volume(driver, &volume);
    described.content_source = request.volume_content_source.clone();
    if parameters.is_encrypted {
        described
            .volume_context
            .insert(ENCRYPTED.to_owned(), true.to_string());
    }
    if let Some(fs_type) = parameters.fs_type {
        described.volume_context.insert(FS_TYPE.to_owned(), fs_type);
    }
    Ok(CreateVolumeResponse {
        volume: Some(described),
    })
}

fn make(
    driver: &Driver,
    name: &str,
    parameters: &Parameters,
    range: Range,
) -> Result<Volume, Status> {
    let wanted = CreateVolume {
        name: name.to_owned(),
        bytes: range.choose()?,
        block_bytes: parameters.block_bytes.unwrap_or(4096),
        on_peer_loss: parameters.on_peer_loss.unwrap_or_default(),
        durability: parameters.durability.unwrap_or_default(),
        preferred_domain: parameters.preferred_domain.clone().flatten(),
        replicas_per_domain: parameters.replicas_per_domain.unwrap_or(1),
        disk_selector: parameters.disk_selector.clone().map(|(text, _)| text),
        reason: String::new(),
    };
    let refused = match driver.cluster.create(&wanted) {
        Ok(()) => None,
        // Another call may have made it meanwhile: then it is compared like one that was there. If not, the refusal says why it can't be made.
        Err(trouble @ Trouble::Conflict { .. }) => Some(trouble),
        Err(trouble) => return Err(status(trouble)),
    };
    match (driver.cluster.volume(name), refused) {
        (Err(Trouble::Unknown(_)), Some(refused)) => Err(status(refused)),
        (Err(Trouble::Unknown(_)), None) => Err(Status::unavailable(format!(
            "volume {name} was created, but no reachable node knows about it yet; try again"
        ))),
        (result, _) => result.map_err(status),
    }
}

/// ALREADY_EXISTS unless the volume is as asked for.
fn check_same(volume: &Volume, parameters: &Parameters, range: Range) -> Result<(), Status> {
    let other = |what: &str| {
        Err(Status::already_exists(format!(
            "volume {} already exists with a different {what}",
            volume.name
        )))
    };
    if !parameters.is_encrypted && volume.labels.contains_key(labels::ENCRYPTED) {
        return other("encryption");
    }
    if !range.holds(volume.bytes) {
        return other("size");
    }
    if parameters
        .block_bytes
        .is_some_and(|it| it != volume.block_bytes)
    {
        return other("blockSize");
    }
    if volume
        .limits
        .is_some_and(|it| parameters.limits.applied_to(it) != it)
    {
        return other("I/O limit");
    }
    if volume.on_peer_loss != parameters.on_peer_loss.unwrap_or_default() {
        return other("onPeerLoss");
    }
    if volume.durability != parameters.durability.unwrap_or_default() {
        return other("durability");
    }
    if replicas_per_domain(volume) < usize::from(parameters.replicas_per_domain.unwrap_or(1)) {
        return other("replicasPerDomain");
    }
    if !parameters.accepts_disks(volume.disk_selector.as_deref()) {
        return other("diskSelector");
    }
    if volume.preferred_domain != parameters.preferred_domain.clone().flatten() {
        return other("preferredDomain");
    }
    Ok(())
}

/// Replicas in the domain that has the fewest of those that have some: an operator may have added others.
pub fn replicas_per_domain(volume: &Volume) -> usize {
    let domains = volume.replicas.iter().map(|replica| &replica.domain);
    let counts = domains.map(|domain| {
        let there = volume.replicas.iter();
        there.filter(|replica| replica.domain == *domain).count()
    });
    counts.min().unwrap_or_default()
}

/// A replica is made in every data domain, whichever the orchestrator prefers: so one of those that it requires must be one of them.
fn check_topology(driver: &Driver, wanted: &TopologyRequirement) -> Result<(), Status> {
    if wanted.requisite.is_empty() {
        return Ok(());
    }
    let domains = driver.cluster.data_domains().map_err(status)?;
    let (key, (any_key, any_value)) = (driver.topology_key(), driver.any_node_segment());
    let reachable = wanted
        .requisite
        .iter()
        .any(|it| match it.segments.get(&key) {
            Some(domain) => domains.contains(domain),
            None => it.segments.get(&any_key) == Some(&any_value),
        });
    if reachable {
        return Ok(());
    }
    Err(Status::resource_exhausted(format!(
        "none of the required topologies is a data domain of the cluster: {key} is one of {}",
        domains.join(", ")
    )))
}

/// DeleteVolume: gone, or never there.
pub fn delete(
    driver: &Driver,
    request: &DeleteVolumeRequest,
) -> Result<DeleteVolumeResponse, Status> {
    let id = needed("volume_id", &request.volume_id)?;
    if !names::is_volume_name(id) {
        return Ok(DeleteVolumeResponse {});
    }
    match driver.cluster.volume(id) {
        // Ramen deletes the PersistentVolume at the old primary. Its data must stay.
        Ok(volume) if is_at_secondary(driver, &volume)? => return Ok(DeleteVolumeResponse {}),
        Ok(volume) => {
            let nodes = describe::published_nodes(&volume);
            if !nodes.is_empty() {
                return Err(Status::failed_precondition(format!(
                    "volume {id} is published to {}; unpublish it first",
                    nodes.join(", ")
                )));
            }
        }
        // The cluster's own answer to the deletion is the one that counts.
        Err(Trouble::Unknown(_)) => {}
        Err(trouble) => return Err(status(trouble)),
    }
    match driver.cluster.delete(id) {
        Ok(()) | Err(Trouble::Unknown(_)) => Ok(DeleteVolumeResponse {}),
        Err(trouble) => Err(status(trouble)),
    }
}

/// Whether the volume is the peer's far copy now, or joined its group too late to reach the peer, and has no other copy (I22).
fn is_at_secondary(driver: &Driver, volume: &Volume) -> Result<bool, Trouble> {
    let group = volume.labels.get(labels::GROUP);
    let Some(name) = volume.protection.as_ref().or(group) else {
        return Ok(false);
    };
    let protection = optional(driver.cluster.call(&endpoints::get_protection(name)))?;
    Ok(protection.is_some_and(|it| !it.serves))
}
