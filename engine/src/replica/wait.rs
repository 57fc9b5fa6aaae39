//! What a primary waits for while it does not answer.

use crate::NodeId;
use std::time::Duration;

/// Why a primary does not serve yet, or why its requests wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Before it serves: the grants of the primary before last so much longer.
    OldGrants(Duration),
    /// Before it serves: the replicas on these nodes don't hold its log yet.
    Agreement(Vec<NodeId>),
    /// Before it serves: kvdb has not committed that it does.
    Opening,
    /// Its new epoch is not durable.
    Epoch,
    /// kvdb does not confirm that its site may serve alone.
    Majority,
    /// The members on these nodes are silent.
    Members(Vec<NodeId>),
    /// The policy is `suspend`, and the other site's replica is being rebuilt.
    Rebuild,
}

impl Wait {
    /// For people, with nodes as `name` calls them.
    pub fn words(&self, name: impl Fn(NodeId) -> String) -> String {
        let names = |nodes: &[NodeId]| {
            let names: Vec<String> = nodes.iter().copied().map(&name).collect();
            names.join(", ")
        };
        match self {
            Wait::OldGrants(left) => format!(
                "the grants of the primary before, {} ms more",
                left.as_millis()
            ),
            Wait::Agreement(nodes) => format!("replicas on {} to agree", names(nodes)),
            Wait::Opening => "kvdb to commit that it serves".into(),
            Wait::Rebuild => "the policy is suspend, and the other site has no in-sync replica yet".into(),
            Wait::Epoch => "the new epoch is not durable here yet".into(),
            Wait::Majority => "kvdb does not confirm that this site may serve alone: no majority of its voters can be reached".into(),
            Wait::Members(nodes) => format!(
                "waiting for the replica on {}, or for kvdb to commit the set without it",
                names(nodes)
            ),
        }
    }
}

impl std::fmt::Display for Wait {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.words(|node| node.to_string()))
    }
}
