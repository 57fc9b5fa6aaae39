//! Reports of failovers: what each deactivation of a data domain meant for the volumes.

use crate::facts::Facts;
use crate::rollbacks;
use isthmus_api::{FailoverReport, FailoverReportList, FailoverVolume};
use isthmus_catalog::UpdateStatus;
use isthmus_engine::NodeId;
use std::collections::BTreeSet;

/// All reports, the newest first.
pub fn list(facts: &Facts) -> FailoverReportList {
    let items = facts.catalog.failovers.iter().rev();
    FailoverReportList {
        items: items.map(|report| one(facts, report)).collect(),
        observed: facts.observed(),
    }
}

fn one(facts: &Facts, report: &isthmus_catalog::FailoverReport) -> FailoverReport {
    let update = facts
        .catalog
        .updates
        .iter()
        .find(|update| update.name == report.name);
    let proof = update.filter(|update| update.status == UpdateStatus::Successful);
    let doubted = report.doubted.as_ref();
    let is_doubted = doubted.is_some_and(|disks| !disks.is_empty());
    FailoverReport {
        name: report.name.clone(),
        cluster_domain: facts.domain_name(report.domain),
        automatic: report.automatic,
        at_ms: report.at_ms,
        zero_data_loss: !is_doubted && report.volumes.iter().all(|volume| !volume.lost),
        rests_on: rests_on(facts, doubted),
        unproven_disks: (doubted.into_iter().flatten())
            .map(|node| facts.node_name(*node))
            .collect(),
        proof: proof.map_or_else(String::new, |update| update.detail.clone()),
        others: report.others,
        volumes: report
            .volumes
            .iter()
            .map(|volume| one_volume(facts, volume, is_doubted))
            .collect(),
    }
}

/// `doubted` is what the catalog noted with the report: nothing at all where it kept no evidence yet.
fn rests_on(facts: &Facts, doubted: Option<&BTreeSet<NodeId>>) -> String {
    match doubted {
        None => "the in-sync sets in kvdb, assuming that no survivor's disk was restored or \
            reverted: at level 1 the cluster did not check that"
            .to_owned(),
        Some(disks) if disks.is_empty() => "the in-sync sets in kvdb, and the survivors' disks, \
            which were checked against kvdb's record of their starts and of each volume's \
            position; a rollback would go undetected if it lost only writes that kvdb had not \
            yet recorded (a few seconds' worth, while it has a majority)"
            .to_owned(),
        Some(disks) => format!(
            "the disk of {}, which was not proven current: if it was restored or reverted, writes since that copy may be lost",
            rollbacks::names(facts, disks)
        ),
    }
}

fn one_volume(
    facts: &Facts,
    volume: &isthmus_catalog::FailoverVolume,
    is_doubted: bool,
) -> FailoverVolume {
    let names = |nodes: &BTreeSet<NodeId>| -> Vec<String> {
        nodes.iter().map(|node| facts.node_name(*node)).collect()
    };
    let survivors = names(&volume.in_sync_after).join(" and ");
    let were = match volume.in_sync_after.len() {
        1 => "was",
        _ => "were",
    };
    let verdict = if volume.lost && volume.in_sync_after.is_subset(&volume.in_sync_before) {
        format!(
            "writes that were not flushed may be lost: {survivors} {were} in the in-sync set, but lost power or the cache"
        )
    } else if volume.lost {
        format!(
            "a loss was accepted: the in-sync set was {}, and {survivors} was not in it",
            names(&volume.in_sync_before).join(" and ")
        )
    } else if is_doubted {
        format!("not proven: {survivors} {were} in the last known in-sync set")
    } else if volume.unprotected_since_ms.is_some() {
        format!(
            "no loss: {survivors} {were} in the in-sync set, which already had no replica at one site"
        )
    } else {
        format!("no loss: {survivors} {were} in the in-sync set, and held every acknowledged write")
    };
    FailoverVolume {
        name: volume.name.clone(),
        moved: volume.moved,
        zero_data_loss: !volume.lost && !is_doubted,
        unproven: !volume.lost && is_doubted,
        epoch: volume.epoch.to_string(),
        in_sync_before: names(&volume.in_sync_before),
        in_sync_after: names(&volume.in_sync_after),
        unprotected_since_ms: volume.unprotected_since_ms,
        committed_seq: volume.committed_seq,
        verdict,
    }
}
