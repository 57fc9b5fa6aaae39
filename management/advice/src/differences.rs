//! Replicas that are in sync and hold different data: what is said of them.

use crate::facts::Facts;
use isthmus_api::{Comparison, Remedy, size};
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{NodeId, VolumeId};

/// Whether some replica of the volume says that it differs from another.
pub fn are_known(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> bool {
    compared(facts, id, record).any(|(_, it)| it.differing_bytes > 0)
}

/// The alarm, and what to do; both empty if nothing differs.
pub fn problem(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> (String, String) {
    let mut all = compared(facts, id, record);
    let first = all.find_map(|(node, comparison)| difference(facts, node, comparison));
    first.map_or_else(Default::default, |difference| {
        (
            format!("REPLICAS DIFFER: {difference}"),
            format!("choose the correct replica: {}", command(record, "NODE")),
        )
    })
}

/// What each replica has found, and mended.
pub fn findings(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Vec<String> {
    let mut findings = Vec::new();
    for (node, comparison) in compared(facts, id, record) {
        findings.extend(difference(facts, node, comparison));
        if comparison.mended_blocks > 0 {
            findings.push(format!(
                "{} blocks differed at {} and were repaired from another \
                replica: its log lists the ranges",
                comparison.mended_blocks,
                facts.node_name(node)
            ));
        }
    }
    findings
}

/// The answers that an operator can give.
pub fn remedies(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Vec<Remedy> {
    if !are_known(facts, id, record) {
        return Vec::new();
    }
    let nodes = record.in_sync.iter().map(|it| facts.node_name(it.node));
    let remedies = nodes.map(|node| Remedy {
        command: command(record, &node),
        consequence: format!(
            "blocks that differ on the other replicas are overwritten from {node}"
        ),
    });
    remedies.collect()
}

fn command(record: &VolumeRecord, node: &str) -> String {
    format!("domain-ctl mend volume {} --from {node}", record.name)
}

fn compared<'a>(
    facts: &'a Facts,
    id: VolumeId,
    record: &'a VolumeRecord,
) -> impl Iterator<Item = (NodeId, &'a Comparison)> {
    let nodes = record.replicas.iter().copied();
    nodes.filter_map(move |node| Some((node, facts.runtime(node, id)?.disk.comparison.as_ref()?)))
}

fn difference(facts: &Facts, node: NodeId, comparison: &Comparison) -> Option<String> {
    if comparison.differing_bytes == 0 {
        return None;
    }
    let others = comparison.differs_from.iter();
    let others: Vec<String> = others.map(|id| facts.node_name(NodeId(*id))).collect();
    let ranges = comparison.differing.iter().map(|range| {
        let last = range.offset.saturating_add(range.bytes.saturating_sub(1));
        format!("{} to {last}", range.offset)
    });
    Some(format!(
        "{} differs from {} within bytes {} ({} in all), and no write explains it",
        facts.node_name(node),
        others.join(", "),
        ranges.collect::<Vec<_>>().join(", "),
        size::format(comparison.differing_bytes)
    ))
}
