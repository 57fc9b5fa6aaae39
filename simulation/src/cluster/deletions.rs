//! The operator deletes volumes that are kept for a while, and undeletes them.
//!
//! What must hold: a deleted volume is not erased before its time unless a replica is broken or its disk nearly full, and a volume with clients never passes for idle.
//! An undeleted volume gets no excuse, so the checkers of reads require all its acknowledged data.

use super::Simulation;
use super::node::index_of;
use super::settling::Awaited;
use isthmus_advice::deleted;
use isthmus_catalog::{Catalog, Command, JobKind, VolumeCommand};
use isthmus_control::{Findings, View};
use isthmus_engine::VolumeId;

impl Simulation {
    /// Stops the volume's clients, and asks at once: the first request usually finds it in use.
    pub(super) fn wish_discard(&mut self, volume: usize, keep_ms: u64) {
        let Some(volume) = self.volume_numbered(volume) else {
            return;
        };
        self.clients.stopped.insert(volume);
        let Some(facts) = self.operators_facts() else {
            return;
        };
        let idle = deleted::idle_epoch(&facts, volume);
        if idle.is_some() {
            self.check_is_unused("undelete", volume);
        }
        self.ask_kvdb(Command::Volume(VolumeCommand::Discard {
            volume,
            idle,
            keep_ms,
        }));
    }

    pub(super) fn wish_undeletion(&mut self, volume: usize) {
        if let Some(volume) = self.volume_numbered(volume) {
            self.clients.stopped.remove(&volume);
            self.undelete(volume);
        }
    }

    fn undelete(&mut self, volume: VolumeId) {
        let planned = deleted::undeletion(self.kvdb.catalog(), &volume.0.to_string(), None, false);
        if let Some((_, command)) = self.unless_refused(planned) {
            self.ask_kvdb(command);
        }
    }

    /// Follows a blocked job's advice to bring back a deleted volume, so that one of its replicas can be chosen.
    pub(super) fn undelete_for(&mut self, catalog: &Catalog, job: &JobKind) {
        for (id, _) in catalog.volumes.deleted() {
            let is_concerned = match job {
                JobKind::Evacuation(it) => catalog.volumes[&id].replicas.contains(&it.node),
                JobKind::Flatten { volume } => *volume == id,
                _ => false,
            };
            if is_concerned && catalog.is_unproven(id) {
                self.undelete(id);
            }
        }
    }

    /// A planner has found that the volume's primary has no clients.
    pub(super) fn check_is_unused(&mut self, rule: &'static str, volume: VolumeId) {
        let primary = (self.kvdb.catalog().volumes.get(&volume)).and_then(|it| it.primary);
        if let Some(node) = primary.map(|it| index_of(it.node))
            && self.clients.has_open(volume, node, self.nodes[node].life)
        {
            let what = format!("{volume} passes for unused while a client has it open");
            self.fail(rule, what);
        }
    }

    /// Checks what the controller of deletions is about to erase. Only the nodes of `regions` report a shortage of room.
    pub(super) fn check_purges(&mut self, view: &View<'_>, findings: &Findings) {
        let now_ms = self.wall_ms();
        let is_broken = |volume: VolumeId| {
            let mut replicas = view
                .reports
                .values()
                .flat_map(|it| it.replicas.get(&volume));
            replicas.any(|it| it.is_broken)
        };
        let is_in_the_way = |volume: &VolumeId| {
            let mut holders = view.catalog.volumes[volume].replicas.iter();
            holders.any(|node| view.reports.get(node).is_some_and(|it| it.is_short_of_room))
        };
        for (command, _) in &findings.commands {
            let Command::Volume(VolumeCommand::Purge { volumes }) = command else {
                continue;
            };
            let mut early = view.catalog.volumes.deleted();
            let early = early.find(|(id, it)| {
                volumes.contains(id) && it.until_ms > now_ms && !is_in_the_way(id)
            });
            if let Some((volume, deletion)) = early
                && !volumes.iter().any(|id| is_broken(*id))
            {
                let left_ms = deletion.until_ms - now_ms;
                self.fail("undelete", format!("{volume} is erased {left_ms} ms early"));
            }
        }
    }

    /// kvdb has committed something.
    pub(super) fn follow_deletions(&mut self, before: &Catalog, after: &Catalog) {
        let deleted = before.volumes.deleted();
        let back =
            deleted.filter(|(id, _)| after.volumes.contains_key(id) && !after.is_deleted(*id));
        self.summary.undeleted += back.count() as u64;
    }

    /// Faults are over: every volume that is still kept comes back, so that its data is inspected.
    pub(super) fn settle_deletions(&mut self, may_ask: bool) -> Option<Awaited> {
        let mut deleted = self.kvdb.catalog().volumes.deleted();
        let (volume, _) = deleted.find(|(_, deletion)| !deletion.is_overdue())?;
        drop(deleted);
        if may_ask {
            self.undelete(volume);
        }
        Some(("undelete", format!("{volume} can't be undeleted")))
    }
}
