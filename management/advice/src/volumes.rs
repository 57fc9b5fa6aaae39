//! Volumes as the API shows them.

use crate::facts::Facts;
use crate::snapshots::{names, of_volume};
use crate::{causes, differences, majority, replicas};
use isthmus_api::{
    Attachment, Durability, OnPeerLoss, Published, Relocating, Replica, ServiceState, SyncStatus,
    Volume, VolumeList, VolumeRole,
};
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{NodeId, VolumeId};

/// Opening takes milliseconds. After this long, it is stuck.
const OPENING_MS_MAX: u64 = 2000;

/// All volumes in the order of their names.
pub fn list(facts: &Facts) -> VolumeList {
    let mut items: Vec<Volume> = facts
        .catalog
        .volumes
        .iter()
        .map(|(id, record)| volume(facts, *id, record))
        .collect();
    items.sort_by(|left, right| left.name.cmp(&right.name));
    VolumeList {
        items,
        observed: facts.observed(),
    }
}

/// One volume.
pub fn volume(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Volume {
    let replicas: Vec<_> = record
        .replicas
        .iter()
        .map(|node| replicas::replica(facts, id, record, *node))
        .collect();
    let sync_status = replicas::summary(
        replicas
            .iter()
            .map(|replica| replicas::sync_status(&replica.state)),
    );
    let (service, reason, next) = service(facts, id, record);
    let (difference, answer) = differences::problem(facts, id, record);
    let (reason, next) = (joined(reason, difference), joined(next, answer));
    let (sync_reason, sync_next) = lack(facts, id, record, sync_status, &replicas);
    let (sizes, restore) = (
        of_volume::sizes(facts, id, record),
        of_volume::restore(facts, id, record),
    );
    let restoring = restore.as_ref().map_or_else(String::new, |it| {
        format!(
            "it is being restored to snapshot {}, and takes no clients until that is done",
            it.snapshot
        )
    });
    // The next transfer or failover overwrites a far copy, and its points are whole.
    let half_restored = record.is_half_restored() && !record.is_standby;
    let (reason, next) = match half_restored {
        false => (joined(restoring, reason), next),
        true => (
            joined(
                "it may be half restored, and takes no clients".to_owned(),
                reason,
            ),
            joined(next, format!("domain-ctl explain volume {}", record.name)),
        ),
    };
    let (protection, standby) = of_volume::protection(&facts.whole_catalog, id);
    let places = places(facts, id, record);
    Volume {
        name: record.name.clone(),
        id: id.0,
        bytes: record.bytes,
        block_bytes: record.block_bytes,
        created_ms: record.created_ms,
        on_peer_loss: match record.policy.on_peer_loss {
            isthmus_catalog::OnPeerLoss::Degrade => OnPeerLoss::Degrade,
            isthmus_catalog::OnPeerLoss::Suspend => OnPeerLoss::Suspend,
        },
        durability: match record.policy.durability {
            isthmus_catalog::Durability::Acknowledged => Durability::Acknowledged,
            isthmus_catalog::Durability::Flush => Durability::Flush,
        },
        preferred_domain: record
            .policy
            .preferred_domain
            .map(|domain| facts.domain_name(domain)),
        labels: record.labels.clone(),
        disk_selector: record.disk_selector.clone(),
        machines: crate::machines::of_volume(&facts.catalog, record),
        used_bytes: sizes.used,
        exclusive_bytes: sizes.exclusive,
        stored_bytes: sizes.stored,
        snapshots: names::count(&facts.whole_catalog, id),
        origin: of_volume::origin(facts, record),
        restore,
        half_restored,
        newest_snapshot_ms: of_volume::newest_ms(&facts.whole_catalog, id),
        far_point: crate::far::view::far_point_with(&facts.whole_catalog, id),
        proofs: crate::drills::proofs(&facts.catalog, id),
        newest_backup: crate::backups::view::newest(&facts.catalog, id),
        protection,
        standby,
        limits: Some(isthmus_api::IoLimits {
            iops: record.io_limits.iops,
            bytes_per_second: record.io_limits.bytes_per_second,
            burst_seconds: record.io_limits.burst_seconds,
        })
        .filter(|it| *it != isthmus_api::IoLimits::default()),
        last_restore: of_volume::last_restore(record),
        reclaiming: of_volume::reclaiming(facts, id, record),
        epoch: record.epoch.to_string(),
        service,
        sync_status,
        primary: record.primary.map(|primary| facts.node_name(primary.node)),
        in_sync: record
            .in_sync
            .iter()
            .filter(|_| !facts.catalog.is_unproven(id))
            .map(|replica| facts.node_name(replica.node))
            .collect(),
        replicas,
        unprotected_since_ms: record.unprotected_since_ms,
        published: facts
            .catalog
            .published(id)
            .map(|published| Published {
                node: facts.node_name(published.node),
                since_ms: published.since_ms,
                read_only: published.read_only,
                device: record.published_device().map(|it| it.to_string()),
            })
            .into_iter()
            .collect(),
        attachments: (record.attachments.iter())
            .map(|(node, attachment)| Attachment {
                id: attachment.id.to_string(),
                node: facts.node_name(*node),
                since_ms: attachment.id.since_ms,
                shared: attachment.shared,
                read_only: attachment.read_only,
            })
            .collect(),
        ownership: crate::machines::ownership(&facts.catalog, record),
        relocating: facts.catalog.relocation(id).map(|relocation| Relocating {
            to: facts.node_name(relocation.to),
            since_ms: relocation.since_ms,
        }),
        nbds: (places.iter())
            .filter_map(|(node, _)| over_tls(facts, *node, record))
            .collect(),
        nbd: places.into_iter().map(|(_, address)| address).collect(),
        reason: joined(joined(reason, catching_up(facts, id)), sync_reason),
        next: joined(next, sync_next),
    }
}

fn joined(first: String, second: String) -> String {
    match (first.is_empty(), second.is_empty()) {
        (true, _) => second,
        (_, true) => first,
        (false, false) if first.contains(&second) => first,
        (false, false) => format!("{first}; {second}"),
    }
}

/// Which members lost power, and may lack what another one has kept.
fn catching_up(facts: &Facts, id: VolumeId) -> String {
    let rebooted = facts.catalog.volumes.get(&id).map(|it| &it.rebooted);
    let Some(rebooted) = rebooted.filter(|it| !it.is_empty()) else {
        return String::new();
    };
    let names: Vec<String> = rebooted
        .iter()
        .map(|replica| facts.node_name(replica.node))
        .collect();
    format!(
        "the machine of {} rebooted or lost its cache: its replica serves again once it has caught up with \
         another in-sync one",
        names.join(", ")
    )
}

/// Why the in-sync set of a volume counts no more.
fn why_unproven(facts: &Facts, id: VolumeId) -> String {
    if facts.catalog.stranded(id).is_some() {
        return "the disks of all in-sync replicas were rolled back, and acknowledged writes may \
            be missing"
            .to_owned();
    }
    match facts.catalog.lineage.0.is_empty() {
        true => "all in-sync nodes were marked as off".to_owned(),
        false => format!(
            "generation {} was forced, or all in-sync nodes were marked as off",
            facts.catalog.lineage
        ),
    }
}

/// Whether the volume's clients are answered, why not, and what to do.
pub(crate) fn service(
    facts: &Facts,
    id: VolumeId,
    record: &VolumeRecord,
) -> (ServiceState, String, String) {
    if facts.catalog.is_unproven(id) {
        return (
            ServiceState::Stopped,
            format!(
                "no replica has been chosen yet: {}",
                why_unproven(facts, id)
            ),
            format!(
                "domain-ctl recover volume {} lists the replicas; add --from NODE to choose one",
                record.name
            ),
        );
    }
    let Some(primary) = record.primary else {
        return (ServiceState::Idle, String::new(), String::new());
    };
    let node = facts.node_name(primary.node);
    let Some(runtime) = facts.runtime(primary.node, id) else {
        let domain = facts
            .catalog
            .nodes
            .get(&primary.node)
            .map(|node| facts.domain_name(node.domain));
        let next = match domain {
            _ if !facts.confirmed => majority::next(facts),
            None => String::new(),
            Some(domain) => {
                let cure = causes::cure(facts, [primary.node]);
                format!(
                    "if that site is lost: domain-ctl deactivate clusterdomain {domain} --wait; \
                     otherwise {}",
                    cure.as_deref().unwrap_or("start its node")
                )
            }
        };
        return (
            ServiceState::Unknown,
            format!("the primary's node {node} does not answer"),
            next,
        );
    };
    let said = facts.with_names(primary.node, &runtime.reason);
    match runtime.role {
        VolumeRole::Primary => (ServiceState::Serving, said, String::new()),
        // Its last client has left, and kvdb is about to record the release.
        VolumeRole::Idle if facts.confirmed && runtime.clients == 0 => {
            (ServiceState::Idle, String::new(), String::new())
        }
        VolumeRole::Idle | VolumeRole::Secondary | VolumeRole::Opening => {
            // A protected volume is opened for each point, which is no problem unless it takes long.
            let is_routine = facts.confirmed
                && !is_opening_late(facts, runtime.frozen_since_ms)
                && facts.catalog.protection_of(id).is_some();
            let reason = if is_routine {
                String::new()
            } else if said.is_empty() {
                format!("{node} is reconciling the replicas before it serves")
            } else {
                said
            };
            (ServiceState::Opening, reason, String::new())
        }
        VolumeRole::Frozen => {
            let silent: Vec<String> = record
                .in_sync
                .iter()
                .filter(|replica| !facts.answers(replica.node))
                .map(|replica| causes::cure_or_start(facts, replica.node))
                .collect();
            let reason = if said.is_empty() {
                "I/O waits".to_owned()
            } else {
                said
            };
            let next = match silent.as_slice() {
                _ if !facts.confirmed => majority::next(facts),
                [] => String::new(),
                silent => unfreeze(facts, record, silent),
            };
            (ServiceState::Frozen, reason, next)
        }
        VolumeRole::Unable => (
            ServiceState::Stopped,
            said,
            "open it at the other site, where its replica is in sync".to_owned(),
        ),
        VolumeRole::Stopped => (
            ServiceState::Stopped,
            said,
            format!("check the log of {node}; another in-sync replica may take over"),
        ),
    }
}

/// Whether a volume that has waited since then should be open by now.
pub fn is_opening_late(facts: &Facts, since_ms: Option<u64>) -> bool {
    since_ms.is_some_and(|it| facts.now_ms.saturating_sub(it) >= OPENING_MS_MAX)
}

fn unfreeze(facts: &Facts, record: &VolumeRecord, cures: &[String]) -> String {
    let domains: Vec<String> = record
        .in_sync
        .iter()
        .filter(|replica| !facts.answers(replica.node))
        .filter_map(|replica| facts.catalog.nodes.get(&replica.node))
        .map(|node| facts.domain_name(node.domain))
        .collect();
    format!(
        "{}, or if that site is lost: domain-ctl deactivate clusterdomain {} --wait",
        cures.join(" and "),
        domains.first().map_or("DOMAIN", String::as_str)
    )
}

/// What the in-sync set lacks, and what brings it back.
fn lack(
    facts: &Facts,
    id: VolumeId,
    record: &VolumeRecord,
    status: SyncStatus,
    replicas: &[Replica],
) -> (String, String) {
    let mut behind = replicas.iter().zip(&record.replicas);
    let kept_out = behind.find_map(|(replica, node)| {
        replicas::kept_out(facts, record, *node).map(|reason| (replica, reason))
    });
    let inactive: Vec<String> = record
        .replicas
        .iter()
        .filter(|node| !facts.in_active_domain(**node))
        .filter_map(|node| facts.catalog.nodes.get(node))
        .map(|node| facts.domain_name(node.domain))
        .collect();
    let active = record
        .replicas
        .iter()
        .filter(|node| facts.in_active_domain(**node));
    let unable = active.filter_map(|node| causes::of_replica(facts, *node, id));
    let unable = unable.reduce(|all, one| (joined(all.0, one.0), joined(all.1, one.1)));
    match status {
        SyncStatus::InSync | SyncStatus::SyncInProgress => unable.unwrap_or_default(),
        SyncStatus::NotInSync if !inactive.is_empty() => (
            format!("it has no in-sync replica in {}", inactive.join(", ")),
            format!(
                "when that site is back: domain-ctl activate clusterdomain {} --wait",
                inactive[0]
            ),
        ),
        SyncStatus::NotInSync if kept_out.is_some() => {
            let why = |(replica, reason): (&Replica, String)| format!("{}: {reason}", replica.node);
            let next = "the link is the cause: domain-ctl get links".to_owned();
            (kept_out.map_or_else(String::new, why), next)
        }
        SyncStatus::NotInSync => {
            let cures: Vec<String> = (record.replicas.iter())
                .filter(|node| !facts.answers(**node))
                .map(|node| causes::cure_or_start(facts, *node))
                .collect();
            let (cures, lacks) = (
                cures.join(" and "),
                "a replica lacks acknowledged writes".to_owned(),
            );
            match unable {
                Some((reason, next)) => (joined(lacks, reason), joined(next, cures)),
                None if cures.is_empty() => (lacks, "it resyncs automatically".to_owned()),
                None => (lacks, format!("{cures}: it then resyncs automatically")),
            }
        }
        SyncStatus::SyncStatusUnknown if !facts.confirmed => (
            "no majority of kvdb's voters confirms its in-sync set".to_owned(),
            majority::next(facts),
        ),
        SyncStatus::SyncStatusUnknown => (String::new(), String::new()),
    }
}

/// The volume's address at a node that serves TLS. Its plain one is mostly on loopback, where no other machine reaches it.
pub fn over_tls(facts: &Facts, node: NodeId, record: &VolumeRecord) -> Option<String> {
    let said = facts.observations.get(&node)?.runtime.as_ref()?;
    Some(format!(
        "nbds://{}/{}",
        said.nbds_address.as_ref()?,
        record.name
    ))
}

/// Where a client may open the volume now: at the node that forwards if it is published to one, else at its primary, or while there is none at
/// any in-sync replica that has kept all that it held.
pub fn places(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Vec<(NodeId, String)> {
    if facts.catalog.is_unproven(id) || record.is_closed() {
        return Vec::new();
    }
    let published = facts.catalog.published(id);
    let forwards = |node: &NodeId| facts.catalog.forwards(record, *node);
    let forwarder = published.map(|published| published.node).filter(forwards);
    let kept = record
        .in_sync
        .iter()
        .filter(|replica| !facts.catalog.is_rebooted(id, **replica));
    let nodes = kept.map(|replica| replica.node);
    let nodes = nodes.filter(|_| forwarder.is_none());
    let goal = facts.catalog.relocation(id);
    let open = nodes.filter(|node| match (goal, record.primary) {
        (Some(goal), _) => goal.to == *node,
        (None, Some(primary)) => primary.node == *node,
        (None, None) => published.is_none_or(|published| published.node == *node),
    });
    open.chain(forwarder)
        .filter(|node| facts.in_active_domain(*node))
        .filter_map(|node| Some((node, facts.catalog.nodes.get(&node)?.nbd_address.as_ref()?)))
        .map(|(node, address)| (node, format!("nbd://{address}/{}", record.name)))
        .collect()
}
