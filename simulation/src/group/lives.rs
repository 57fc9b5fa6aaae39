//! A member's process starts, pauses and ends; its disk is replaced.

use super::process::Process;
use super::shared_disk::SharedDisk;
use super::{Formation, Group, Store, generations};
use crate::clock::NodeClock;
use crate::schedule::SECOND;
use isthmus_catalog::{BootId, Catalog, Lineage};
use isthmus_engine::{Incarnation, NodeId};
use isthmus_kvdb::KvdbConfig;
use isthmus_mutation::Mutation;
use std::io;

impl Group {
    /// Starts a member's process on its disk; a store of another incarnation is formatted anew. Returns the process's life.
    pub fn start(
        &mut self,
        index: usize,
        incarnation: Incarnation,
        starts: u64,
        formation: Option<Formation>,
    ) -> u64 {
        self.start_on(index, Store::new(incarnation, starts), formation)
    }

    /// The same, for a store with a past.
    pub fn start_on(&mut self, index: usize, started: Store, formation: Option<Formation>) -> u64 {
        let incarnation = started.seat();
        let now = self.now();
        let (seed, client) = (self.random.next_u64(), self.random.next_u64());
        let identity = self.random.next_u64();
        let plan = self.plan;
        let member = &mut self.members[index];
        assert!(member.process.is_none(), "one process a member");
        member.life += 1;
        member.disk.advance(now);
        let nodes = (1..=plan.members as u32).map(NodeId).collect();
        let mut config = KvdbConfig::new(member.node, incarnation, client, nodes);
        config.lineage = member.lineage.clone();
        config.folder = generations::folder(&member.lineage);
        config.forms_at = plan.forms_at;
        config.snapshot_entries = plan.snapshot_entries;
        config.election_timeout = plan.election_timeout;
        let store = Some((incarnation, member.lineage.clone()));
        if member.formatted != store {
            let mut disk = member.disk.clone();
            let formatted =
                isthmus_kvdb::format_with(&mut disk, &config.folder, plan.shape, identity);
            if let Err(error) = formatted {
                self.fail(format!("member {index} can't be formatted: {error}"));
                return 0;
            }
            member.formatted = store;
        }
        let (life, node, version) = (member.life, member.node, member.version);
        member.store = started.clone();
        let history = self.history_of(index);
        let is_released = version.is_released();
        self.versions
            .starts(node, (started.incarnation, started.starts), is_released);
        let member = &mut self.members[index];
        let observe = move |applied: u64, catalog: &Catalog| {
            history.lock().applied(index, life, applied, catalog);
        };
        member.process = Some(Process::start(
            seed,
            member.clock.at(now).0,
            config,
            (started, BootId(member.boot), version),
            member.disk.clone(),
            Box::new(observe),
            formation,
        ));
        self.run(index);
        life
    }

    /// What the member's next start registers in place of its boot id.
    pub fn set_cache_id(&mut self, index: usize, id: u128) {
        self.members[index].boot = id;
    }

    /// Ends a member's process; with `power_lost` also its machine, with what no sync covered.
    pub fn stop(&mut self, index: usize, power_lost: bool) {
        let now = self.now();
        let shows = self.random.below(1000 * SECOND);
        let member = &mut self.members[index];
        drop(member.process.take());
        member.disk.advance(now);
        member.disk.abandon(power_lost);
        if power_lost {
            member.clock = NodeClock::new(now, shows, member.rate);
            if !Mutation::ForgetReboot.is_on() {
                member.boot += 1;
            }
        }
        member.is_paused = false;
        member.backlog.clear();
        member.wake_at = u64::MAX;
        if !power_lost {
            self.close_sessions(index);
        }
        // Who waits for its answers hears that the connection is gone, or nothing.
        let lost: Vec<u64> = self
            .calls
            .iter()
            .filter(|(_, call)| call.to == index)
            .map(|(number, _)| *number)
            .collect();
        for call in lost {
            if self.random.chance(1, 2) {
                self.answer(index, call, Err(io::ErrorKind::ConnectionReset.into()));
            }
        }
    }

    /// The member's disk is replaced by an empty one, while no process runs.
    pub fn replace_disk(&mut self, index: usize) {
        let (now, seed) = (self.now(), self.random.next_u64());
        let member = &mut self.members[index];
        assert!(
            member.process.is_none(),
            "a disk is replaced while nothing runs"
        );
        member.disk = SharedDisk::new(seed);
        member.disk.advance(now);
        member.formatted = None;
        // An empty store begins in the first generation, as `isthmusd` makes it.
        member.lineage = Lineage::default();
    }

    /// Stops a member's process (SIGSTOP).
    pub fn pause(&mut self, index: usize) {
        self.members[index].is_paused = true;
    }

    /// Lets it go on: timers and input are due at once, in an order that nobody chose.
    pub fn resume(&mut self, index: usize) {
        if !std::mem::replace(&mut self.members[index].is_paused, false) {
            return;
        }
        if self.random.chance(1, 2) {
            self.run(index);
        }
        while let Some(inbound) = self.members[index].backlog.pop_front() {
            self.give(index, inbound);
        }
        self.run(index);
    }
}
