//! The nodes that can take over a node's replicas, and the room that each has left.

use crate::causes;
use crate::facts::Facts;
use isthmus_api::{NodeProblemKind as Kind, size};
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// A target keeps a twentieth of its disk free, within these bounds: its own volumes go on growing.
const RESERVE_BYTES: (u64, u64) = (32 << 20, 1 << 30);
/// What a replica weighs beyond its data when targets are compared, so that empty volumes are spread, too.
const REPLICA_WEIGHT_BYTES: i128 = 256 << 20;

/// The other nodes with a store in the same site.
pub struct Targets<'a> {
    facts: &'a Facts,
    able: BTreeMap<NodeId, Room>,
    /// Why the others are not.
    unable: Vec<String>,
}

struct Room {
    bytes: u64,
    replicas: usize,
    /// It was evacuated itself: it is the last choice.
    is_avoided: bool,
}

/// The space that a volume's replica takes: the most that any says, or the volume's size if none does.
pub fn bytes_of(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> u64 {
    let members = record.in_sync.iter();
    let used = members.filter_map(|member| facts.runtime(member.node, id)?.used_bytes);
    used.max().unwrap_or(record.bytes)
}

impl<'a> Targets<'a> {
    /// Those for the replicas of `old`, less the room that copies under way will still take.
    pub fn of(facts: &'a Facts, old: NodeId) -> Targets<'a> {
        let catalog = &facts.catalog;
        let mut owed: BTreeMap<NodeId, u64> = BTreeMap::new();
        let mut leaving = BTreeSet::from([old]);
        for (id, record) in &catalog.volumes {
            leaving.extend(record.successors.keys());
            let is_member = |node: &NodeId| record.in_sync.iter().any(|it| it.node == *node);
            for node in record.replicas.iter().filter(|node| !is_member(node)) {
                let has = facts.runtime(*node, *id).and_then(|said| said.used_bytes);
                let lacks = bytes_of(facts, *id, record).saturating_sub(has.unwrap_or(0));
                let sum = owed.entry(*node).or_default();
                *sum = sum.saturating_add(lacks);
            }
        }
        let (mut able, mut unable) = (BTreeMap::new(), Vec::new());
        let site = catalog.domain_of(old).into_iter();
        let mates = site.flat_map(|domain| catalog.nodes_with_store(domain));
        for (node, record) in mates.filter(|(node, _)| *node != old) {
            let free = match leaving.contains(&node) {
                true => Err("it is being evacuated".to_owned()),
                false => free_bytes(facts, node),
            };
            match free {
                Err(why) => unable.push(format!("{}: {why}", record.name)),
                Ok(free) => {
                    let room = Room {
                        bytes: free.saturating_sub(owed.get(&node).copied().unwrap_or(0)),
                        replicas: catalog.volumes.replicas_on(node),
                        is_avoided: record.is_evacuated,
                    };
                    able.insert(node, room);
                }
            }
        }
        Targets {
            facts,
            able,
            unable,
        }
    }

    /// Takes room for a replica where there is most.
    ///
    /// # Errors
    /// Why each node can't have it.
    pub fn take(&mut self, volume: &VolumeRecord, bytes: u64) -> Result<NodeId, String> {
        let is_free = |node: &NodeId| {
            !volume.replicas.contains(node) && volume.published.is_none_or(|it| it.node != *node)
        };
        let fitting =
            (self.able.iter_mut()).filter(|(node, room)| is_free(node) && room.bytes >= bytes);
        let best = fitting.max_by_key(|(node, room)| {
            let weight = REPLICA_WEIGHT_BYTES * room.replicas as i128;
            (
                !room.is_avoided,
                i128::from(room.bytes) - weight,
                std::cmp::Reverse(**node),
            )
        });
        if let Some((node, room)) = best {
            room.bytes -= bytes;
            room.replicas += 1;
            return Ok(*node);
        }
        let refusing = self.able.iter().map(|(node, room)| {
            let why = match (volume.replicas.contains(node), is_free(node)) {
                (true, _) => "it has a replica already".to_owned(),
                (false, false) => "the volume is published to it".to_owned(),
                (false, true) => format!("it has room for only {}", size::format(room.bytes)),
            };
            format!("{}: {why}", self.facts.node_name(*node))
        });
        let reasons: Vec<String> = refusing.chain(self.unable.iter().cloned()).collect();
        Err(match reasons.is_empty() {
            true => "its site has no other data node".to_owned(),
            false => format!(
                "no other node of its site can take it ({})",
                reasons.join("; ")
            ),
        })
    }
}

/// What a node may fill, or why it takes no replica.
fn free_bytes(facts: &Facts, node: NodeId) -> Result<u64, String> {
    let seen = facts.observations.get(&node);
    let said = seen.and_then(|seen| seen.registered(&facts.catalog, node));
    let said = said.filter(|_| !facts.catalog.is_declared_off(node));
    let said = said.ok_or("it does not answer")?;
    let mut problems = causes::of_node(facts, node).into_iter();
    let limits = [
        Kind::Space,
        Kind::Inodes,
        Kind::OpenFiles,
        Kind::Threads,
        Kind::Memory,
        Kind::FileSize,
        Kind::KvdbStopped,
    ];
    if let Some(problem) = problems.find(|problem| limits.contains(&problem.kind)) {
        return Err(problem.reason);
    }
    let space = said.store_bytes_total.zip(said.store_bytes_free);
    let (total, free) = space.ok_or("its disk does not answer")?;
    Ok(free.saturating_sub((total / 20).clamp(RESERVE_BYTES.0, RESERVE_BYTES.1)))
}
