//! Going on without quorum (decision 23): the operator switches all nodes off but one, lets that one go on alone, puts the others on again
//! where they reach it, and names for each volume the replica that counts.
//!
//! The word that the others are off is kept here: a node of an earlier generation is started only while a node of the newest one answers and
//! is in reach, and hears of it within a moment (which stands in for the handshake in which `isthmusd` is told). What a word that is not true
//! breaks is said in the decision; it is not searched.
//!
//! What must hold: a replica named without an accepted loss holds every acknowledged write (and perhaps some that were never acknowledged, and
//! were given up by the others); so does one that was in the last set that the earlier generation has committed, whatever the operator accepted. Of any other one, the volume goes on with some state that
//! what was written before explains, and from then on loses nothing.

use super::kvdb::Event as KvdbEvent;
use super::node::{Node, SimulatedHost};
use super::rollbacks::may_settle_by_itself;
use super::{Event, Simulation};
use crate::checkers::{Loss, kvdb_restores};
use crate::scenario::{Micros, WITNESS};
use crate::schedule::{MICROSECOND, MILLISECOND, SECOND};
use isthmus_advice::facts::Facts;
use isthmus_advice::{far, kvdb_recovery, older_copies, volume_recovery};
use isthmus_api::{KvdbSnapshot, RecoverKvdb, RecoverVolume};
use isthmus_catalog::{Catalog, Command, Durability, ReplicaCommand, VolumeCommand, VolumeRecord};
use isthmus_engine::{NodeId, Seq, VolumeId};
use std::sync::Arc;

/// How soon a node that is put on again hears of the newest generation.
const MEETING: u64 = 100 * MILLISECOND;
/// How long the operator waits for a replica that can be named without a loss, at most.
const PATIENCE: u64 = 12 * SECOND;

/// What is known of forced generations.
#[derive(Debug, Default)]
pub(super) struct Generations {
    /// The last catalog of each earlier generation.
    ended: Vec<Arc<Catalog>>,
    /// Until when the operator waits for better replicas.
    patience_ends: u64,
    /// The catalog that the operator saved last.
    saved: Option<KvdbSnapshot>,
}

impl Simulation {
    /// `domain-ctl kvdb snapshot save`.
    pub(super) fn save_kvdb(&mut self) {
        if let Some(facts) = self.operators_facts() {
            let saved = kvdb_recovery::save(&facts.whole_catalog, facts.confirmed, facts.now_ms);
            self.generations.saved = self.unless_refused(saved);
        }
    }

    /// `domain-ctl kvdb recover --force-new-cluster --others-are-off` at a node, where that is not refused. With `restores`, the new
    /// generation begins with the saved catalog, if there is one.
    pub(super) fn force_generation(&mut self, survivor: usize, off_for_us: Micros, restores: bool) {
        let answers = self.nodes.get(survivor).is_some_and(Node::answers);
        if !answers || !self.may_be_forced_at(survivor) {
            return;
        }
        let before = Arc::clone(self.kvdb.catalog());
        for node in self.nodes.indexes().filter(|node| *node != survivor) {
            let power_lost = self.random.chance(1, 2);
            let off_for_us = off_for_us + self.random.below(off_for_us + 1);
            self.die(node, power_lost, off_for_us);
        }
        self.kill_witness(false, off_for_us * MICROSECOND);
        let wanted = RecoverKvdb {
            others_are_off: true,
            snapshot: self.generations.saved.clone().filter(|_| restores),
            ..RecoverKvdb::default()
        };
        let facts = self.facts(survivor);
        let planned = kvdb_recovery::plan(&facts, before.cluster_id, &before.lineage, &wanted);
        let Some((_, saved)) = self.unless_refused(planned) else {
            return;
        };
        self.stop(survivor, false);
        self.schedule
            .after(self.random.below(SECOND), Event::Start(survivor));
        let held = match self.force_at(survivor, saved.as_deref()) {
            Ok(held) => held,
            Err(why) => return self.note("operator", || format!("no generation is forced: {why}")),
        };
        if let Err(what) = kvdb_restores::check(&held, &before, self.kvdb.catalog()) {
            self.fail("kvdb-restore", what);
        }
        self.summary.kvdb_restored += u64::from(saved.is_some());
        self.summary.forced += 1;
        self.checkers.forces_generation();
        self.control = None;
        let now = self.schedule.now();
        self.generations.patience_ends = now + self.random.below(PATIENCE);
        self.generations.ended.push(before);
    }

    /// A node is about to start: whether it is to wait, because it is of an earlier generation and does not reach the newest one.
    pub(super) fn waits_for_newest_generation(&mut self, index: usize) -> bool {
        if !self.kvdb.is_of_earlier_generation(index) {
            return false;
        }
        let reaches = self.nodes.indexes().any(|other| {
            let is_whole = !self.links.is_cut(index, other) && !self.links.is_cut(other, index);
            is_whole && self.nodes[other].answers() && !self.kvdb.is_of_earlier_generation(other)
        });
        if reaches {
            let delay = self.random.below(MEETING);
            let event = KvdbEvent::MeetsNewest(index);
            self.schedule.after(delay, Event::Kvdb(event));
        }
        !reaches
    }

    /// A node hears of a generation that was forced from its own: it stops in order, and starts anew as a member of that.
    pub(super) fn meet_newest_generation(&mut self, index: usize) {
        if !self.kvdb.is_of_earlier_generation(index) {
            return;
        }
        if index == WITNESS {
            self.kill_witness(false, MILLISECOND);
        } else {
            if self.nodes[index].host.is_none() {
                return;
            }
            self.stop(index, false);
            let delay = self.random.below(100 * MILLISECOND);
            self.schedule.after(delay, Event::Start(index));
        }
        self.follow_newest(index);
    }

    /// What an operator does while volumes are not proven: `domain-ctl recover volume NAME --from NODE`, at the leader.
    pub(super) fn name_replicas(&mut self, catalog: &Arc<Catalog>) {
        for (volume, record) in catalog.volumes.iter().filter(|(_, it)| it.is_set_void) {
            if !may_settle_by_itself(catalog, *volume, record)
                && let Some(leader) = self.leader()
            {
                let facts = self.confirmed_facts(leader.member, catalog);
                self.name_replica(&facts, *volume, record);
            }
        }
    }

    /// Tries every replica. Once out of patience, accepts the loss with the one that holds the most.
    fn name_replica(&mut self, facts: &Facts, volume: VolumeId, record: &VolumeRecord) {
        let plan = |node: NodeId, accept_data_loss| {
            let wanted = RecoverVolume {
                from: Some(facts.node_name(node)),
                accept_data_loss,
                ..RecoverVolume::default()
            };
            volume_recovery::plan(facts, record.name.clone(), wanted)
                .ok()?
                .1
        };
        let holding = |node: &NodeId| {
            let last = older_copies::last_record(facts, *node, volume)?;
            let is_whole = facts.runtime(*node, volume)?.whole;
            facts
                .is_registered(*node)
                .then_some((is_whole, last, *node))
        };
        let best = record.replicas.iter().filter_map(holding).max();
        let safe = record.replicas.iter().find_map(|node| plan(*node, false));
        let is_safe = safe.is_some();
        let command = match (safe, best) {
            (None, _) if self.schedule.now() < self.generations.patience_ends => None,
            (None, Some((_, _, node))) => plan(node, true),
            (None, None) if far::unproven::check_deletion(facts, volume).is_err() => {
                // As the refusal advises.
                if !facts.whole_catalog.may_delete_copy(volume)
                    && self.nobody_has_it(volume, record)
                {
                    self.finish_upgrade(0);
                }
                None
            }
            (None, None) => self.nobody_has_it(volume, record).then(|| {
                // Its clones are lost with it. A region may have some that were never opened, and so are not in doubt themselves.
                let catalog = &facts.whole_catalog;
                let mut lost = catalog.with_clones(volume).into_iter();
                let volume = lost
                    .find(|it| self.is_region() && !catalog.is_deleted(*it))
                    .unwrap_or(volume);
                self.detach_all(volume, &catalog.volumes[&volume]);
                Command::Volume(VolumeCommand::Delete { volume, idle: None })
            }),
            (safe, _) => safe,
        };
        let Some(command) = command else {
            return;
        };
        if let Command::Replica(
            ReplicaCommand::Name { replica, .. } | ReplicaCommand::AcceptLoss { replica, .. },
        ) = command
        {
            self.note("operator", || {
                format!("names {replica} for {volume}, without loss: {is_safe}")
            });
            let last = (self.generations.ended.iter()).rfind(|it| {
                it.was_deleted(volume) || it.volumes.get(&volume).is_some_and(|it| !it.is_set_void)
            });
            // An erased volume comes back from a node that missed the deletion, and maybe some writes.
            let was_erased = last.is_some_and(|it| it.was_deleted(volume));
            let last = last.and_then(|it| it.volumes.get(&volume));
            let holds_all = last.is_some_and(|it| {
                it.in_sync.contains(&replica) && it.opened_set.contains(&replica)
            });
            // An adopted record has the default policy.
            let is_flush =
                (last.iter().chain([&record])).any(|it| it.policy.durability == Durability::Flush);
            let loss = match (holds_all, is_safe && !is_flush && !was_erased) {
                // What only kernels had went with the power.
                (true, _) => is_flush.then_some(Loss::Unflushed),
                (false, true) => Some(Loss::Nothing),
                (false, false) => Some(Loss::Accepted),
            };
            if let Some(loss) = loss {
                self.checkers.goes_on_without(volume, loss);
            }
        }
        self.ask_kvdb(command);
    }

    /// Whether all nodes that should hold the volume answer, and none of them holds anything: it was made, and nobody had served it, when the others
    /// went. Then there is nothing to name, and whoever wants it makes it again. (A replica that was to be copied, and never was, may be there: seed
    /// 61000052.)
    fn nobody_has_it(&self, volume: VolumeId, record: &VolumeRecord) -> bool {
        let has_none = |id: &NodeId| {
            let node = self.nodes.by_id(*id).filter(|node| node.registered);
            let host = node.and_then(|node| node.host.as_ref());
            let is_empty = |host: &SimulatedHost| {
                let replica = host.replicas().get(&volume);
                replica.map(|it| it.engine()).is_none_or(|engine| {
                    // A rollback can erase the source of a first copy that is half done.
                    let lost_source = record.stranded.is_some() && !engine.is_whole();
                    engine.log().end() == Seq::ZERO || lost_source
                })
            };
            host.is_some_and(|host| is_empty(host))
        };
        record.replicas.iter().all(has_none)
    }
}
