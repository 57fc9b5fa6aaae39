//! What the nodes said when they were last asked.

use crate::reports::{process, report};
use crate::telemetry::NodeTelemetry;
use isthmus_api::{NodeProblem, VolumeRuntime};
use isthmus_catalog::Catalog;
use isthmus_control::Reports;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeMap;

/// What this node last heard of a node (itself too).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// What it said last, however long ago; its replicas only if it answered just now, and only those that were asked for.
    pub runtime: Option<NodeTelemetry>,
    /// When it said so, in ms since 1970 by this node's clock.
    pub heard_at_ms: Option<u64>,
    /// Whether it answered just now.
    pub answers: bool,
    /// Why not; empty when it did.
    pub reason: String,
    /// What answered in its place, as a problem of the node.
    pub obstacle: Option<NodeProblem>,
    /// How long the answer took.
    pub round_trip_us: Option<u64>,
}

impl Observation {
    /// What the node says about its replica of a volume, if it answered just now. Nodes list them in the order of their ids.
    pub fn replica(&self, volume: VolumeId) -> Option<&VolumeRuntime> {
        let replicas = &self.said()?.volumes;
        let found = replicas.binary_search_by_key(&volume.0, |replica| replica.volume);
        replicas.get(found.ok()?)
    }

    /// What the node says, if it answered just now and its process is the one that the catalog counts on.
    pub fn registered(&self, catalog: &Catalog, node: NodeId) -> Option<&NodeTelemetry> {
        self.said()
            .filter(|said| process(catalog, node, said).is_registered(catalog, node))
    }

    /// What the node says, if it answered just now.
    pub fn said(&self) -> Option<&NodeTelemetry> {
        self.runtime.as_ref().filter(|_| self.answers)
    }
}

/// What every node was last heard to say.
pub type Observations = BTreeMap<NodeId, Observation>;

/// What those say that answered just now, for a controller.
pub fn reports(catalog: &Catalog, observations: &Observations) -> Reports {
    let said = observations.iter().filter_map(|(node, seen)| {
        let (said, heard_at_ms) = seen.said().zip(seen.heard_at_ms)?;
        Some((*node, report(catalog, *node, said, heard_at_ms)))
    });
    said.collect()
}
