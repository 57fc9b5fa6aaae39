//! Once the faults stop, the pair must make progress: a protection that waits for ever protects nothing, and a relocation that does keeps
//! its clients out. The operator does only what the messages tell them to do, and changes a role only if an earlier one has made that necessary.

use super::cluster::Cluster;
use super::operator::Trouble;
use super::{PEER, PROTECTION, Pair, Rule};
use isthmus_catalog::{
    Command, ProtectionCommand, RelocationRequest, Role, SnapshotCommand, VolumeCommand,
};

/// The longest pause after a failed transfer.
const ROUND_MS: u64 = 120_000;
/// For the leftovers of a transfer, a relocation's last point, the hand-over, and the answer to it.
const ROUNDS: usize = 5;
/// For the two snapshots of a transfer, and one step for each of its volumes.
const STEPS_IN_ROUND: usize = 16;

impl Pair {
    pub fn settle(&mut self) {
        let unsettling = [
            Trouble::FailOver,
            Trouble::ForceGeneration,
            Trouble::DeleteSnapshot,
            Trouble::DeleteProtection,
        ];
        let may_need_choice = unsettling.iter().any(|it| self.troubles.contains(it));
        (self.troubles, self.is_cut_apart) = (Vec::new(), false);
        for at in 0..2 {
            if self.clusters[at].catalog.peer(PEER).is_err() {
                self.pair_up(at, None);
            }
        }
        if let Err(why) = self.recover(may_need_choice) {
            let ends = self.clusters.each_ref().map(Cluster::summary);
            self.violate((Rule::Progress, format!("{why}: {ends:?}")));
        }
        self.check_codec();
    }

    fn recover(&mut self, may_need_choice: bool) -> Result<(), &'static str> {
        // A demoted source waits for an operator.
        for at in 0..2 {
            if self.clusters[at].record().is_some_and(|it| it.is_demoted) {
                self.command(at, ProtectionCommand::CancelRelocation);
            }
        }
        self.wait_until(|it| it.source().is_some() && it.is_in_step());
        if self.source().is_none() && may_need_choice {
            self.choose_source();
        }
        let source = self
            .source()
            .ok_or("there is not one source with one receiver")?;
        self.create_volume(source, "last");
        self.write(source);
        self.command(source, ProtectionCommand::Sync);
        if !self.wait_until(|it| {
            it.is_in_step() && it.clusters[1 - source].group().contains_key("last")
        }) {
            return Err("the receiver does not catch up");
        }
        self.write(source);
        let (at, turn) = (self.random.below(2) as usize, self.next_number());
        self.command(
            at,
            ProtectionCommand::Relocate(RelocationRequest { turn, force: false }),
        );
        match self.wait_until(|it| it.source() == Some(1 - source)) {
            true => Ok(()),
            false => Err("a relocation does not end"),
        }
    }

    /// Either end can become the source, if it has a point or has been one.
    fn choose_source(&mut self) {
        let first = self.random.below(2) as usize;
        let can_lead = |cluster: &Cluster| {
            cluster.role() == Some(Role::Source)
                || cluster.catalog.failover_point(PROTECTION, None).is_ok()
        };
        let is_shared = self
            .clusters
            .iter()
            .all(|it| it.record().is_some_and(|it| it.heard.is_some()));
        match [first, 1 - first]
            .into_iter()
            .find(|it| is_shared && can_lead(&self.clusters[*it]))
        {
            Some(chosen) => {
                let turn = self.next_number();
                let commands = [
                    (chosen, ProtectionCommand::FailOver { point: None, turn }),
                    (1 - chosen, ProtectionCommand::Reverse),
                ];
                for (at, command) in commands {
                    self.command(at, command);
                    self.wait_until(|it| it.source().is_some());
                }
            }
            None => {
                (0..2)
                    .for_each(|at| _ = self.command(at, ProtectionCommand::Delete { force: true }));
                self.create_protection(first);
                self.wait_until(|it| it.source().is_some());
            }
        }
    }

    /// The serving source, if both ends know that the other one is its receiver.
    fn source(&self) -> Option<usize> {
        let roles = |at: usize| {
            Some((
                self.clusters[at].role()?,
                self.clusters[at].record()?.heard.as_ref()?.standing.role,
            ))
        };
        let is_trusted = self.clusters.iter().all(|it| {
            it.record()
                .is_some_and(|it| !it.is_doubted && it.request.is_none())
        });
        (0..2).find(|at| {
            is_trusted
                && roles(*at) == Some((Role::Source, Role::Receiver))
                && roles(1 - at) == Some((Role::Receiver, Role::Source))
        })
    }

    fn is_in_step(&self) -> bool {
        self.clusters[0].group() == self.clusters[1].group()
    }

    fn wait_until(&mut self, is_reached: impl Fn(&Pair) -> bool) -> bool {
        (0..ROUNDS).any(|_| {
            self.now_ms += ROUND_MS;
            for at in 0..2 {
                self.follow_advice(at);
                self.run_controller(at);
            }
            for at in (0..STEPS_IN_ROUND).flat_map(|_| 0..2) {
                self.run_primaries(at);
                self.receive(at);
            }
            [0, 1, 0].into_iter().for_each(|at| self.hear(at));
            is_reached(self)
        })
    }

    /// Accepts half-restored volumes at the source, deletes their namesakes at the receiver, and cancels a relocation of nothing.
    fn follow_advice(&mut self, at: usize) {
        let Some(record) = self.clusters[at].record().cloned() else {
            return;
        };
        let (role, theirs) = (record.standing.role, self.clusters[1 - at].group());
        for volume in self.clusters[at].live_volumes() {
            let Some(it) = self.clusters[at].catalog.volumes.get(&volume) else {
                continue;
            };
            if role.sends() && it.is_half_restored() {
                self.apply(
                    at,
                    Command::Snapshot(SnapshotCommand::AcceptHalfRestore { volume }),
                );
            } else if role == Role::Receiver
                && theirs.contains_key(&it.name)
                && !record.members.contains_key(&volume)
            {
                let idle = Some(it.epoch);
                self.apply(at, Command::Volume(VolumeCommand::Delete { volume, idle }));
            }
        }
        let (group, _) = isthmus_control::far::group(
            &self.clusters[at].catalog,
            PROTECTION,
            &record.plan.subjects,
        );
        if group.is_empty() && matches!(role, Role::Relocating { .. }) {
            self.command(at, ProtectionCommand::CancelRelocation);
        }
    }
}
