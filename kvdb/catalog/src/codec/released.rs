//! A catalog as the released version has it, schema 6: what it learnt of nodes and volumes after schema 2 stands in tables beside them.
//!
//! These types are a format. So are those of the records that they use as they are; `tests/fuzz/released/` holds both to their bytes.

use crate::answer::{Answer, RequestId};
use crate::level::Level;
use crate::record::{
    Access, AuditDigest, AuditRecord, BootId, Catalog, DomainRecord, DomainUpdate, FailoverReport,
    FailoverVolume, Handover, Lineage, NodeEntry, NodeRecord, Publication, Relocation, Snapshots,
    VolumePolicy, VolumeRecord,
};
use imbl::Vector;
use isthmus_engine::{DomainId, Epoch, Incarnation, NodeId, ReplicaId, VolumeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Standard collections only: the decoders of the shared ones allocate whatever length the input claims. A map to `()` has the bytes of a set.
#[derive(Serialize, Deserialize)]
pub(super) struct Released {
    cluster_name: String,
    cluster_id: u64,
    generation: u32,
    revision: u64,
    domains: BTreeMap<DomainId, DomainRecord>,
    nodes: BTreeMap<NodeId, Node>,
    volumes: BTreeMap<VolumeId, Volume>,
    next_volume: u64,
    updates: VecDeque<DomainUpdate>,
    audit: Vec<Audit>,
    answers: Vec<(RequestId, Answer)>,
    // Schema 3.
    boots: BTreeMap<NodeId, BootId>,
    rebooted: BTreeMap<VolumeId, BTreeSet<ReplicaId>>,
    // Schema 4.
    published: BTreeMap<VolumeId, Publication>,
    relocations: BTreeMap<VolumeId, Relocation>,
    failovers: Vec<Failover>,
    audit_digests: Vec<AuditDigest>,
    // Schema 5.
    lineage: Lineage,
    unproven: BTreeMap<VolumeId, ()>,
    unheard: Vec<(u64, u64)>,
    diskless: BTreeMap<NodeId, ()>,
    // Schema 6.
    declared_off: BTreeMap<NodeId, ()>,
}

impl Released {
    pub(super) fn of(catalog: &Catalog) -> Released {
        let (nodes, volumes) = (&catalog.nodes, &catalog.volumes);
        Released {
            cluster_name: catalog.cluster_name.clone(),
            cluster_id: catalog.cluster_id,
            generation: catalog.generation,
            revision: catalog.revision,
            domains: catalog.domains.clone(),
            nodes: column(nodes, |it| Some(Node::of(it.clone()))),
            volumes: column(volumes, |it| Some(Volume::of(it.clone()))),
            next_volume: catalog.next_volume,
            updates: catalog.updates.clone(),
            audit: catalog.audit.iter().cloned().map(Audit::of).collect(),
            answers: catalog.answers.iter().cloned().collect(),
            boots: column(nodes, |it| it.boot),
            rebooted: column(volumes, |it| {
                (!it.rebooted.is_empty()).then(|| it.rebooted.clone())
            }),
            published: column(volumes, |it| it.published),
            relocations: column(volumes, |it| it.relocation),
            failovers: (catalog.failovers.iter().cloned().map(Failover::of)).collect(),
            audit_digests: catalog.audit.iter().map(|it| it.digest).collect(),
            lineage: catalog.lineage.clone(),
            unproven: column(volumes, |it| it.is_set_void.then_some(())),
            unheard: catalog.unheard.clone(),
            diskless: column(nodes, |it| it.is_diskless.then_some(())),
            declared_off: column(nodes, |it| it.is_declared_off.then_some(())),
        }
    }

    pub(super) fn catalog(mut self) -> Catalog {
        let nodes = self.nodes.into_iter().map(|(id, node)| {
            let mut node = node.record();
            node.boot = self.boots.remove(&id);
            node.is_diskless = self.diskless.contains_key(&id);
            node.is_declared_off = self.declared_off.contains_key(&id);
            (id, node)
        });
        let volumes = self.volumes.into_iter().map(|(id, volume)| {
            let mut volume = volume.record();
            volume.rebooted = self.rebooted.remove(&id).unwrap_or_default();
            volume.published = self.published.remove(&id);
            volume.relocation = self.relocations.remove(&id);
            volume.is_set_void = self.unproven.contains_key(&id);
            (id, volume)
        });
        Catalog {
            cluster_name: self.cluster_name,
            cluster_id: self.cluster_id,
            level: Level::FIRST,
            access: Access::default(),
            snapshots: Snapshots::default(),
            next_snapshot: 0,
            unheard_images: crate::UnheardImages::default(),
            schedules: imbl::OrdMap::new(),
            repositories: Default::default(),
            far: crate::Far::default(),
            upkeep: crate::Upkeep::default(),
            unprotected: imbl::Vector::new(),
            stop_permits: Default::default(),
            joining: crate::Joining::default(),
            jobs: crate::Jobs::default(),
            generation: self.generation,
            lineage: self.lineage,
            revision: self.revision,
            domains: self.domains,
            updates: self.updates,
            failovers: self.failovers.into_iter().map(Failover::record).collect(),
            nodes: nodes.collect(),
            volumes: volumes.collect(),
            next_volume: self.next_volume,
            unheard: self.unheard,
            audit: trail(self.audit, &self.audit_digests),
            answers: self.answers.into_iter().collect(),
        }
    }
}

/// One field of all records that have it, by their ids.
pub(super) fn column<'a, K: Copy + Ord + 'a, R: 'a, V>(
    records: impl IntoIterator<Item = (&'a K, &'a R)>,
    field: impl Fn(&R) -> Option<V>,
) -> BTreeMap<K, V> {
    (records.into_iter())
        .filter_map(|(id, record)| Some((*id, field(record)?)))
        .collect()
}

/// A trail of before there were digests gets them here, the same on every node. Where only some are missing, the trail shows a gap.
fn trail(lines: Vec<Audit>, digests: &[AuditDigest]) -> Vector<AuditRecord> {
    let mut before = AuditDigest::default();
    let records = lines.into_iter().enumerate().map(|(index, line)| {
        let mut record = line.record();
        record.digest = match digests {
            [] => record.digest_after(before),
            _ => digests.get(index).copied().unwrap_or_default(),
        };
        before = record.digest;
        record
    });
    records.collect()
}

/// In commands it has the form of a node that never started.
impl Serialize for NodeEntry {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Node::of(self.clone().into()).serialize(to)
    }
}

impl<'de> Deserialize<'de> for NodeEntry {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<NodeEntry, D::Error> {
        Node::deserialize(from).map(|node| node.record().into())
    }
}

#[derive(Serialize, Deserialize)]
struct Node {
    name: String,
    domain: DomainId,
    peer_address: String,
    api_address: String,
    nbd_address: Option<String>,
    incarnation: Option<Incarnation>,
    starts: u64,
}

impl Node {
    fn of(record: NodeRecord) -> Node {
        Node {
            name: record.name,
            domain: record.domain,
            peer_address: record.peer_address,
            api_address: record.api_address,
            nbd_address: record.nbd_address,
            incarnation: record.incarnation,
            starts: record.starts,
        }
    }

    fn record(self) -> NodeRecord {
        NodeRecord {
            name: self.name,
            domain: self.domain,
            peer_address: self.peer_address,
            api_address: self.api_address,
            nbd_address: self.nbd_address,
            incarnation: self.incarnation,
            starts: self.starts,
            is_diskless: false,
            is_declared_off: false,
            boot: None,
            lease_ms: None,
            lock: None,
            rollback: None,
            went_on_without: BTreeSet::new(),
            is_evacuated: false,
            machine: None,
            labels: BTreeMap::new(),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Volume {
    name: String,
    bytes: u64,
    block_bytes: u32,
    created_ms: u64,
    policy: VolumePolicy,
    epoch: Epoch,
    primary: Option<ReplicaId>,
    opened: bool,
    in_sync: BTreeSet<ReplicaId>,
    opened_set: BTreeSet<ReplicaId>,
    granted_set: BTreeSet<ReplicaId>,
    complete: BTreeSet<ReplicaId>,
    handover: Handover,
    served: bool,
    replicas: BTreeSet<NodeId>,
    unprotected_since_ms: Option<u64>,
}

impl Volume {
    fn of(record: VolumeRecord) -> Volume {
        Volume {
            name: record.name,
            bytes: record.bytes,
            block_bytes: record.block_bytes,
            created_ms: record.created_ms,
            policy: record.policy,
            epoch: record.epoch,
            primary: record.primary,
            opened: record.opened,
            in_sync: record.in_sync,
            opened_set: record.opened_set,
            granted_set: record.granted_set,
            complete: record.complete,
            handover: record.handover,
            served: record.served,
            replicas: record.replicas,
            unprotected_since_ms: record.unprotected_since_ms,
        }
    }

    fn record(self) -> VolumeRecord {
        VolumeRecord {
            name: self.name,
            bytes: self.bytes,
            block_bytes: self.block_bytes,
            created_ms: self.created_ms,
            policy: self.policy,
            epoch: self.epoch,
            primary: self.primary,
            opened: self.opened,
            in_sync: self.in_sync,
            opened_set: self.opened_set,
            granted_set: self.granted_set,
            complete: self.complete,
            handover: self.handover,
            served: self.served,
            replicas: self.replicas,
            unprotected_since_ms: self.unprotected_since_ms,
            ..VolumeRecord::default()
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Failover {
    name: String,
    domain: DomainId,
    automatic: bool,
    at_ms: u64,
    others: u32,
    volumes: Vec<FailoverVolume>,
}

impl Failover {
    fn of(record: FailoverReport) -> Failover {
        Failover {
            name: record.name,
            domain: record.domain,
            automatic: record.automatic,
            at_ms: record.at_ms,
            others: record.others,
            volumes: record.volumes,
        }
    }

    fn record(self) -> FailoverReport {
        FailoverReport {
            name: self.name,
            domain: self.domain,
            automatic: self.automatic,
            at_ms: self.at_ms,
            others: self.others,
            volumes: self.volumes,
            doubted: None,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Audit {
    revision: u64,
    at_ms: u64,
    who: String,
    why: String,
    what: String,
}

impl Audit {
    fn of(record: AuditRecord) -> Audit {
        Audit {
            revision: record.revision,
            at_ms: record.at_ms,
            who: record.who,
            why: record.why,
            what: record.what,
        }
    }

    fn record(self) -> AuditRecord {
        AuditRecord {
            revision: self.revision,
            at_ms: self.at_ms,
            who: self.who,
            why: self.why,
            what: self.what,
            digest: AuditDigest::default(),
        }
    }
}
