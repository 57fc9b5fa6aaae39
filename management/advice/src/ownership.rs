//! Plans who gets a volume: attachments, take-overs, hand-overs and publications (decision 85).
//!
//! The catalog keeps holders apart. The checks here need what the nodes say: whether the volume has clients, and whether it can be served.

use crate::domains::find;
use crate::facts::Facts;
use crate::rejection::Rejection;
use crate::volumes;
use isthmus_api::{ApiError, AttachVolume, PublishVolume, ServiceState};
use isthmus_catalog::{
    AttachmentId, Catalog, Level, OnPeerLoss, Owner, VolumeCommand, VolumeRecord,
};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

/// An attach request, with its ids parsed.
#[derive(Debug)]
pub struct Claim<'a> {
    /// The request.
    pub wanted: &'a AttachVolume,
    /// Its node.
    pub node: NodeId,
    /// The attachments that it names as lost.
    pub replaces: BTreeSet<AttachmentId>,
    /// The node's attachment that is to go on.
    pub keeps: Option<AttachmentId>,
}

/// The command that attaches the volume. Nobody is evicted from a volume that can't be served (I23).
pub fn attachment(
    facts: &Facts,
    name: &str,
    claim: &Claim<'_>,
) -> Result<VolumeCommand, Rejection> {
    let (volume, record) = facts.volume_named(name)?;
    let (wanted, node) = (claim.wanted, claim.node);
    let (shared, read_only) = (wanted.shared, wanted.read_only);
    let has_owners = facts.catalog.level >= Level::FOURTH;
    if !has_owners && (wanted.hand_over || claim.keeps.is_some()) {
        let error = ApiError::new(format!(
            "volume {name} can't change its owner while it is attached"
        ))
        .because(format!(
            "that needs level 4, and the cluster is at level {}",
            facts.catalog.level
        ))
        .next("run domain-ctl upgrade finish");
        return Err(Rejection::conflict(error));
    }
    let others = || {
        record
            .attachments
            .iter()
            .filter(|(it, _)| **it != node)
            .map(|(_, it)| it)
    };
    let replaces = others()
        .map(|it| it.id)
        .filter(|it| wanted.force || claim.replaces.contains(it));
    let replaces = BTreeSet::from_iter(replaces);
    if wanted.force || !replaces.is_empty() {
        check_can_be_served(facts, volume, record)?;
    }
    // While another holder stays, the catalog decides.
    let is_free = others().all(|it| replaces.contains(&it.id)) && record.published.is_none();
    let is_evicted = record.ownership.evicted.contains(&Owner::Machine(node));
    let expects_others = shared
        && (wanted.hand_over || !is_evicted)
        && record.attachments.values().all(|it| it.shared);
    if is_free
        && !wanted.force
        && !expects_others
        && let Some(error) = in_use(facts, volume, record)
    {
        let flags = if is_evicted {
            "--shared --hand-over"
        } else {
            "--shared"
        };
        return Err(Rejection::conflict(error.next(format!(
            "disconnect them first; if all are designed to share a disk, attach it with {flags}"
        ))));
    }
    Ok(if wanted.force && has_owners {
        VolumeCommand::TakeOver {
            volume,
            node,
            shared,
            read_only,
            keeps: claim.keeps,
        }
    } else if wanted.hand_over {
        VolumeCommand::HandOver {
            volume,
            node,
            shared,
            read_only,
        }
    } else {
        VolumeCommand::Attach {
            volume,
            node,
            shared,
            read_only,
            replaces,
        }
    })
}

/// The command that publishes the volume. Below level 4, it names no owner.
pub fn publication(
    catalog: &Catalog,
    volume: VolumeId,
    node: NodeId,
    wanted: &PublishVolume,
) -> Result<VolumeCommand, Rejection> {
    let (shared, read_only) = (wanted.shared, wanted.read_only);
    let owner = wanted
        .owner
        .as_ref()
        .map(|it| parse_owner(catalog, it))
        .transpose()?;
    if let Some(record) = catalog
        .volumes
        .get(&volume)
        .filter(|_| catalog.in_active_domain(node))
    {
        catalog.check_publisher(
            record,
            node,
            owner.as_ref().unwrap_or(&Owner::Machine(node)),
        )?;
    }
    Ok(match owner.filter(|_| catalog.level >= Level::FOURTH) {
        Some(owner) => VolumeCommand::PublishFor {
            volume,
            node,
            shared,
            read_only,
            owner,
        },
        None if shared => VolumeCommand::Share {
            volume,
            node,
            read_only,
        },
        None => VolumeCommand::Publish {
            volume,
            node,
            read_only,
        },
    })
}

/// That the volume's primary has clients. One that has just left is counted for a moment.
pub fn in_use(facts: &Facts, volume: VolumeId, record: &VolumeRecord) -> Option<ApiError> {
    let primary = record.primary?.node;
    (facts.runtime(primary, volume)?.clients > 0).then(|| {
        ApiError::new(format!("volume {} is in use", record.name))
            .because(format!(
                "it has NBD clients at {}",
                facts.node_name(primary)
            ))
            .after(1)
    })
}

fn parse_owner(catalog: &Catalog, text: &str) -> Result<Owner, Rejection> {
    let is_id = |id: &str| {
        (1..=Owner::ID_BYTES_MAX).contains(&id.len())
            && id
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || it == b'-')
    };
    match text.split_once('/') {
        Some(("kubernetes", id)) if is_id(id) => Ok(Owner::Kubernetes(id.to_owned())),
        Some(("site", name)) => Ok(Owner::Site(find(catalog, name)?)),
        _ => Err(isthmus_catalog::Refusal::Invalid(
            "the owner must be kubernetes/ID, with 1 to 64 letters, digits or hyphens, or site/NAME".to_owned(),
        )
        .into()),
    }
}

fn check_can_be_served(
    facts: &Facts,
    id: VolumeId,
    record: &VolumeRecord,
) -> Result<(), Rejection> {
    let (service, reason, next) = volumes::service(facts, id, record);
    let (reason, next) = match service {
        // The eviction closes the last client, so the volume has to be opened anew.
        ServiceState::Serving | ServiceState::Idle => match missing_member(facts, id, record) {
            None => return Ok(()),
            Some(node) => (
                format!(
                    "it needs its replica on {}, which is not available",
                    facts.node_name(node)
                ),
                format!("see domain-ctl explain volume {}", record.name),
            ),
        },
        ServiceState::Opening
        | ServiceState::Frozen
        | ServiceState::Stopped
        | ServiceState::Unknown => (reason, next),
    };
    let error = ApiError::new(format!(
        "volume {} can't be served now, so it was not taken over",
        record.name
    ));
    Err(Rejection::conflict(
        error.because(reason).next(next).after(1),
    ))
}

/// A member without which the volume can't be opened.
fn missing_member(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Option<NodeId> {
    let is_able = |node| {
        facts.in_active_domain(node)
            && facts.can_serve(node, id)
            && facts.disk_problem(node).is_none()
    };
    let members = || record.in_sync.iter();
    let missing = members().map(|it| it.node).find(|it| !is_able(*it))?;
    let has_candidate = members().any(|it| is_able(it.node) && !facts.catalog.is_rebooted(id, *it));
    // With `suspend`, a member leaves the set only if another one of its site stays.
    let has_mate = |node| {
        let site = facts.catalog.domain_of(node);
        members().any(|it| is_able(it.node) && facts.catalog.domain_of(it.node) == site)
    };
    let may_go_on =
        record.policy.on_peer_loss == OnPeerLoss::Degrade || members().all(|it| has_mate(it.node));
    (!(has_candidate && may_go_on)).then_some(missing)
}
