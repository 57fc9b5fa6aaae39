//! What follows the released form of a catalog once the level has risen.

use super::released::column;
use crate::level::Level;
use crate::record::{
    Access, Attachment, Catalog, Deletion, HalfRestore, Hold, Holdings, JobId, JobRecord, Jobs,
    LockId, Loss, Mark, Origin, RepositoryRecord, Restore, RestoreCourse, RestoreEnd, Rollback,
    ScheduleRecord, SnapshotRecord, WorkOwner,
};
use isthmus_engine::{DomainId, Epoch, NodeId, ReplicaId, SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A new field of a record gets its table at the end, and a new schema.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Additions {
    // Schema 7.
    level: Level,
    leases: BTreeMap<NodeId, u32>,
    // Schema 8.
    marks: BTreeMap<VolumeId, Mark>,
    promotions: BTreeMap<VolumeId, Epoch>,
    locks: BTreeMap<NodeId, LockId>,
    rollbacks: BTreeMap<NodeId, Rollback>,
    stranded: BTreeMap<VolumeId, Holdings>,
    unconfirmed: BTreeMap<NodeId, BTreeSet<NodeId>>,
    doubted_failovers: BTreeMap<String, BTreeSet<NodeId>>,
    rulings: BTreeMap<VolumeId, (ReplicaId, u64)>,
    // Schema 9.
    access: Access,
    attachments: BTreeMap<VolumeId, BTreeMap<NodeId, Attachment>>,
    successors: BTreeMap<VolumeId, BTreeMap<NodeId, NodeId>>,
    evacuated: BTreeMap<NodeId, ()>,
    // Schema 10.
    labels: BTreeMap<VolumeId, BTreeMap<String, String>>,
    deletions: BTreeMap<VolumeId, Deletion>,
    // Schema 11.
    snapshots: BTreeMap<SnapshotId, SnapshotRecord>,
    next_snapshot: u64,
    origins: BTreeMap<VolumeId, Origin>,
    restores: BTreeMap<VolumeId, Restore>,
    schedules: BTreeMap<String, ScheduleRecord>,
    last_restores: BTreeMap<VolumeId, RestoreEnd>,
    third: ThirdLevel,
    fourth: FourthLevel,
}

/// Schema 12. `THIRD_LEVEL_FIELDS` in `earlier.rs` counts these fields.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct ThirdLevel {
    accepted_losses: BTreeMap<VolumeId, Epoch>,
    unheard_snapshots: Vec<(u64, u64)>,
    heard_images: BTreeSet<(SnapshotId, VolumeId)>,
    log_ends: BTreeMap<VolumeId, Holdings>,
    losses: BTreeMap<VolumeId, Loss>,
    jobs: Vec<(JobId, JobRecord)>,
    last_job: u64,
    chosen_domains: BTreeMap<VolumeId, DomainId>,
    restore_courses: BTreeMap<VolumeId, RestoreCourse>,
    half_restores: BTreeMap<VolumeId, BTreeMap<NodeId, HalfRestore>>,
    holds: BTreeMap<SnapshotId, BTreeMap<String, Hold>>,
    budgets: BTreeMap<String, u64>,
    machines: BTreeMap<NodeId, String>,
    node_labels: BTreeMap<NodeId, BTreeMap<String, String>>,
    disk_selectors: BTreeMap<VolumeId, String>,
    provenances: BTreeMap<SnapshotId, BTreeMap<VolumeId, crate::Provenance>>,
    repositories: BTreeMap<String, RepositoryRecord>,
    adopted_sets: BTreeSet<String>,
    invitations: BTreeMap<crate::Fingerprint, crate::Invitation>,
    peers: BTreeMap<String, crate::PeerRecord>,
    protections: BTreeMap<String, crate::ProtectionRecord>,
    standby: BTreeMap<VolumeId, ()>,
    io_limits: BTreeMap<VolumeId, crate::IoLimits>,
    upkeep: Option<crate::Upkeep>,
}

/// Schema 13. `FOURTH_LEVEL_FIELDS` in `earlier.rs` counts these fields.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct FourthLevel {
    suspensions: BTreeMap<VolumeId, NodeId>,
    acknowledged_losses: BTreeMap<VolumeId, ()>,
    published_revisions: BTreeMap<VolumeId, u64>,
    unprotected_totals: BTreeMap<VolumeId, (u64, u64)>,
    unprotected: Vec<crate::UnprotectedInterval>,
    ownerships: BTreeMap<VolumeId, crate::Ownership>,
    job_owners: BTreeMap<JobId, WorkOwner>,
    hold_owners: BTreeMap<SnapshotId, BTreeMap<String, WorkOwner>>,
    identities: BTreeMap<VolumeId, crate::VolumeIdentity>,
    protection_details: BTreeMap<String, crate::ProtectionDetails>,
    restored_from: BTreeMap<VolumeId, crate::VolumeIdentity>,
    original_times: BTreeMap<SnapshotId, u64>,
    schedule_rates: BTreeMap<String, u64>,
    repository_health: BTreeMap<String, crate::RepositoryHealth>,
    later_times: BTreeMap<SnapshotId, BTreeMap<VolumeId, u64>>,
    discarded_protections: BTreeMap<String, BTreeSet<u64>>,
    original_names: BTreeMap<SnapshotId, BTreeMap<VolumeId, String>>,
    taken_over_protections: BTreeMap<String, BTreeSet<u64>>,
    stop_permits: BTreeMap<NodeId, u64>,
    join_tokens: BTreeMap<crate::Fingerprint, crate::JoinRights>,
    join_attempts: BTreeMap<NodeId, crate::Fingerprint>,
    proofs: BTreeMap<VolumeId, BTreeMap<crate::DrillTarget, crate::Proof>>,
    failover_policy: Option<crate::FailoverPolicy>,
}

impl FourthLevel {
    fn of(catalog: &Catalog) -> FourthLevel {
        let volumes = &catalog.volumes;
        FourthLevel {
            stop_permits: catalog.stop_permits.clone(),
            join_tokens: catalog.joining.tokens.clone(),
            join_attempts: catalog.joining.attempts.clone(),
            proofs: column(volumes, |it| {
                (!it.proofs.is_empty()).then(|| it.proofs.clone())
            }),
            failover_policy: catalog.upkeep.failover,
            suspensions: column(volumes, |it| it.suspended_for),
            acknowledged_losses: column(volumes, |it| it.is_loss_acknowledged.then_some(())),
            published_revisions: column(volumes, |it| it.published_revision),
            unprotected_totals: column(volumes, |it| {
                (it.unprotected_total != (0, 0)).then_some(it.unprotected_total)
            }),
            unprotected: catalog.unprotected.iter().cloned().collect(),
            ownerships: column(volumes, |it| {
                (it.ownership != crate::Ownership::default()).then(|| it.ownership.clone())
            }),
            identities: column(volumes, |it| it.identity),
            restored_from: column(volumes, |it| it.restored_from),
            original_times: column(&catalog.snapshots, |it| it.original_ms),
            later_times: column(&catalog.snapshots, |it| {
                Some(it.later_times.clone()).filter(|it| !it.is_empty())
            }),
            original_names: column(&catalog.snapshots, |it| {
                Some(it.original_names.clone()).filter(|it| !it.is_empty())
            }),
            taken_over_protections: (catalog.far.peers.iter())
                .filter(|(_, it)| !it.taken_over.is_empty())
                .map(|(name, it)| (name.clone(), it.taken_over.clone()))
                .collect(),
            discarded_protections: (catalog.far.peers.iter())
                .filter(|(_, it)| !it.discarded.is_empty())
                .map(|(name, it)| (name.clone(), it.discarded.clone()))
                .collect(),
            schedule_rates: (catalog.schedules.iter())
                .filter_map(|(name, it)| Some((name.clone(), it.bytes_per_second_max?)))
                .collect(),
            repository_health: (catalog.repositories.iter())
                .filter(|(_, it)| it.health != crate::RepositoryHealth::default())
                .map(|(name, it)| (name.clone(), it.health.clone()))
                .collect(),
            protection_details: (catalog.far.protections.iter())
                .filter(|(_, it)| it.details != crate::ProtectionDetails::default())
                .map(|(name, it)| (name.clone(), it.details.clone()))
                .collect(),
            job_owners: (catalog.jobs.iter())
                .filter_map(|(id, it)| Some((id, it.owner.clone()?)))
                .collect(),
            hold_owners: column(&catalog.snapshots, |it| {
                let owners = it
                    .holds
                    .iter()
                    .filter_map(|(tag, it)| Some((tag.clone(), it.owner.clone()?)));
                Some(BTreeMap::from_iter(owners)).filter(|it| !it.is_empty())
            }),
        }
    }
}

impl Additions {
    pub(super) fn of(catalog: &Catalog) -> Additions {
        let (nodes, volumes) = (&catalog.nodes, &catalog.volumes);
        Additions {
            level: catalog.level,
            leases: column(nodes, |it| it.lease_ms),
            marks: column(volumes, |it| it.mark),
            promotions: column(volumes, |it| it.promotion),
            locks: column(nodes, |it| it.lock),
            rollbacks: column(nodes, |it| it.rollback.clone()),
            stranded: column(volumes, |it| it.stranded.clone()),
            unconfirmed: column(nodes, |it| {
                (!it.went_on_without.is_empty()).then(|| it.went_on_without.clone())
            }),
            doubted_failovers: (catalog.failovers.iter())
                .filter_map(|it| Some((it.name.clone(), it.doubted.clone()?)))
                .collect(),
            rulings: column(volumes, |it| it.ruling),
            access: catalog.access.clone(),
            attachments: column(volumes, |it| {
                (!it.attachments.is_empty()).then(|| it.attachments.clone())
            }),
            successors: column(volumes, |it| {
                (!it.successors.is_empty()).then(|| it.successors.clone())
            }),
            evacuated: column(nodes, |it| it.is_evacuated.then_some(())),
            labels: column(volumes, |it| {
                (!it.labels.is_empty()).then(|| it.labels.clone())
            }),
            deletions: column(volumes, |it| it.deletion),
            snapshots: column(&catalog.snapshots, |it| Some(it.clone())),
            next_snapshot: catalog.next_snapshot,
            origins: column(volumes, |it| it.origin),
            restores: column(volumes, |it| it.restore),
            last_restores: column(volumes, |it| it.last_restore.clone()),
            schedules: catalog.schedules.clone().into_iter().collect(),
            fourth: FourthLevel::of(catalog),
            third: ThirdLevel {
                accepted_losses: column(volumes, |it| it.loss_accepted),
                unheard_snapshots: catalog.unheard_images.ids.clone(),
                heard_images: catalog.unheard_images.heard.clone(),
                log_ends: column(volumes, |it| {
                    (!it.log_ends.is_empty()).then(|| it.log_ends.clone())
                }),
                io_limits: column(volumes, |it| {
                    (it.io_limits != crate::IoLimits::default()).then_some(it.io_limits)
                }),
                chosen_domains: column(volumes, |it| it.chosen_domain),
                losses: column(volumes, |it| it.loss.clone()),
                jobs: catalog
                    .jobs
                    .iter()
                    .map(|(id, job)| (id, job.clone()))
                    .collect(),
                last_job: catalog.jobs.last_id,
                machines: column(nodes, |it| it.machine.clone()),
                node_labels: column(nodes, |it| {
                    (!it.labels.is_empty()).then(|| it.labels.clone())
                }),
                disk_selectors: column(volumes, |it| it.disk_selector.clone()),
                restore_courses: column(volumes, |it| {
                    (it.restore_course != RestoreCourse::Forward).then(|| it.restore_course.clone())
                }),
                half_restores: column(volumes, |it| {
                    (!it.half_restores.is_empty()).then(|| it.half_restores.clone())
                }),
                holds: column(&catalog.snapshots, |it| {
                    (!it.holds.is_empty()).then(|| it.holds.clone())
                }),
                budgets: (catalog.schedules.iter())
                    .filter_map(|(name, it)| Some((name.clone(), it.space_bytes_max?)))
                    .collect(),
                provenances: column(&catalog.snapshots, |it| {
                    (!it.provenances.is_empty()).then(|| it.provenances.clone())
                }),
                repositories: catalog.repositories.clone().into_iter().collect(),
                upkeep: Some(catalog.upkeep.clone()).filter(|it| *it != crate::Upkeep::default()),
                adopted_sets: (catalog.schedules.iter())
                    .filter(|(_, it)| it.has_adopted_set)
                    .map(|(name, _)| name.clone())
                    .collect(),
                invitations: catalog.far.invitations.clone().into_iter().collect(),
                peers: catalog.far.peers.clone().into_iter().collect(),
                protections: catalog.far.protections.clone().into_iter().collect(),
                standby: column(volumes, |it| it.is_standby.then_some(())),
            },
        }
    }

    pub(super) fn add_to(mut self, catalog: &mut Catalog) {
        catalog.level = self.level;
        catalog.access = self.access;
        for (id, snapshot) in &mut self.snapshots {
            snapshot.holds = self.third.holds.remove(id).unwrap_or_default();
            snapshot.provenances = self.third.provenances.remove(id).unwrap_or_default();
            snapshot.original_ms = self.fourth.original_times.remove(id);
            snapshot.later_times = self.fourth.later_times.remove(id).unwrap_or_default();
            snapshot.original_names = self.fourth.original_names.remove(id).unwrap_or_default();
            let mut owners = self.fourth.hold_owners.remove(id).unwrap_or_default();
            for (tag, hold) in &mut snapshot.holds {
                hold.owner = owners.remove(tag);
            }
        }
        for (id, job) in &mut self.third.jobs {
            job.owner = self.fourth.job_owners.remove(id);
        }
        for (name, protection) in &mut self.third.protections {
            protection.details = self
                .fourth
                .protection_details
                .remove(name)
                .unwrap_or_default();
        }
        for (name, peer) in &mut self.third.peers {
            peer.taken_over = (self.fourth.taken_over_protections.remove(name)).unwrap_or_default();
            peer.discarded = (self.fourth.discarded_protections.remove(name)).unwrap_or_default();
        }
        for (name, repository) in &mut self.third.repositories {
            repository.health = self
                .fourth
                .repository_health
                .remove(name)
                .unwrap_or_default();
        }
        for (name, schedule) in &mut self.schedules {
            schedule.bytes_per_second_max = self.fourth.schedule_rates.remove(name);
            schedule.space_bytes_max = self.third.budgets.remove(name);
            schedule.has_adopted_set = self.third.adopted_sets.contains(name);
        }
        catalog.snapshots = self.snapshots.into_iter().collect();
        catalog.next_snapshot = self.next_snapshot;
        catalog.unheard_images.ids = self.third.unheard_snapshots;
        catalog.unheard_images.heard = self.third.heard_images;
        catalog.jobs = Jobs::of(self.third.jobs, self.third.last_job);
        catalog.repositories = self.third.repositories.into_iter().collect();
        catalog.upkeep = self.third.upkeep.unwrap_or_default();
        catalog.upkeep.failover = self.fourth.failover_policy;
        catalog.unprotected = self.fourth.unprotected.into();
        catalog.stop_permits = self.fourth.stop_permits;
        catalog.joining = crate::Joining {
            tokens: self.fourth.join_tokens,
            attempts: self.fourth.join_attempts,
        };
        catalog.far = crate::Far {
            invitations: self.third.invitations.into_iter().collect(),
            peers: self.third.peers.into_iter().collect(),
            protections: self.third.protections.into_iter().collect(),
        };
        catalog.schedules = self.schedules.into_iter().collect();
        for (id, node) in &mut catalog.nodes {
            node.lease_ms = self.leases.remove(id);
            node.lock = self.locks.remove(id);
            node.machine = self.third.machines.remove(id);
            node.labels = self.third.node_labels.remove(id).unwrap_or_default();
            node.rollback = self.rollbacks.remove(id);
            node.went_on_without = self.unconfirmed.remove(id).unwrap_or_default();
            node.is_evacuated = self.evacuated.contains_key(id);
        }
        for id in catalog.volumes.keys().copied().collect::<Vec<_>>() {
            if let Some(volume) = catalog.volumes.get_mut(&id) {
                volume.mark = self.marks.remove(&id);
                volume.promotion = self.promotions.remove(&id);
                volume.stranded = self.stranded.remove(&id);
                volume.log_ends = self.third.log_ends.remove(&id).unwrap_or_default();
                volume.loss = self.third.losses.remove(&id);
                volume.chosen_domain = self.third.chosen_domains.remove(&id);
                volume.io_limits = self.third.io_limits.remove(&id).unwrap_or_default();
                volume.ruling = self.rulings.remove(&id);
                volume.disk_selector = self.third.disk_selectors.remove(&id);
                volume.attachments = self.attachments.remove(&id).unwrap_or_default();
                volume.successors = self.successors.remove(&id).unwrap_or_default();
                volume.labels = self.labels.remove(&id).unwrap_or_default();
            }
        }
        // Anew, because a deleted volume may have another's name.
        let volumes = catalog.volumes.iter().map(|(id, volume)| {
            let mut volume = volume.clone();
            volume.deletion = self.deletions.remove(id);
            volume.origin = self.origins.remove(id);
            volume.restore = self.restores.remove(id);
            volume.loss_accepted = self.third.accepted_losses.remove(id);
            volume.restore_course = self.third.restore_courses.remove(id).unwrap_or_default();
            volume.half_restores = self.third.half_restores.remove(id).unwrap_or_default();
            volume.is_standby = self.third.standby.contains_key(id);
            volume.last_restore = self.last_restores.remove(id);
            volume.suspended_for = self.fourth.suspensions.remove(id);
            volume.is_loss_acknowledged = self.fourth.acknowledged_losses.contains_key(id);
            volume.published_revision = self.fourth.published_revisions.remove(id);
            volume.identity = self.fourth.identities.remove(id);
            volume.proofs = self.fourth.proofs.remove(id).unwrap_or_default();
            volume.restored_from = self.fourth.restored_from.remove(id);
            volume.ownership = self.fourth.ownerships.remove(id).unwrap_or_default();
            volume.unprotected_total = self
                .fourth
                .unprotected_totals
                .remove(id)
                .unwrap_or_default();
            (*id, volume)
        });
        catalog.volumes = volumes.collect();
        for report in catalog.failovers.iter_mut() {
            report.doubted = self.doubted_failovers.get(&report.name).cloned();
        }
    }
}

impl Catalog {
    /// Whether the schema of its level has a place for all that it holds.
    pub(crate) fn fits_its_level(&self) -> bool {
        match self.level {
            Level::FIRST => Additions::of(self) == Additions::default(),
            Level::SECOND if Additions::of(self).third != ThirdLevel::default() => false,
            Level::SECOND | Level::THIRD => FourthLevel::of(self) == FourthLevel::default(),
            _ => true,
        }
    }
}
