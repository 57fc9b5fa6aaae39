//! Faults: what the scenario planned strikes at its time, where it still makes sense.

use super::kvdb::Event as KvdbEvent;
use super::link::Cut;
use super::node::{Input, Node, id_of, index_of};
use super::{Event, Simulation};
use crate::scenario::{Fault, Micros, NodeSet, WITNESS};
use crate::schedule::MICROSECOND;
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{BLOCK_BYTES, NodeId, ReplicaId, VolumeId};
use isthmus_simulated_disk::{Ailment, Temper};
use std::collections::BTreeSet;

impl Simulation {
    pub(super) fn plan_faults(&mut self) {
        for (index, planned) in self.scenario.faults.iter().enumerate() {
            self.schedule
                .at(planned.at_us * MICROSECOND, Event::Fault(index));
        }
    }

    pub(super) fn fault(&mut self, index: usize) {
        if self.settling.is_some() {
            return;
        }
        let Some(planned) = self.scenario.faults.get(index) else {
            return;
        };
        let fault = planned.fault;
        self.summary.faults += 1;
        self.note("FAULT", || describe(fault));
        self.strike(fault);
    }

    fn strike(&mut self, fault: Fault) {
        match fault {
            Fault::Kill { node, for_us } => self.die(node, false, for_us),
            Fault::PowerLoss { node, for_us } => {
                for node in self.nodes_of_machine(node) {
                    self.die(node, true, for_us);
                }
            }
            Fault::DeadDisk { node, for_us } => {
                self.strike(Fault::ReadOnlyDisk { node, for_us });
                self.fail_members_disk(node, true);
            }
            Fault::Remount { node, for_us } => self.remount(node, for_us),
            Fault::Reboot { node, for_us } => self.reboot(node, for_us),
            Fault::PowerLossAtBoth { for_us } => {
                for node in self.nodes.indexes() {
                    self.die(node, true, for_us[site_of(node)]);
                }
            }
            Fault::Pause { node, for_us } => {
                if node == WITNESS {
                    self.pause_witness(for_us * MICROSECOND);
                } else if self.nodes.get(node).is_some_and(Node::answers) {
                    let pause = self.pause(node);
                    self.after(for_us, Event::Resume { node, pause });
                }
            }
            Fault::Cut { for_us } => self.cut_between_sites(|_| true, for_us),
            Fault::CutOneWay { from, for_us } => {
                self.cut_between_sites(|site| site == site_of(from), for_us);
            }
            Fault::Flap => self.flap(),
            Fault::SlowLink { by_us, for_us } => {
                self.links.slower_by = by_us * MICROSECOND;
                self.after(for_us, Event::LinkFast);
            }
            Fault::Isolate { node, for_us } => {
                self.cut_between_sites(|_| true, for_us);
                let site = site_of(node);
                for node in self.nodes.indexes().filter(|node| site_of(*node) == site) {
                    self.lose_kvdb(node, for_us);
                }
            }
            Fault::KvdbUnreachable { node, for_us } => self.lose_kvdb(node, for_us),
            Fault::CutWitness { node, both, for_us } => {
                self.cut_witness(node, both, for_us * MICROSECOND);
            }
            Fault::KvdbLoss { per_mille, for_us } => {
                self.lose_messages(per_mille, for_us * MICROSECOND);
            }
            Fault::KvdbDown { for_us } => {
                self.kvdb.is_down = true;
                self.after(for_us, Event::Kvdb(KvdbEvent::Up));
            }
            Fault::PowerLossInCheckpoint {
                node,
                changes,
                commit,
                for_us,
            } => {
                if self.nodes.has(node) {
                    let all = ["/headers", "/map", "/superblock"];
                    let watched = if commit { &all[2..] } else { &all };
                    self.nodes[node].disk_mut().watch(watched);
                    self.nodes[node].dies_at = Some((changes, for_us));
                }
            }
            Fault::KillInResync {
                node,
                frames,
                for_us,
            } => {
                if self.nodes.has(node) {
                    self.nodes[node].dies_in_resync = Some((frames, for_us));
                }
            }
            Fault::Checkpoint { node } => self.ask_for_checkpoints(node),
            Fault::FlipBits { node, count } => self.flip_bits(node, count),
            Fault::StrayWrites {
                node,
                count,
                blocks,
            } => self.let_writes_stray(node, count, blocks),
            Fault::FullDisk { node, for_us } => {
                if self.nodes.has(node) {
                    let disk = self.nodes[node].disk_mut();
                    let bytes = disk.allocated_bytes();
                    disk.set_capacity_bytes(Some(bytes));
                    self.nodes[node].disk_is_bad = true;
                    self.after(for_us, Event::DiskMended(node));
                }
            }
            Fault::ReadOnlyDisk { node, for_us } => {
                if self.nodes.has(node) {
                    self.nodes[node].disk_mut().set_read_only(true);
                    self.nodes[node].disk_is_bad = true;
                    self.after(for_us, Event::DiskMended(node));
                }
            }
            Fault::SlowDisk {
                node,
                times,
                for_us,
            } => {
                self.set_slowness(node, times.max(1));
                self.after(for_us, Event::DiskFast(node));
            }
            Fault::SickDisk {
                node,
                ailment,
                course,
                longest_ms,
                for_us,
            } => {
                let (seed, duration) = (self.random.next_u64(), for_us * MICROSECOND);
                // Healing the disk does not release the operations that are held up already.
                let left = (self.scenario.faults_end()).saturating_sub(self.schedule.now());
                let temper = |now| {
                    Temper::new(ailment, course, longest_ms, now..now + duration, seed)
                        .released_by(now + left)
                };
                if self.nodes.has(node) {
                    let now = self.schedule.now();
                    self.nodes[node].disk_mut().sicken(temper(now));
                    if matches!(ailment, Ailment::Hangs { .. }) {
                        self.checkers.handover.hangs(
                            id_of(node),
                            now..now + duration,
                            self.kvdb.catalog(),
                        );
                    }
                }
                self.sicken_members_disk(node, temper);
            }
            Fault::LateFrames {
                from,
                one_in,
                longest_ms,
                for_us,
            } => {
                let until = self.schedule.now() + for_us * MICROSECOND;
                self.links.unsteady[site_of(from)].delay_some(one_in, longest_ms, until);
            }
            Fault::Bursts {
                from,
                every_ms,
                for_us,
            } => {
                let until = self.schedule.now() + for_us * MICROSECOND;
                self.links.unsteady[site_of(from)].pass_in_bursts(every_ms, until);
            }
            Fault::SlowPeer { node, for_us } => {
                if self.nodes.has(node) {
                    let since = self.schedule.now();
                    self.nodes[node].slow_since = Some(since);
                    self.after(for_us, Event::PeerFast { node, since });
                    let ways = self.nodes.ways_between_sites(|from| from == node);
                    let slow = ways.iter().map(|(_, to)| id_of(*to)).collect();
                    self.send_to(node, 0, Input::SlowPeers(slow));
                }
            }
            Fault::ReplaceDisk { node, for_us } => self.lose_disk(node, for_us),
            Fault::Snapshot { node } => self.take_snapshot(node),
            Fault::Restore { nodes, for_us } => self.restore_disks(nodes, for_us),
            Fault::Clone { node, for_us } => self.clone_takes_over(node, for_us),
            Fault::Partition {
                apart,
                from,
                one_way,
                for_us,
            } => self.part(apart, from, one_way, for_us),
            Fault::LosePrimary {
                volume,
                power,
                for_us,
            } => {
                let volume = self.volume_numbered(volume);
                let record = volume.and_then(|volume| self.kvdb.catalog().volumes.get(&volume));
                if let Some(primary) = record.and_then(|record| record.primary) {
                    self.die(index_of(primary.node), power, for_us);
                }
            }
        }
    }

    /// A frame of a resync has arrived from this node.
    pub(super) fn count_copied(&mut self, node: usize) {
        match self.nodes[node].dies_in_resync.take() {
            Some((0 | 1, for_us)) => self.die(node, false, for_us),
            Some((frames, for_us)) => self.nodes[node].dies_in_resync = Some((frames - 1, for_us)),
            None => {}
        }
    }

    /// Cuts some nodes off from some others, or from all.
    fn part(&mut self, apart: NodeSet, others: Option<NodeSet>, one_way: bool, for_us: Micros) {
        let is_other = |node: &usize| {
            !apart.contains(*node) && others.is_none_or(|others| others.contains(*node))
        };
        let all = self.scenario.world.nodes();
        let mut ways = Vec::new();
        for from in (0..all).filter(|node| apart.contains(*node)) {
            for to in (0..all).filter(is_other) {
                ways.push((from, to));
                ways.extend((!one_way).then_some((to, from)));
            }
        }
        self.cut(Cut(ways), for_us * MICROSECOND);
        // The stand-in is where the witness is.
        if self.kvdb.is_stand_in() && others.is_none() {
            let with_witness = apart.contains(WITNESS);
            for node in self.nodes.indexes() {
                if apart.contains(node) != with_witness {
                    self.lose_kvdb(node, for_us);
                }
            }
        }
    }

    /// Cuts what is sent from the sites of which `from` says so to the other one.
    fn cut_between_sites(&mut self, from: impl Fn(usize) -> bool, for_us: Micros) {
        let ways = self.nodes.ways_between_sites(|node| from(site_of(node)));
        self.cut(Cut(ways), for_us * MICROSECOND);
    }

    fn after(&mut self, for_us: Micros, event: Event) {
        self.schedule.after(for_us * MICROSECOND, event);
    }

    pub(super) fn die(&mut self, node: usize, power_lost: bool, for_us: Micros) {
        if node == WITNESS {
            self.kill_witness(power_lost, for_us * MICROSECOND);
            return;
        }
        if self.nodes.get(node).is_none_or(|node| node.host.is_none()) {
            return;
        }
        // A disk lost and power lost at the other end: for what only kernels had, that is both sites at once, and the operator's word
        // is asked for.
        let power_lost = power_lost && (self.disks_are_registered() || !self.has_flush_volumes());
        self.stop(node, power_lost);
        self.after(for_us, Event::Start(node));
    }

    /// The links to the other site are fast enough for its replicas, from a node's point of view, unless they were found too slow after `since`.
    pub(super) fn find_fast(&mut self, node: usize, since: u64) {
        if self.nodes[node].slow_since == Some(since) {
            self.nodes[node].slow_since = None;
            self.send_to(node, 0, Input::SlowPeers(BTreeSet::new()));
        }
    }

    fn lose_kvdb(&mut self, node: usize, for_us: Micros) {
        if self.nodes.has(node) {
            self.nodes[node].reaches_kvdb = false;
            self.after(for_us, Event::Kvdb(KvdbEvent::Reachable(node)));
        }
    }

    pub(super) fn set_slowness(&mut self, node: usize, factor: u64) {
        if self.nodes.has(node) {
            self.nodes[node].disk_mut().set_slowness(factor);
        }
        self.slow_members_disk(node, factor);
    }

    fn flip_bits(&mut self, node: usize, count: u64) {
        for (volume, path) in self.some_extents(node, count) {
            self.nodes[node].disk_mut().flip_random_bit(&path);
            self.checkers.rotten(volume);
        }
    }

    fn let_writes_stray(&mut self, node: usize, count: u64, blocks: u64) {
        for (volume, path) in self.some_extents(node, count) {
            let disk = self.nodes[node].disk_mut();
            match blocks {
                0 => disk.lose_next_write(&path),
                _ => disk.misdirect_next_write(&path, blocks * BLOCK_BYTES),
            }
            self.checkers.rotten(volume);
        }
    }

    /// Files with extents or their headers at a node, one after the other from any on.
    fn some_extents(&mut self, node: usize, count: u64) -> Vec<(VolumeId, String)> {
        if !self.nodes.has(node) {
            return Vec::new();
        }
        let volume_of = |path: &str| {
            let rest = path.strip_prefix("volumes/")?;
            let number = rest
                .strip_suffix("/data")
                .or_else(|| rest.strip_suffix("/headers"))?;
            Some((VolumeId(number.parse().ok()?), path.to_owned()))
        };
        let disk = self.nodes[node].disk_mut();
        let paths: Vec<_> = disk.paths().filter_map(volume_of).collect();
        if paths.is_empty() {
            return paths;
        }
        let first = self.random.below(paths.len() as u64) as usize;
        let from_there = paths.iter().cycle().skip(first).take(count as usize);
        from_there.cloned().collect()
    }

    /// The disk is well again. A process that found it failing goes on only after a restart.
    pub(super) fn mend_disk(&mut self, node: usize) {
        if !std::mem::take(&mut self.nodes[node].disk_is_bad) {
            return;
        }
        let disk = self.nodes[node].disk_mut();
        disk.set_capacity_bytes(None);
        disk.set_read_only(false);
        let was_dead = self
            .scenario
            .faults
            .iter()
            .any(|it| matches!(it.fault, Fault::DeadDisk { .. }));
        if was_dead {
            self.fail_members_disk(node, false);
        }
        if self.settling.is_none() || was_dead {
            self.die(node, false, 50_000);
        }
    }

    fn has_flush_volumes(&self) -> bool {
        self.scenario.volumes.iter().any(|volume| volume.flush)
    }

    /// Whether this node runs, and kvdb knows that it lacks nothing that it held.
    fn has_kept_memory(&self, id: NodeId) -> bool {
        let rebooted = self
            .kvdb
            .catalog()
            .volumes
            .values()
            .flat_map(|it| &it.rebooted);
        let node = self.nodes.by_id(id);
        node.is_some_and(|node| node.host.is_some() && node.registered)
            && rebooted.into_iter().all(|replica| replica.node != id)
    }

    /// A disk is lost for good: only where every volume that it holds has another replica in its set, or nothing could be promised. The
    /// others are left alone until kvdb has heard of the new disk: two disks lost at once are data lost.
    fn lose_disk(&mut self, node: usize, for_us: Micros) {
        if !self.nodes.has(node) {
            return;
        }
        let id = self.nodes[node].id;
        let catalog = self.kvdb.catalog();
        let keeps = |volume: &VolumeRecord, replica: &ReplicaId| {
            replica.node != id
                && volume.in_sync.contains(replica)
                && (!self.has_flush_volumes() || self.has_kept_memory(replica.node))
        };
        let safe = self.all_disks_are_known()
            && catalog.volumes.values().all(|volume| {
                let mut others = volume.opened_set.iter();
                !volume.replicas.contains(&id) || others.any(|replica| keeps(volume, replica))
            });
        if !safe || self.nodes[node].host.is_none() {
            return;
        }
        self.die(node, true, for_us);
        self.forget_requests_of(node);
        self.replace_disk(node);
    }
}

/// 0 is site-a, 1 is site-b.
pub(super) fn site_of(node: usize) -> usize {
    node % 3
}

fn describe(fault: Fault) -> String {
    serde_json::to_string(&fault).unwrap_or_else(|_| format!("{fault:?}"))
}
