//! Requests that have waited for some seconds, as `status` and `explain` report them (I15).

use crate::facts::Facts;
use isthmus_api::{Overdue, Remedy};
use isthmus_engine::{NodeId, VolumeId};

/// The volume's oldest overdue request, and its node. Any replica may have one, because any serves snapshots.
/// That includes a replica which the catalog has removed while its disk hangs.
pub fn oldest(facts: &Facts, id: VolumeId) -> Option<(NodeId, &Overdue)> {
    let nodes = facts.observations.iter();
    let all = nodes.filter_map(|(node, seen)| Some((*node, seen.replica(id)?.overdue.as_ref()?)));
    all.min_by_key(|(_, overdue)| overdue.since_ms)
}

/// A line for `explain`.
pub fn fact(facts: &Facts, id: VolumeId) -> Option<String> {
    let (node, overdue) = oldest(facts, id)?;
    Some(format!(
        "a request at {} has waited {} s for {}; {}",
        facts.node_name(node),
        facts.now_ms.saturating_sub(overdue.since_ms) / 1000,
        overdue.waits_for,
        match overdue.stalled {
            true => "no other request completes",
            false => "other requests complete",
        }
    ))
}

/// What to do if nothing else explains the wait.
pub fn remedies(facts: &Facts, id: VolumeId) -> Vec<Remedy> {
    let Some((node, overdue)) = oldest(facts, id) else {
        return Vec::new();
    };
    let remedy = |command: String, consequence: &str| Remedy {
        command,
        consequence: consequence.to_owned(),
    };
    let mut remedies = vec![
        remedy(
            "domain-ctl get links".to_owned(),
            "shows whether the network is slow",
        ),
        remedy(
            "domain-ctl get nodes".to_owned(),
            "shows whether a disk is full; check the kernel's log for one that does not respond",
        ),
    ];
    if overdue.stalled {
        remedies.push(remedy(
            format!("restart {}", facts.node_name(node)),
            "if links and disks are healthy: its clients reconnect, and no acknowledged write is lost; \
             run domain-ctl support-bundle first, and report the stall",
        ));
    }
    remedies
}
