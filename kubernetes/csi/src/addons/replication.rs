//! The replication service: a replicated volume or volume group is a protection. [`super::roles`] promotes, demotes and resyncs it.

use super::{membership, roles};
use crate::claims::Claim;
use crate::cluster::{Cluster, Trouble, optional};
use crate::identity::Driver;
use crate::parameters::wrong;
use crate::refusals::needed;
use crate::service::{Named, serve};
use crate::snapshots::timestamp;
use crate::{names, sizes, waiting};
use isthmus_api::{
    ChangeProtection, CreateProtection, DeleteProtectionQuery, Protection, ProtectionPlan,
    endpoints,
};
use isthmus_csi_interface::addons::replication::controller_server::Controller;
use isthmus_csi_interface::addons::replication::get_volume_replication_info_response::Status as Health;
use isthmus_csi_interface::addons::replication::replication_source::Type;
use isthmus_csi_interface::addons::replication::*;
use std::collections::HashMap;
use std::time::Duration;
use tonic::Status;

/// The kind of claim that a call takes on its volume or group.
pub const CLAIM: &str = "the replication of";
const USUAL_INTERVAL_SECONDS: u64 = 300;
/// The caller asks again only after an interval, so a first point that is about to arrive is waited for.
const FIRST_POINT_WITHIN: Duration = Duration::from_secs(5);

serve! {
    Controller, Driver;
    enable_volume_replication: "EnableVolumeReplication" EnableVolumeReplicationRequest(volume_id or replication_source) => EnableVolumeReplicationResponse = enable;
    disable_volume_replication: "DisableVolumeReplication" DisableVolumeReplicationRequest(volume_id or replication_source) => DisableVolumeReplicationResponse = disable;
    promote_volume: "PromoteVolume" PromoteVolumeRequest(volume_id or replication_source) => PromoteVolumeResponse = promote;
    demote_volume: "DemoteVolume" DemoteVolumeRequest(volume_id or replication_source) => DemoteVolumeResponse = demote;
    resync_volume: "ResyncVolume" ResyncVolumeRequest(volume_id or replication_source) => ResyncVolumeResponse = resync;
    get_volume_replication_info: "GetVolumeReplicationInfo" GetVolumeReplicationInfoRequest(volume_id or replication_source) => GetVolumeReplicationInfoResponse = info;
}

/// For the log.
impl Named for ReplicationSource {
    fn name(&self) -> &str {
        Subject::read(Some(self), "").map_or("", Subject::id)
    }
}

/// The subject of a call.
#[derive(Clone, Copy)]
enum Subject<'a> {
    Volume(&'a str),
    Group(&'a str),
}

impl<'a> Subject<'a> {
    fn read(
        source: Option<&'a ReplicationSource>,
        volume_id: &'a str,
    ) -> Result<Subject<'a>, Status> {
        let subject = match source.and_then(|it| it.r#type.as_ref()) {
            Some(Type::Volume(it)) => Subject::Volume(&it.volume_id),
            Some(Type::Volumegroup(it)) => Subject::Group(&it.volume_group_id),
            None => Subject::Volume(volume_id),
        };
        match names::is_volume_name(needed("replication_source", subject.id())?) {
            true => Ok(subject),
            false => Err(subject.not_found()),
        }
    }

    fn id(self) -> &'a str {
        match self {
            Subject::Volume(id) | Subject::Group(id) => id,
        }
    }

    /// The name of the protection that the driver creates for it.
    fn protection_name(self) -> String {
        match self {
            Subject::Volume(id) => names::protection_name(id),
            Subject::Group(id) => id.to_owned(),
        }
    }

    fn not_found(self) -> Status {
        Status::not_found(format!(
            "there is no volume or volume group {:?}",
            format!("{:.128}", self.id())
        ))
    }

    fn claim(self, driver: &Driver) -> Result<Claim<'_>, Status> {
        driver.claims.claim(CLAIM, self.id())
    }

    /// The protection that it is, or is a part of.
    fn protection(self, cluster: &Cluster) -> Result<Option<Protection>, Status> {
        let get = |name: &str| optional(cluster.call(&endpoints::get_protection(name)));
        match self {
            Subject::Volume(id) => Ok(cluster
                .volume_confirmed(id)?
                .protection
                .as_deref()
                .map_or(Ok(None), get)?),
            Subject::Group(id) => match get(id)? {
                None if !names::is_group_id(id) => Err(self.not_found()),
                found => Ok(found),
            },
        }
    }

    /// A call about one volume must not change the role of others.
    fn is_all_of(self, protection: &Protection) -> bool {
        match self {
            Subject::Volume(id) => protection.plan.selector.is_none() && protection.volumes == [id],
            Subject::Group(_) => true,
        }
    }

    fn check_is_all_of(self, protection: &Protection) -> Result<(), Status> {
        match self.is_all_of(protection) {
            true => Ok(()),
            false => Err(Status::failed_precondition(format!(
                "volume {} is only a part of protection {}; use a VolumeGroupReplication, or take the volume out",
                self.id(),
                protection.name
            ))),
        }
    }

    /// Its protection; FAILED_PRECONDITION if it has none of its own.
    fn replicated(self, cluster: &Cluster) -> Result<Protection, Status> {
        let protection = self.protection(cluster)?;
        let protection = protection.ok_or_else(|| {
            Status::failed_precondition(format!(
                "{} is not replicated; enable its replication first",
                self.id()
            ))
        })?;
        self.check_is_all_of(&protection).map(|()| protection)
    }
}

/// Reads a replication class: the peer's name, and the plan without its volumes.
fn read_class(
    parameters: &HashMap<String, String>,
) -> Result<(Option<&str>, ProtectionPlan), String> {
    let (mut peer, mut plan) = (None, ProtectionPlan::default());
    for (key, value) in parameters {
        match key.as_str() {
            "peer" => peer = Some(value.as_str()),
            "schedulingInterval" => {
                let seconds = isthmus_notation::duration::seconds(value).filter(|it| *it > 0);
                plan.every_seconds = Some(
                    seconds.ok_or_else(|| wrong(key, value, "a duration such as 5m, 1h or 1d"))?,
                );
            }
            "keepRemote" => {
                plan.keep_remote = Some(value.parse().map_err(|_| wrong(key, value, "1 to 256"))?)
            }
            // The sidecars' own keys, such as those that name a Secret.
            _ if key.contains('/') => {}
            _ => {
                return Err(format!(
                    "parameter {key:?} is unknown; valid parameters are peer, schedulingInterval, keepRemote"
                ));
            }
        }
    }
    Ok((peer, plan))
}

fn enable(
    driver: &Driver,
    request: &EnableVolumeReplicationRequest,
) -> Result<EnableVolumeReplicationResponse, Status> {
    let (cluster, subject) = (
        &driver.cluster,
        Subject::read(request.replication_source.as_ref(), &request.volume_id)?,
    );
    let (peer, plan) = read_class(&request.parameters).map_err(Status::invalid_argument)?;
    let _claim = subject.claim(driver)?;
    let protection = match subject.protection(cluster)? {
        Some(protection) => protection,
        None => create(cluster, subject, peer, plan.clone())?,
    };
    subject.check_is_all_of(&protection)?;
    let differs = plan
        .every_seconds
        .is_some_and(|it| Some(it) != protection.plan.every_seconds)
        || plan
            .keep_remote
            .is_some_and(|it| Some(it) != protection.plan.keep_remote);
    if differs && protection.serves {
        cluster.call(&endpoints::change_protection(
            &protection.name,
            &ChangeProtection {
                plan,
                reason: String::new(),
            },
        ))?;
    }
    Ok(EnableVolumeReplicationResponse {})
}

fn create(
    cluster: &Cluster,
    subject: Subject<'_>,
    peer: Option<&str>,
    mut plan: ProtectionPlan,
) -> Result<Protection, Status> {
    let peers = Vec::from_iter(
        cluster
            .call(&endpoints::list_peers())?
            .items
            .into_iter()
            .map(|it| it.name),
    );
    let peer = match (peer, &peers[..]) {
        (Some(peer), _) if peers.iter().any(|it| it == peer) => peer,
        (None, [only]) => only,
        (_, []) => {
            return Err(Status::failed_precondition(
                "the cluster has no peer; pair it with domain-ctl create peer",
            ));
        }
        _ => {
            return Err(Status::failed_precondition(format!(
                "set the class's parameter peer to one of {}",
                peers.join(", ")
            )));
        }
    };
    plan.every_seconds.get_or_insert(USUAL_INTERVAL_SECONDS);
    match subject {
        Subject::Volume(id) => plan.volumes = vec![id.to_owned()],
        Subject::Group(id) => plan.selector = Some(membership::selector(id)),
    }
    let wanted = CreateProtection {
        name: subject.protection_name(),
        peer: peer.to_owned(),
        plan,
        reason: "VolumeReplication".to_owned(),
    };
    match cluster.call(&endpoints::create_protection(&wanted)) {
        // Another controller may have been faster.
        Err(trouble @ Trouble::Conflict { .. }) => {
            subject.protection(cluster)?.ok_or_else(|| trouble.into())
        }
        created => Ok(created?),
    }
}

/// Ramen also disables at the old primary, while it cleans up after a move. So only the source ends a protection that both ends still have.
/// No call reaches the peer's driver, so the source has the copies deleted too.
fn disable(
    driver: &Driver,
    request: &DisableVolumeReplicationRequest,
) -> Result<DisableVolumeReplicationResponse, Status> {
    let subject = Subject::read(request.replication_source.as_ref(), &request.volume_id)?;
    let _claim = subject.claim(driver)?;
    let protection = subject.protection(&driver.cluster)?;
    if let Some(protection) =
        protection.filter(|it| subject.is_all_of(it) && (it.serves || it.peer_role.is_none()))
    {
        let delete = |delete_copies| {
            let query = DeleteProtectionQuery {
                delete_copies,
                reason: "VolumeReplication".to_owned(),
                ..DeleteProtectionQuery::default()
            };
            optional(
                driver
                    .cluster
                    .call(&endpoints::delete_protection(&protection.name, &query)),
            )
        };
        // An administrator's protection keeps its copies, and so does a cluster below level 4.
        let is_own = protection.name == subject.protection_name();
        match delete(is_own && protection.serves) {
            Err(Trouble::Invalid(_) | Trouble::Conflict { .. }) => delete(false)?,
            deleted => deleted?,
        };
    }
    Ok(DisableVolumeReplicationResponse {})
}

fn promote(
    driver: &Driver,
    request: &PromoteVolumeRequest,
) -> Result<PromoteVolumeResponse, Status> {
    let subject = Subject::read(request.replication_source.as_ref(), &request.volume_id)?;
    let _claim = subject.claim(driver)?;
    roles::promote(
        &driver.cluster,
        &subject.replicated(&driver.cluster)?,
        request.force,
    )?;
    if let Subject::Group(id) = subject {
        membership::settle(driver, id)?;
    }
    Ok(PromoteVolumeResponse {})
}

fn demote(driver: &Driver, request: &DemoteVolumeRequest) -> Result<DemoteVolumeResponse, Status> {
    let subject = Subject::read(request.replication_source.as_ref(), &request.volume_id)?;
    let _claim = subject.claim(driver)?;
    roles::demote(
        &driver.cluster,
        &subject.replicated(&driver.cluster)?,
        request.force,
    )?;
    Ok(DemoteVolumeResponse {})
}

fn resync(driver: &Driver, request: &ResyncVolumeRequest) -> Result<ResyncVolumeResponse, Status> {
    let subject = Subject::read(request.replication_source.as_ref(), &request.volume_id)?;
    let _claim = subject.claim(driver)?;
    let ready = roles::resync(
        &driver.cluster,
        &subject.replicated(&driver.cluster)?,
        request.force,
    )?;
    Ok(ResyncVolumeResponse { ready })
}

fn info(
    driver: &Driver,
    request: &GetVolumeReplicationInfoRequest,
) -> Result<GetVolumeReplicationInfoResponse, Status> {
    let subject = Subject::read(request.replication_source.as_ref(), &request.volume_id)?;
    let read = || subject.replicated(&driver.cluster);
    let protection = waiting::until(FIRST_POINT_WITHIN, read, |it| {
        !it.serves || it.far_point.is_some()
    })?;
    if !protection.serves {
        return Err(Status::failed_precondition(format!(
            "this cluster is not the primary: {}",
            roles::told(&protection)
        )));
    }
    // The caller promotes only once, and this is its only call afterwards.
    if let (Subject::Group(id), Ok(_claim)) = (subject, subject.claim(driver)) {
        membership::settle(driver, id)?;
    }
    let unreplicated = match subject {
        Subject::Group(id) if protection.far_point.is_some() => {
            membership::unreplicated(driver, id)?
        }
        Subject::Group(_) | Subject::Volume(_) => None,
    };
    // The group is only as fresh as its least protected volume.
    let far_point = protection.far_point.filter(|_| unreplicated.is_none());
    let (health, status_message) = match (protection.problems.first(), far_point) {
        (Some(problem), _) => (
            if problem.critical {
                Health::Error
            } else {
                Health::Degraded
            },
            format!("{}; {}", problem.reason, problem.next),
        ),
        (None, None) => (
            Health::Degraded,
            unreplicated.unwrap_or_else(|| "no point has reached the peer yet".to_owned()),
        ),
        (None, Some(point)) => (
            Health::Healthy,
            format!("the peer has point {}", point.number),
        ),
    };
    let last = protection.last_transfer;
    Ok(GetVolumeReplicationInfoResponse {
        // The time of the cut, not of its arrival: Ramen computes the RPO from this.
        last_sync_time: far_point.map(|it| timestamp(it.at_ms)),
        last_sync_duration: last.and_then(|it| Duration::from_millis(it.took_ms).try_into().ok()),
        last_sync_bytes: last.map_or(0, |it| sizes::signed(it.bytes)),
        status: health.into(),
        status_message,
    })
}
