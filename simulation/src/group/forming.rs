//! A new cluster of one or two nodes in each of two sites, and a witness.

use super::{Formation, Group, MEMBERS_MAX, Output};
use crate::schedule::{MILLISECOND, SECOND};
use isthmus_catalog::{
    Answer, ClusterCommand, Command, DomainRecord, DomainRole, DomainState, Level, NodeEntry,
    NodeRecord, NodeReport, starts_counted,
};
use isthmus_engine::{DomainId, Incarnation, NodeId};
use std::time::Duration;

/// How long forming may take.
const FORMING_TIME_MAX: u64 = 60 * SECOND;
/// The id of a cluster that has no peer.
pub const CLUSTER_ID: u64 = 7;
/// One in each domain, while all are active.
pub const VOTERS: usize = 3;

/// The nodes' names, by their index.
pub const NAMES: [&str; MEMBERS_MAX] = ["a1", "b1", "w1", "a2", "b2"];

/// The domain of the node with this index.
#[must_use]
pub fn domain_of(index: usize) -> DomainId {
    DomainId(index as u32 % 3 + 1)
}

/// Sites a and b, and the witness, with so many nodes in all.
#[must_use]
pub fn formation(members: usize) -> Formation {
    let domain = |number: u32, name: &str, role: DomainRole| {
        let record = DomainRecord {
            name: name.to_owned(),
            role,
            state: DomainState::Active,
            since_ms: 0,
            created_ms: 0,
        };
        (DomainId(number), record)
    };
    let node = |index: usize| {
        let record = NodeEntry {
            name: NAMES[index].to_owned(),
            domain: domain_of(index),
            peer_address: String::new(),
            api_address: String::new(),
            nbd_address: None,
        };
        (NodeId(index as u32 + 1), record)
    };
    Formation {
        cluster_id: CLUSTER_ID,
        domains: [
            domain(1, "site-a", DomainRole::Data),
            domain(2, "site-b", DomainRole::Data),
            domain(3, "witness", DomainRole::Witness),
        ]
        .into(),
        nodes: (0..members).map(node).collect(),
    }
}

impl Group {
    /// Starts all members for the first time, and lets them form a cluster in which one of each domain votes.
    ///
    /// # Errors
    /// When that is not done in a minute, or a rule breaks.
    pub fn form(&mut self, incarnations: &[Incarnation], starts: &[u64]) -> Result<(), String> {
        let members = self.members.len();
        for index in 0..members {
            let formation = (index == 0).then(|| Formation {
                cluster_id: self.cluster_id,
                ..formation(members)
            });
            self.start(index, incarnations[index], starts[index], formation);
        }
        self.until("all are members", |group| {
            (0..members).all(|index| {
                group.metrics(index).is_some_and(|metrics| {
                    metrics.voters.len() == VOTERS
                        && metrics.voters.len() + metrics.learners.len() == members
                        && !metrics.is_changing
                })
            })
        })
    }

    /// Lets a group in which all run today's version rise to the newest level.
    ///
    /// # Errors
    /// When that is not done in a minute, or a rule breaks.
    pub fn rise_now(&mut self) -> Result<(), String> {
        let catalog = self.newest();
        let report = |(node, record): (&NodeId, &NodeRecord)| {
            let report = NodeReport {
                starts: starts_counted(record.starts),
                terms: self.version(node.0 as usize - 1).terms(),
            };
            (*node, report)
        };
        let command = Command::Cluster(ClusterCommand::RaiseLevel {
            to: Level::NEWEST,
            reports: catalog.nodes.iter().map(report).collect(),
        });
        match self.propose_now(&command)? {
            Answer::Refused(refusal) => Err(refusal.to_string()),
            _ => Ok(()),
        }
    }

    /// Proposes at a running member until there is an answer.
    ///
    /// # Errors
    /// When there is none in a minute, or a rule breaks.
    pub fn propose_now(&mut self, command: &Command) -> Result<Answer, String> {
        for token in u64::MAX / 2.. {
            let asked = (0..self.members.len())
                .any(|index| self.propose(index, token, command.clone(), Duration::from_secs(5)));
            if !asked {
                return Err("no member runs".to_owned());
            }
            let mut found = None;
            self.until("a proposal is answered", |group| {
                for output in group.take_outputs() {
                    if let Output::Proposed {
                        token: of, result, ..
                    } = output
                        && of == token
                    {
                        found = Some(result);
                    }
                }
                found.is_some()
            })?;
            if let Some(Ok(answer)) = found {
                return Ok(answer);
            }
        }
        Err("there are no more tokens".to_owned())
    }

    /// Lets time pass until something is so.
    ///
    /// # Errors
    /// When that is not so in a minute, or a rule breaks.
    pub fn until(
        &mut self,
        what: &str,
        mut is_so: impl FnMut(&mut Group) -> bool,
    ) -> Result<(), String> {
        let deadline = self.now() + FORMING_TIME_MAX;
        while !is_so(self) {
            if let Some(broken) = self.failure() {
                return Err(broken);
            }
            if self.now() >= deadline {
                let members = 0..self.members.len();
                let metrics: Vec<_> = members
                    .map(|index| (self.admission(index), self.metrics(index)))
                    .collect();
                return Err(format!("it takes too long until {what}: {metrics:?}"));
            }
            self.advance(self.now() + 10 * MILLISECOND);
        }
        Ok(())
    }
}
