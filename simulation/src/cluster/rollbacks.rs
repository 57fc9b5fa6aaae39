//! Disks are copied and put back (I13, decision 34); a node that finds it out takes a new incarnation, as in `node/src/rollback.rs`.
//!
//! Writes may be missing in three cases only. A restored store against which kvdb has no evidence is promoted, or all nodes were restored
//! together: then those since the copy. Or a stranded volume goes on with a loss that is announced. Only a restored store may be found out.

use super::node::{id_of, index_of};
use super::{Event, NAMES, Simulation};
use crate::checkers::{Loss, Stamp, currency};
use crate::group::{MemberCopy, Store};
use crate::scenario::{Micros, NodeSet, WITNESS};
use crate::schedule::{MICROSECOND, MILLISECOND};
use isthmus_catalog::{Catalog, Durability, Finding, Level, LossCause, VolumeRecord};
use isthmus_engine::{Incarnation, ReplicaId, VolumeId};
use isthmus_simulated_disk::SimulatedDisk;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A snapshot of all that a node stores.
#[derive(Debug)]
struct Snapshot {
    store: Store,
    replicas: Option<SimulatedDisk>,
    member: Option<MemberCopy>,
    taken: Stamp,
    /// What was committed then.
    catalog: Arc<Catalog>,
    /// The writes that its replicas may have lacked even then, after an earlier rollback.
    lacking: BTreeMap<VolumeId, Loss>,
}

/// What is true of the nodes' pasts.
#[derive(Debug, Default)]
pub(super) struct Rollbacks {
    /// The last one of each node.
    snapshots: BTreeMap<usize, Snapshot>,
    branches: u32,
    /// Nodes that went back, and have not taken a new incarnation since.
    unnoticed: BTreeSet<usize>,
    /// What their replicas may lack, until they are levelled.
    lacking: BTreeMap<(usize, VolumeId), Loss>,
    /// What volumes may lack because all nodes went back, until the next promotion.
    lacking_everywhere: BTreeMap<VolumeId, Loss>,
}

impl Rollbacks {
    pub fn has_copy(&self, index: usize) -> bool {
        self.snapshots.contains_key(&index)
    }

    pub fn is_unnoticed(&self, index: usize) -> bool {
        self.unnoticed.contains(&index)
    }
}

impl Snapshot {
    /// What a member of the set may lack that was copied at this time.
    fn loss(&self, volume: &VolumeRecord) -> Loss {
        match volume.policy.durability {
            Durability::Acknowledged => Loss::Since(Reverse(self.taken)),
            Durability::Flush => Loss::Accepted,
        }
    }
}

impl Simulation {
    fn store_mut(&mut self, index: usize) -> &mut Store {
        match index {
            WITNESS => &mut self.witness_store,
            _ => &mut self.nodes[index].store,
        }
    }

    pub(super) fn take_snapshot(&mut self, index: usize) {
        let is_there = self.nodes.has(index) || index == WITNESS && !self.kvdb.is_stand_in();
        if !is_there {
            return;
        }
        let seed = self.random.next_u64();
        let snapshot = Snapshot {
            member: self.at_members(|group| group.copy_disk(index)),
            store: self.store_mut(index).clone(),
            replicas: (index != WITNESS).then(|| self.nodes[index].disk_mut().snapshot(seed)),
            taken: self.checkers.stamp(),
            catalog: Arc::clone(self.kvdb.catalog()),
            lacking: (self.rollbacks.lacking.iter())
                .filter(|((of, _), _)| *of == index)
                .map(|((_, volume), loss)| (*volume, *loss))
                .collect(),
        };
        self.rollbacks.snapshots.insert(index, snapshot);
    }

    /// The machines are switched off, and start from their last snapshots, within twice this time.
    pub(super) fn restore_disks(&mut self, nodes: NodeSet, for_us: Micros) {
        let mut nodes = Vec::from(nodes);
        nodes.retain(|index| self.rollbacks.has_copy(*index));
        // The leader may have moved the votes since the last look.
        self.at_members(crate::group::Group::follow_voters);
        for index in &nodes {
            let off_for = (for_us + self.random.below(for_us + 1)) * MICROSECOND;
            self.restart(*index, true, off_for);
        }
        let snapshots = std::mem::take(&mut self.rollbacks.snapshots);
        for index in &nodes {
            self.put_back(*index, &snapshots[index]);
        }
        let oldest = snapshots.values().min_by_key(|snapshot| snapshot.taken);
        match oldest.filter(|_| nodes.len() == self.scenario.world.nodes()) {
            Some(oldest) => self.all_go_back(oldest),
            None => {
                self.at_members(crate::group::Group::note_holders);
                self.rollbacks.snapshots = snapshots;
            }
        }
    }

    pub(super) fn restart(&mut self, index: usize, power_lost: bool, off_for: u64) {
        if index == WITNESS {
            return self.kill_witness(power_lost, off_for);
        }
        self.stop(index, power_lost);
        self.schedule.after(off_for, Event::Start(index));
    }

    fn put_back(&mut self, index: usize, snapshot: &Snapshot) {
        self.summary.restored += 1;
        self.checkers.keeping.excuse(|_| true);
        self.rollbacks.branches += 1;
        self.rollbacks.unnoticed.insert(index);
        *self.store_mut(index) = Store {
            branch: self.rollbacks.branches,
            ..snapshot.store.clone()
        };
        if let Some(member) = &snapshot.member {
            self.at_members(|group| group.restore_disk(index, member));
        }
        let Some(replicas) = &snapshot.replicas else {
            return;
        };
        *self.nodes[index].disk_mut() = replicas.snapshot(self.random.next_u64());
        self.forget_requests_of(index);
        self.checkers.progress.forget(id_of(index));
        let replica = ReplicaId {
            node: id_of(index),
            incarnation: snapshot.store.incarnation,
        };
        for volume in self.kvdb.catalog().volumes.keys() {
            let then = snapshot.catalog.volumes.get(volume);
            let member = then.filter(|record| record.opened_set.contains(&replica));
            let loss = member.map_or(Loss::Accepted, |record| snapshot.loss(record));
            let loss = snapshot
                .lacking
                .get(volume)
                .map_or(loss, |it| loss.max(*it));
            let lacking = self
                .rollbacks
                .lacking
                .entry((index, *volume))
                .or_insert(loss);
            *lacking = loss.max(*lacking);
        }
    }

    fn all_go_back(&mut self, oldest: &Snapshot) {
        for (volume, record) in &oldest.catalog.volumes {
            (self.rollbacks.lacking_everywhere)
                .entry(*volume)
                .or_insert(oldest.loss(record));
        }
        self.originals.clear();
        self.checkers.all_went_back();
        self.rewind_snapshots(&oldest.catalog);
        self.control = None;
        self.rewind_kvdb(&oldest.catalog);
    }

    /// A node's process has found that its store went back.
    pub(super) fn went_back(&mut self, index: usize, finding: Finding) {
        self.note(NAMES[index], || format!("went back: {finding:?}"));
        if !self.rollbacks.is_unnoticed(index) {
            return self.fail(
                "healthy",
                format!(
                    "{} is taken for a store that went back: {finding:?}",
                    NAMES[index]
                ),
            );
        }
        let with_all = self.kvdb.started_with_all(index);
        let incarnation = Incarnation(self.random.next_u64() | 1);
        let off_for = self.random.below(200 * MILLISECOND);
        self.restart(index, false, off_for);
        self.store_mut(index).renew(incarnation, finding, with_all);
        self.rollbacks.unnoticed.remove(&index);
        self.rollbacks.lacking.retain(|(of, _), _| *of != index);
        self.summary.renewed += 1;
    }

    /// Whether a replica has stopped because it lacks records, and rightly so.
    pub(super) fn is_rightly_short(&self, index: usize, volume: VolumeId) -> bool {
        let host = self.nodes[index].host.as_ref();
        let replica = host.and_then(|host| host.replicas().get(&volume));
        self.rollbacks.is_unnoticed(index) && replica.is_some_and(|it| it.engine().is_short())
    }

    /// A node's host has acted on a catalog, and goes on.
    pub(super) fn check_currency(&mut self, index: usize) {
        let node = &self.nodes[index];
        let Some(host) = &node.host else { return };
        let behind = host.replicas().iter().find_map(|(volume, replica)| {
            let (record, mark) = (node.known.volumes.get(volume)?, node.known.mark(*volume)?);
            let (epoch, end) = (
                replica.engine().configuration().epoch,
                replica.engine().log().end(),
            );
            let counts = record.opened_set.contains(&host.me())
                && epoch <= record.epoch
                && !replica.engine().is_damaged();
            let what = currency::takes_part(epoch, end, mark)
                .err()
                .filter(|_| counts)?;
            Some(format!("{} {volume}: {what}", node.id))
        });
        if let Some(what) = behind {
            self.fail("currency", what);
        }
    }

    /// kvdb has committed something.
    pub(super) fn follow_rollbacks(&mut self, before: &Catalog, after: &Catalog) {
        for index in self.rollbacks.unnoticed.clone() {
            let (node, store) = (id_of(index), self.store_mut(index));
            if store.is_accepted(node, after)
                && !store.is_accepted(node, before)
                && let Err(what) =
                    currency::is_accepted(store.incarnation, &store.earlier, &before.nodes[&node])
            {
                self.fail("currency", what);
            }
        }
        for (volume, record) in &after.volumes {
            let Some(old) = before.volumes.get(volume) else {
                continue;
            };
            // The last member that kvdb took to have kept its memory was restored: so all have lost power.
            let rollbacks = |it: &Catalog| -> Vec<_> {
                it.nodes
                    .values()
                    .filter_map(|it| it.rollback.clone())
                    .collect()
            };
            if rollbacks(before) != rollbacks(after)
                && !old.rebooted.is_empty()
                && record.rebooted.is_empty()
            {
                self.checkers.all_kernels_lost(*volume);
            }
            let announced = format!("LOSS: all nodes were restored; volume {} ", record.name);
            let is_settled = before.is_unproven(*volume) && !after.is_unproven(*volume);
            // Below level 4, the audit record is all there is, and it names only as many volumes as fit.
            let is_announced = |what: &str| match after.level >= Level::FOURTH {
                true => {
                    what.starts_with("LOSS")
                        && record
                            .unacknowledged_loss()
                            .is_some_and(|it| it.cause == LossCause::Restored)
                }
                false => {
                    what.contains(&announced)
                        || (what.starts_with("LOSS") && what.len() >= Catalog::TEXT_BYTES_MAX)
                }
            };
            if is_settled && after.audit.back().is_some_and(|it| is_announced(&it.what)) {
                self.checkers.goes_on_without(*volume, Loss::Accepted);
            }
            let running = |replica: &ReplicaId| {
                let node = self.nodes.by_id(replica.node)?;
                (node.registered && node.host.is_some() && node.store.is_accepted(node.id, after))
                    .then_some(index_of(node.id))
            };
            let Some(primary) = record.primary.as_ref().and_then(running) else {
                continue;
            };
            let everywhere = self.rollbacks.lacking_everywhere.remove(volume);
            let here = self.rollbacks.lacking.get(&(primary, *volume)).copied();
            if let Some(loss) = everywhere.max(here) {
                self.checkers.goes_on_without(*volume, loss);
            }
            let is_levelled =
                |it: &&ReplicaId| record.opened && !(old.opened && old.in_sync.contains(it));
            for member in record
                .in_sync
                .iter()
                .filter(is_levelled)
                .filter_map(running)
            {
                self.rollbacks.lacking.remove(&(member, *volume));
            }
        }
    }
}

/// Whether a stranded volume may still go on by itself: not all of its replicas have said what they hold.
pub(super) fn may_settle_by_itself(
    catalog: &Catalog,
    volume: VolumeId,
    record: &VolumeRecord,
) -> bool {
    (catalog.stranded(volume)).is_some_and(|said| {
        (record.replicas.iter()).any(|node| said.keys().all(|replica| replica.node != *node))
    })
}
