//! One cluster: a single node, its catalog, and the content of its volumes and images.

use super::{PROTECTION, Pair};
use isthmus_advice::far::wire::Manifest;
use isthmus_catalog::{
    Announcement, BootId, Catalog, ClusterCommand, Command, DomainRecord, DomainRole, DomainState,
    Level, Membership, NodeCommand, NodeEntry, NodeTerms, PointId, ProtectionRecord, Role,
};
use isthmus_control::far::Points;
use isthmus_control::{Controller, View};
use isthmus_engine::{
    BLOCK_BYTES, DomainId, Incarnation, NodeId, ReplicaId, SnapshotId, Time, VolumeId,
};
use std::collections::{BTreeMap, BTreeSet};

pub const REPLICA: ReplicaId = ReplicaId {
    node: NodeId(1),
    incarnation: Incarnation(1),
};
pub const BLOCKS_MAX: usize = 6;

/// For each block, the number of its last write; 0 if there was none, also beyond the volume's end.
pub type Content = [u64; BLOCKS_MAX];

#[derive(Default)]
pub struct Cluster {
    pub catalog: Catalog,
    /// An earlier catalog of the same generation.
    pub saved: Option<Catalog>,
    pub volumes: BTreeMap<VolumeId, Content>,
    /// Deleted ones too: only the catalog says which exist.
    pub images: BTreeMap<(SnapshotId, VolumeId), Content>,
    pub controller: Points,
    /// The peer's announcements that are held back on their way here.
    pub delayed: Vec<Announcement>,
    /// The manifest that has arrived for the next transfer.
    pub manifest: Option<(PointId, Manifest)>,
}

impl Cluster {
    pub fn record(&self) -> Option<&ProtectionRecord> {
        self.catalog.far.protections.get(PROTECTION)
    }

    pub fn role(&self) -> Option<Role> {
        Some(self.record()?.standing.role)
    }

    pub fn serves(&self) -> bool {
        self.record().is_some_and(ProtectionRecord::serves)
    }

    pub fn content(&self, volume: VolumeId) -> Content {
        self.volumes.get(&volume).copied().unwrap_or_default()
    }

    pub fn blocks(&self, volume: VolumeId) -> usize {
        (self.catalog.volumes[&volume].bytes / BLOCK_BYTES) as usize
    }

    pub fn live_volumes(&self) -> Vec<VolumeId> {
        self.catalog.volumes.live().map(|it| *it.0).collect()
    }

    /// The protection's current volumes, by name.
    pub fn group(&self) -> BTreeMap<String, Content> {
        let volumes = self
            .record()
            .into_iter()
            .flat_map(|it| it.volumes(Membership::Current));
        volumes
            .map(|id| (self.catalog.volumes[&id].name.clone(), self.content(id)))
            .collect()
    }

    pub fn summary(&self) -> String {
        let Some(it) = self.record() else {
            return "no protection".to_owned();
        };
        let points = Vec::from_iter(
            self.catalog
                .points(it)
                .map(|it| (it.id.number, it.snapshot.0, it.received_ms.is_some())),
        );
        format!(
            "{:?}, doubted {}, points {points:?}, {:?}, problem {:?}",
            it.standing, it.is_doubted, it.members, it.problem
        )
    }
}

impl Pair {
    pub fn form(&mut self, at: usize) {
        let domain = DomainRecord {
            name: "site".to_owned(),
            role: DomainRole::Data,
            state: DomainState::Active,
            since_ms: 0,
            created_ms: 0,
        };
        let node = NodeEntry {
            name: "node".to_owned(),
            domain: DomainId(1),
            peer_address: String::new(),
            api_address: String::new(),
            nbd_address: None,
        };
        let form = ClusterCommand::Form {
            cluster_name: format!("cluster-{at}"),
            cluster_id: at as u64 + 1,
            domains: vec![(DomainId(1), domain)],
            nodes: vec![(REPLICA.node, node)],
            level: Level::THIRD,
        };
        let started = NodeCommand::StartedWith {
            node: REPLICA.node,
            incarnation: REPLICA.incarnation,
            starts: 1,
            boot: BootId(1),
            terms: NodeTerms {
                newest: Level::THIRD,
                lease_ms: 1000,
            },
        };
        assert!(self.apply(at, Command::Cluster(form)) && self.apply(at, Command::Node(started)));
    }

    pub fn run_controller(&mut self, at: usize) {
        let Cluster {
            catalog,
            controller,
            ..
        } = &mut self.clusters[at];
        if controller.needs(catalog).is_none() {
            return;
        }
        let findings = controller.look(&View {
            catalog,
            voters: &BTreeSet::new(),
            roster: None,
            reports: &Default::default(),
            now: Time(self.now_ms * 1_000_000),
            now_ms: self.now_ms,
        });
        for (command, _) in findings.commands {
            self.apply(at, command);
        }
    }

    /// The cluster goes on from its saved catalog, with its present data.
    pub fn force_generation(&mut self, at: usize) {
        let cluster = &mut self.clusters[at];
        cluster.catalog = cluster
            .saved
            .take()
            .unwrap_or_else(|| cluster.catalog.clone());
        (cluster.manifest, cluster.controller) = (None, Points::default());
        for id in Vec::from_iter(cluster.catalog.volumes.keys().copied()) {
            let blocks = cluster.blocks(id);
            cluster.volumes.entry(id).or_default()[blocks..].fill(0);
        }
        let id = self.next_number();
        assert!(self.apply(at, Command::Cluster(ClusterCommand::ForceGeneration { id })));
    }
}
