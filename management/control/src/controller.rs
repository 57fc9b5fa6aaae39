//! The shape of everything that a leader does by itself.

use crate::report::{Progress, ReplicaReport, Report, Reports};
use isthmus_catalog::members::{Roster, Step};
use isthmus_catalog::{Catalog, Command, JobId};
use isthmus_engine::{NodeId, Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

/// Decides one kind of thing. It remembers only what it has seen, and since when: a new one in its place waits longer, and comes to the same end.
pub trait Controller: Debug + Send {
    /// What the nodes have to report for the next look; `None` if there is nothing to do.
    fn needs(&self, catalog: &Catalog) -> Option<Detail>;

    /// Decides. The view has at least the detail that its catalog needs.
    fn look(&mut self, view: &View<'_>) -> Findings;

    /// Whether what it has seen still counts after the leader could not reach a majority. Somebody's silence does not.
    fn outlasts_doubt(&self) -> bool {
        false
    }

    /// Whether it is due whenever kvdb has applied something.
    fn follows_news(&self) -> bool {
        false
    }
}

/// How much the nodes are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// Not at all, and the catalog is not confirmed: the leader only reads how kvdb's group stands.
    Roster,
    /// Not at all, but the catalog is confirmed.
    Catalog,
    /// What they say of themselves.
    Nodes,
    /// Their replicas, too: that takes time in the number of volumes.
    Replicas,
}

/// What a controller decides by.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The catalog, confirmed by a majority unless the detail is [`Detail::Roster`].
    pub catalog: &'a Catalog,
    /// Who votes in kvdb now.
    pub voters: &'a BTreeSet<NodeId>,
    /// How kvdb's group stands, if that is the detail.
    pub roster: Option<&'a Roster>,
    /// What the nodes say.
    pub reports: &'a Reports,
    /// This machine's time, read after the reports came.
    pub now: Time,
    /// Wall-clock time in ms since 1970, for people.
    pub now_ms: u64,
}

impl<'a> View<'a> {
    /// The view for [`Detail::Roster`]. All else in it is empty.
    pub fn of_roster(catalog: &'a Catalog, roster: &'a Roster, now: Time) -> View<'a> {
        View {
            catalog,
            voters: const { &BTreeSet::new() },
            roster: Some(roster),
            reports: const { &Reports::new() },
            now,
            now_ms: 0,
        }
    }

    /// What a node says, if its process [is registered](crate::Process::is_registered).
    pub fn registered(&self, node: NodeId) -> Option<&Report> {
        let report = self.reports.get(&node);
        report.filter(|report| report.process.is_registered(self.catalog, node))
    }

    /// The nodes that answer and [take part](crate::Process::takes_part).
    pub fn answering(&self) -> BTreeSet<NodeId> {
        crate::report::answering(self.catalog, self.reports)
    }

    /// What a node says of its replica of a volume.
    pub fn replica(&self, node: NodeId, volume: VolumeId) -> Option<&ReplicaReport> {
        crate::report::replica(self.reports, node, volume)
    }
}

/// What a controller has decided.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// For kvdb, one after the other, each with its reason for the audit trail.
    pub commands: Vec<(Command, String)>,
    /// A change of kvdb's group.
    pub step: Option<Step>,
    /// Warnings for the log.
    pub notes: Vec<String>,
    /// What things in progress wait for, by their names.
    pub waits: BTreeMap<String, String>,
    /// How far the running jobs are.
    pub progress: BTreeMap<JobId, Progress>,
    /// When to look again, counted from the beginning of this turn.
    pub again_after: Duration,
}

impl Findings {
    /// Nothing so far, and another look after this time.
    pub fn again_after(again_after: Duration) -> Findings {
        Findings {
            again_after,
            ..Findings::default()
        }
    }
}
