//! The first data node that can commit polls the peers and inspects the points. Two may do so for a while: each command is checked against
//! the catalog.

use super::relay::{self, Question};
use crate::commit::KVDB_WITHIN;
use crate::node::Node;
use isthmus_engine::NodeId;
use isthmus_runtime::sleep;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(3);

/// Whether it is this node's turn.
pub fn is_own(own: &Node) -> bool {
    let (nodes, unable) = (data_nodes(own), own.unable_nodes.lock());
    nodes.into_iter().find(|it| !unable.contains(it)) == Some(own.id)
}

/// The data nodes of active domains that this node has a session with, and itself.
pub fn data_nodes(own: &Node) -> Vec<NodeId> {
    let catalog = own.kvdb.catalog();
    let nodes = catalog
        .nodes
        .keys()
        .copied()
        .filter(|it| catalog.is_data_node(*it) && catalog.in_active_domain(*it));
    nodes
        .filter(|it| *it == own.id || own.sessions.is_connected(*it))
        .collect()
}

/// A node whose disk has failed keeps its sessions, so the nodes before this one are asked. Runs until it is dropped.
pub async fn watch(own: &Node) {
    let starts = || {
        BTreeMap::from_iter(
            own.kvdb
                .catalog()
                .nodes
                .iter()
                .map(|(id, it)| (*id, it.starts)),
        )
    };
    let mut known_starts = starts();
    loop {
        sleep(PERIOD).await;
        let earlier_starts = std::mem::replace(&mut known_starts, starts());
        let (nodes, mut unable) = (data_nodes(own), BTreeSet::new());
        let place = nodes.iter().position(|it| *it == own.id).unwrap_or(0);
        for &node in &nodes[..place] {
            let answer = relay::ask(own, node, &Question::HasMajority, KVDB_WITHIN).await;
            // A node that keeps restarting never runs for long enough to record an outage.
            let has_restarted = earlier_starts
                .get(&node)
                .is_some_and(|it| *it != 0 && Some(it) != known_starts.get(&node));
            if !has_restarted
                && answer.is_some_and(|it| serde_json::from_slice(&it).unwrap_or(true))
            {
                break;
            }
            unable.insert(node);
        }
        *own.unable_nodes.lock() = unable;
    }
}
