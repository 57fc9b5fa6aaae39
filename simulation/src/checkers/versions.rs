//! The cluster's level rises only when every node that the catalog counts on runs a version that knows the next one, and nobody who can't read it is sent
//! anything of it before.
//!
//! Why it must hold: what is of a later level is nonsense to the released version. Its kvdb member would hear nothing more, and be missing for a
//! majority, without an operator having done anything wrong (decision 33). Whoever goes back after the rise was proposed is warned: its start is refused, or it
//! hears nothing until it runs the newer version.

use isthmus_catalog::{Catalog, ClusterCommand, Command, NodeReport, starts_counted};
use isthmus_engine::{Incarnation, NodeId};
use std::collections::BTreeMap;

/// A start of a node's store.
type Start = (Incarnation, u64);
type Reports = BTreeMap<NodeId, NodeReport>;

/// Who runs what, and what the catalog knew of that when a rise was proposed.
#[derive(Debug, Default)]
pub struct Versions {
    /// The last start of each node that runs, or ran, the released version.
    released: BTreeMap<NodeId, Start>,
    /// The starts that were counted when it was proposed, by what it rests on.
    proposed: Vec<(Reports, BTreeMap<NodeId, Start>)>,
}

fn counted(catalog: &Catalog, node: NodeId) -> Option<Start> {
    let record = catalog.nodes.get(&node)?;
    Some((record.incarnation?, starts_counted(record.starts)))
}

impl Versions {
    /// A node's process starts.
    pub fn starts(&mut self, node: NodeId, start: Start, is_released: bool) {
        match is_released {
            true => self
                .released
                .insert(node, (start.0, starts_counted(start.1))),
            false => self.released.remove(&node),
        };
    }

    /// Somebody proposes this, while the newest catalog is this one.
    pub fn proposes(&mut self, command: &Command, newest: &Catalog) {
        if let Command::Cluster(ClusterCommand::RaiseLevel { reports, .. }) = command {
            let nodes = newest.nodes.keys();
            let starts = nodes.filter_map(|node| Some((*node, counted(newest, *node)?)));
            self.proposed.push((reports.clone(), starts.collect()));
        }
    }

    /// The level has risen in a committed catalog.
    ///
    /// # Errors
    /// When a node with the released version is counted on.
    pub fn rises(&self, catalog: &Catalog) -> Result<(), String> {
        let is_counted = |(node, start): &(&NodeId, &Start)| {
            counted(catalog, **node) == Some(**start) && !catalog.is_declared_off(**node)
        };
        match self.released.iter().find(is_counted) {
            None => Ok(()),
            Some((node, (_, starts))) => Err(format!(
                "the cluster rises to level {} while {node} runs the released version, which start {starts} says",
                catalog.level
            )),
        }
    }

    /// A node with the released version is sent entries of the log with these commands of a later level, or a catalog of one where there are none.
    ///
    /// # Errors
    /// When its start was counted before the rise was proposed.
    pub fn is_sent(
        &self,
        node: NodeId,
        commands: &[Command],
        newest: &Catalog,
    ) -> Result<(), String> {
        let Some(start) = self.released.get(&node) else {
            return Ok(());
        };
        let was_counted = |command: &Command| match command {
            Command::Cluster(ClusterCommand::RaiseLevel { reports, .. }) => {
                // Equal proposals can't be told apart in the log, so the entry may be the earliest.
                let rise = self.proposed.iter().find(|(of, _)| of == reports);
                rise.is_some_and(|(_, starts)| starts.get(&node) == Some(start))
            }
            _ => counted(newest, node) == Some(*start),
        };
        let is_wrong = match commands {
            [] => counted(newest, node) == Some(*start),
            commands => commands.iter().any(was_counted),
        };
        match is_wrong {
            false => Ok(()),
            true => Err(format!(
                "{node} runs the released version since before a rise was proposed (start {}), and is sent what it can't read: {commands:?}",
                start.1
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_catalog::{Level, NodeRecord};
    use isthmus_engine::DomainId;

    const NODE: NodeId = NodeId(1);

    fn catalog(starts: u64) -> Catalog {
        let entry = isthmus_catalog::NodeEntry {
            name: "a1".to_owned(),
            domain: DomainId(1),
            peer_address: String::new(),
            api_address: String::new(),
            nbd_address: None,
        };
        let record = NodeRecord {
            incarnation: Some(Incarnation(7)),
            starts,
            ..entry.into()
        };
        Catalog {
            nodes: [(NODE, record)].into(),
            ..Catalog::default()
        }
    }

    #[test]
    fn a_node_that_went_back_keeps_the_level_down_once_its_start_is_counted() {
        let mut checker = Versions::default();
        checker.starts(NODE, (Incarnation(7), 2), true);
        checker.rises(&catalog(1)).unwrap();
        assert!(checker.rises(&catalog(2)).is_err());
        let mut off = catalog(2);
        off.nodes.get_mut(&NODE).unwrap().is_declared_off = true;
        checker.rises(&off).unwrap();
        checker.starts(NODE, (Incarnation(7), 3), false);
        checker.rises(&catalog(3)).unwrap();
    }

    #[test]
    fn only_who_went_back_after_the_proposal_may_be_sent_what_it_cannot_read() {
        let rise = Command::Cluster(ClusterCommand::RaiseLevel {
            to: Level::NEWEST,
            reports: BTreeMap::new(),
        });
        let mut checker = Versions::default();
        checker.starts(NODE, (Incarnation(7), 2), true);
        checker.proposes(&rise, &catalog(1));
        let commands = [rise];
        checker.is_sent(NODE, &commands, &catalog(2)).unwrap();
        checker.proposes(&commands[0], &catalog(2));
        checker.is_sent(NODE, &commands, &catalog(2)).unwrap();
        checker.proposed.remove(0);
        assert!(checker.is_sent(NODE, &commands, &catalog(2)).is_err());
        checker.is_sent(NODE, &[], &catalog(1)).unwrap();
        assert!(checker.is_sent(NODE, &[], &catalog(2)).is_err());
    }
}
