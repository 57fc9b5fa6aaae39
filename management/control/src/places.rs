//! What kvdb has to be told before a replica leaves its place. The catalog chooses places and checks changes; it does not know how disks are.

use crate::report::{Reports, answering};
use isthmus_catalog::{Catalog, Command, ReplicaCommand};
use isthmus_engine::{NodeId, VolumeId};

/// The command that removes a node's replica. It counts only on nodes that take part, and whose replica is whole and able to serve.
pub fn removal(catalog: &Catalog, reports: &Reports, volume: VolumeId, node: NodeId) -> Command {
    let mut answering = answering(catalog, reports);
    answering.retain(|node| {
        let replica = reports[node].replicas.get(&volume);
        replica.is_some_and(|replica| replica.is_whole && replica.can_serve())
    });
    Command::Replica(ReplicaCommand::Remove {
        volume,
        node,
        answering,
    })
}
