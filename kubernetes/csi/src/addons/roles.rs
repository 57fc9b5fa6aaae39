//! Promotes, demotes and resyncs one end of a protection.
//!
//! The csi-addons controller repeats a promotion with `force` as soon as it gets FAILED_PRECONDITION, and a forced promotion may lose writes.
//! So that code is never returned while a hand-over without loss is possible.

use crate::cluster::{Cluster, Trouble};
use crate::waiting;
use isthmus_api::ProtectionRole::{
    FailingOver, HandedOver, Receiver, Relocating, Source, Superseded,
};
use isthmus_api::{
    DemoteProtection, FailOverProtection, Protection, ProtectionRequest, RelocateProtection,
    ReverseProtection, endpoints,
};
use tonic::Status;

/// The reason in the audit trail.
const REASON: &str = "VolumeReplication";

/// Makes this end serve.
pub fn promote(cluster: &Cluster, protection: &Protection, force: bool) -> Result<(), Status> {
    let (name, reason) = (&protection.name, REASON.to_owned());
    let relocate = |cancel| {
        let wish = RelocateProtection {
            cancel,
            force: false,
            to: None,
            reason: REASON.to_owned(),
        };
        let asked = cluster.call(&endpoints::relocate_protection(name, &wish));
        asked.map_err(|trouble| Status::aborted(trouble.to_string()))
    };
    let is_closing =
        |it: &Protection| it.role == Receiver && it.peer_role == Some(Relocating) && !it.caught_up;
    let protection = &match is_closing(protection) && !force {
        true => until(cluster, name, |it| !is_closing(it))?,
        false => protection.clone(),
    };
    let is_reached = protection.serves || reaches_peer(cluster, protection)?;
    match (protection.role, protection.peer_role.filter(|_| is_reached)) {
        (Source | FailingOver, _) => {}
        (Relocating, _) if protection.demoted && (is_reached || force) => _ = relocate(true)?,
        (Relocating, _) if !protection.demoted => return Err(pending(protection)),
        (HandedOver, Some(_)) => return Err(pending(protection)),
        (Receiver, Some(Relocating))
            if protection.caught_up || !(force || is_stuck(protection)) =>
        {
            _ = relocate(false)?
        }
        (Receiver, Some(HandedOver)) => {}
        (Superseded, Some(Source | Relocating | FailingOver)) => {
            return Err(Status::failed_precondition(format!(
                "the peer has taken over, and has newer writes; demote and resync this cluster first: {}",
                told(protection)
            )));
        }
        _ if force => {
            _ = cluster.call(&endpoints::fail_over_protection(
                name,
                &FailOverProtection {
                    reason,
                    ..FailOverProtection::default()
                },
            ))?
        }
        _ => {
            return Err(Status::failed_precondition(format!(
                "the peer has not handed over, so a promotion needs force, and may lose its latest writes: {}",
                told(protection)
            )));
        }
    }
    let now = until(cluster, name, |it| it.serves)?;
    if !now.serves {
        return Err(pending(&now));
    }
    // Ramen calls the application protected only once a point has reached the peer. The schedule cuts one in any case.
    let _ = cluster.call(&endpoints::sync_protection(
        name,
        &ProtectionRequest::default(),
    ));
    Ok(())
}

/// Closes this end's volumes. Without `force`, it succeeds only when the peer has all their writes or has taken over.
pub fn demote(cluster: &Cluster, protection: &Protection, force: bool) -> Result<(), Status> {
    let name = &protection.name;
    if protection.role == Source {
        cluster.call(&endpoints::demote_protection(
            name,
            &DemoteProtection {
                force,
                reason: REASON.to_owned(),
            },
        ))?;
    }
    let is_done = |it: &Protection| match it.role {
        Source | FailingOver => false,
        Relocating => force || it.caught_up,
        HandedOver | Receiver | Superseded => true,
    };
    let now = until(cluster, name, is_done)?;
    match is_done(&now) {
        true => Ok(()),
        false => Err(Status::unavailable(format!(
            "the peer does not have the last writes yet: {}",
            told(&now)
        ))),
    }
}

/// Makes this end follow the peer. Returns whether it could be promoted now.
pub fn resync(cluster: &Cluster, protection: &Protection, force: bool) -> Result<bool, Status> {
    let name = &protection.name;
    match protection.role {
        Source | FailingOver => {
            return Err(Status::failed_precondition(format!(
                "this cluster is not demoted: {}",
                told(protection)
            )));
        }
        Superseded if force => {
            _ = cluster.call(&endpoints::reverse_protection(
                name,
                &ReverseProtection {
                    dry_run: false,
                    reason: REASON.to_owned(),
                },
            ))?
        }
        Superseded => {
            return Err(Status::failed_precondition(format!(
                "this cluster may have writes that the peer lacks, so a resync needs force (autoResync), which keeps them as a snapshot: {}",
                told(protection)
            )));
        }
        Relocating | HandedOver | Receiver => return Ok(protection.caught_up),
    }
    Ok(until(cluster, name, |it| it.caught_up)?.caught_up)
}

/// A protection's state, for a message.
pub fn told(protection: &Protection) -> String {
    let problem = protection
        .problems
        .first()
        .map_or_else(String::new, |it| format!(", and {}", it.reason));
    format!(
        "its role is {:?}{problem}; see domain-ctl describe protection {}",
        protection.role, protection.name
    )
}

/// Whether the peer's last point is not on its way, for a known reason.
fn is_stuck(protection: &Protection) -> bool {
    protection.transfer.is_none() && !protection.problems.is_empty()
}

fn pending(protection: &Protection) -> Status {
    Status::aborted(format!(
        "this cluster does not serve the volumes yet: {}",
        told(protection)
    ))
}

fn reaches_peer(cluster: &Cluster, protection: &Protection) -> Result<bool, Trouble> {
    let peers = cluster.confirmed(&endpoints::list_peers())?.items;
    Ok(peers
        .iter()
        .any(|it| Some(&it.name) == protection.peer.as_ref() && it.unreachable_since_ms.is_none()))
}

fn until(
    cluster: &Cluster,
    name: &str,
    is_done: impl Fn(&Protection) -> bool,
) -> Result<Protection, Trouble> {
    waiting::until(
        waiting::USUAL,
        || cluster.call(&endpoints::get_protection(name)),
        is_done,
    )
}
