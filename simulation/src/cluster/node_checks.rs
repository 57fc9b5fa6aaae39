//! The periodic checks of every running data node.

use super::{Event, Simulation};
use crate::checkers::{Broken, Held, check_bounds};
use crate::schedule::MILLISECOND;
use isthmus_engine::{Epoch, Seq, Standing, VolumeId};
use std::collections::BTreeSet;
use std::time::Duration;

/// How often what nodes hold is looked at.
const LOOK: u64 = 100 * MILLISECOND;

impl Simulation {
    /// Checks what every running node holds.
    pub(super) fn look_at_nodes(&mut self) {
        self.schedule.after(LOOK, Event::Look);
        self.look_at_waiting(Duration::from_nanos(LOOK));
        self.look_at_starvation();
        self.look_at_hangs();
        self.look_at_outage();
        if !self.is_region() {
            self.look_at_verdict(self.schedule.now() / LOOK);
        }
        for index in self.nodes.indexes() {
            self.send_marks(index);
            if !self.is_region() {
                self.look_at_images(index);
            }
            self.check_standing(index);
            if let Err((rule, what)) = self.check_node(index) {
                let id = self.nodes[index].id;
                self.fail(rule, format!("{id}: {what}"));
            }
        }
    }

    fn check_node(&mut self, index: usize) -> Result<(), Broken> {
        let node = &mut self.nodes[index];
        let (id, incarnation) = (node.id, node.store.incarnation);
        let Some(host) = &mut node.host else {
            return Ok(());
        };
        let mut held = Held::default();
        for (volume, replica) in host.replicas() {
            let engine = replica.engine();
            held.in_doubt
                .push((replica.in_doubt_bytes(), replica.blocks()));
            if replica.store().is_layered() {
                held.ballast_bytes += u64::from(replica.store().slots_ready()) << 20;
            }
            let progress = &mut self.checkers.progress;
            let epoch = engine.configuration().epoch;
            // Nothing is left of an earlier one, so it can't be one that forgot (seed 797496240165).
            if epoch == Epoch::ZERO && engine.log().end() == Seq::ZERO && !engine.is_whole() {
                progress.is_made_anew(id, incarnation, *volume);
            } else if engine.configuration_is_durable() {
                progress
                    .epoch_is_durable(id, incarnation, *volume, epoch)
                    .map_err(|what| ("progress", what))?;
            }
        }
        // The bounds follow from the scenario's volumes, and a region has none.
        if self.scenario.world.region.is_some() {
            return Ok(());
        }
        // A volume that was deleted while the disk was read-only leaves its files until the node is started again (seed 795375490046).
        let named = |path: &str| {
            path.strip_prefix("volumes/")?
                .split('/')
                .next()?
                .parse()
                .ok()
        };
        let on_disk: BTreeSet<u64> = host.disk_mut().paths().filter_map(named).collect();
        let left_over = on_disk
            .into_iter()
            .filter(|volume| !host.replicas().contains_key(&VolumeId(*volume)));
        let plans = self.scenario.volumes.iter();
        let largest = plans.map(|plan| plan.blocks).max().unwrap_or(0);
        held.in_doubt.extend(left_over.map(|_| (0, largest)));
        let older_copies =
            usize::from(self.scenario.world.keeps_older_copies) * held.in_doubt.len();
        held.images = vec![largest; self.snapshots.images_max + older_copies];
        // A new process does not count the ballast that the last one has left in the files.
        let ballast = self.snapshots.ballast_bytes.entry(index).or_default();
        ballast.insert(node.life, held.ballast_bytes);
        held.ballast_bytes = ballast.values().copied().max().unwrap_or(0);
        held.disk_bytes = host.disk_mut().allocated_bytes();
        check_bounds(host.journal_shape(), &held).map_err(|what| ("bounds", what))
    }

    /// No replica ever finds a rule broken (I10), unless we broke it.
    pub(super) fn check_standing(&mut self, index: usize) {
        let now = self.schedule.now();
        let node = &self.nodes[index];
        let Some(host) = &node.host else { return };
        let damaged = host
            .status(node.clock.at(now))
            .into_iter()
            .find_map(|status| match status.standing {
                Standing::Damaged(reason) if !self.is_rightly_short(index, status.volume) => {
                    Some((status.volume, reason))
                }
                _ => None,
            });
        if let Some((volume, reason)) = damaged {
            let id = node.id;
            self.fail("stopped", format!("{id} {volume} stopped: {reason}"));
        }
    }
}
