//! The facts that planners and controllers decide by, made of the telemetry that real nodes send.

use super::node::id_of;
use super::{NAMES, Simulation};
use isthmus_advice::facts::Facts;
use isthmus_advice::observation::{self, Observation, Observations};
use isthmus_advice::snapshots::held::{HeldImage, Holdings};
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_advice::telemetry::replica::{self, Moment};
use isthmus_api::{LinkRuntime, LinkState, Terms, VolumeRuntime};
use isthmus_catalog::Catalog;
use isthmus_control::{Detail, Reports};
use isthmus_engine::VolumeId;
use std::sync::Arc;

/// Every disk reports ample room. A full one shows only in its replicas' faults.
const DISK_BYTES: u64 = 1 << 40;

impl Simulation {
    /// What the members that `asker` reaches report to a controller.
    pub(super) fn reports(&self, catalog: &Catalog, asker: usize, detail: Detail) -> Reports {
        observation::reports(catalog, &self.observe(asker, detail))
    }

    /// The facts for `status` at a member: confirmed if it reaches a majority, else by its own catalog.
    pub(crate) fn facts(&self, asker: usize) -> Facts {
        match self.reaches_majority(asker) {
            true => self.confirmed_facts(asker, self.kvdb.catalog()),
            false => Facts {
                confirmed: false,
                ..self.confirmed_facts(asker, &self.catalog_at(asker))
            },
        }
    }

    /// The facts at a member for which a majority has confirmed `catalog`.
    pub(super) fn confirmed_facts(&self, asker: usize, catalog: &Arc<Catalog>) -> Facts {
        Facts {
            catalog: Arc::new(catalog.without_deleted()),
            whole_catalog: Arc::clone(catalog),
            confirmed: true,
            observations: self.observe(asker, Detail::Replicas),
            kvdb: self.kvdb_view(asker),
            this_node: id_of(asker),
            now_ms: self.wall_ms(),
        }
    }

    /// The images of a volume at the nodes that have answered for these facts.
    pub(super) fn holdings(&self, facts: &Facts, volume: VolumeId) -> Holdings {
        let answering = self.nodes.iter().filter(|node| facts.answers(node.id));
        let answers = answering.map(|node| {
            let status = self.status_at(node.id, volume);
            let images = status.iter().flat_map(|it| &it.images.held);
            let images = images.map(|image| HeldImage {
                volume,
                snapshot: image.snapshot,
                is_whole: image.is_whole,
                sizes: None,
                bad_offset: None,
            });
            (node.id, images.collect())
        });
        answers.collect()
    }

    pub(crate) fn observe(&self, asker: usize, detail: Detail) -> Observations {
        let observations = (0..self.scenario.world.nodes()).map(|member| {
            let answers = self.can_ask(asker, member);
            let observation = Observation {
                answers,
                runtime: answers.then(|| self.telemetry(member, detail)),
                heard_at_ms: answers.then(|| self.wall_ms()),
                ..Observation::default()
            };
            (id_of(member), observation)
        });
        observations.chain(self.observe_worker()).collect()
    }

    /// Uptime stays zero: no run lasts the day after which the level rises by itself.
    fn telemetry(&self, member: usize, detail: Detail) -> NodeTelemetry {
        let (peers, terms) = (self.peers_of(member), self.kvdb.version(member).terms());
        let others = (0..self.scenario.world.nodes()).filter(|other| *other != member);
        let links = others.map(id_of).map(|peer| LinkRuntime {
            peer: peer.0,
            state: match peers.contains(&peer) {
                true => LinkState::Good,
                false => LinkState::Down,
            },
            ..LinkRuntime::default()
        });
        let mut telemetry = NodeTelemetry {
            node: id_of(member).0,
            name: NAMES[member].to_owned(),
            observed_at_ms: self.wall_ms(),
            volumes: match detail {
                Detail::Replicas => self.replicas_of(member),
                _ => Vec::new(),
            },
            links: links.collect(),
            sessions: Some(peers.iter().map(|peer| peer.0).collect()),
            terms: Some(Terms {
                level: terms.newest.0,
                lease_ms: terms.lease_ms,
            }),
            store_bytes_total: Some(DISK_BYTES),
            store_bytes_free: Some(DISK_BYTES),
            ..self.process_of(member)
        };
        self.port.complete(member, &mut telemetry);
        telemetry
    }

    fn replicas_of(&self, member: usize) -> Vec<VolumeRuntime> {
        let node = self.nodes.get(member);
        let Some((node, host)) = node.and_then(|node| Some((node, node.host.as_ref()?))) else {
            return Vec::new();
        };
        let now = Moment {
            time: node.clock.at(self.schedule.now()),
            wall_ms: self.wall_ms(),
        };
        let open = host.status(now.time).into_iter();
        let open = open.map(|status| replica::runtime(&status, node.id, &node.known, now));
        let closed = host.closed().iter();
        let closed = closed.map(|(volume, why)| replica::closed(*volume, why));
        let mut replicas = Vec::from_iter(open.chain(closed));
        replicas.sort_by_key(|it| it.volume);
        replicas
    }
}
