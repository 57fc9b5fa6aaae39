//! When every member of a `flush` volume may have lost its cache, the longest log leads, and the loss is recorded (I17).
//!
//! Logs of one opened set differ only in their tails, so the greatest (epoch, seq) holds every acknowledged write that any member holds.

use super::Outcome;
use crate::answer::Answer;
use crate::record::{Catalog, Holding, Loss, LossCause, VolumeRecord};
use isthmus_engine::{ReplicaId, Seq, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

impl VolumeRecord {
    /// Whether every member may have lost its cache. Nobody is promoted until all have reported where their logs end.
    #[must_use]
    pub fn compares_logs(&self) -> bool {
        !self.rebooted.is_empty() && self.rebooted == self.opened_set
    }

    /// Its last loss, unless an operator has accepted it beforehand or acknowledged it since.
    #[must_use]
    pub fn unacknowledged_loss(&self) -> Option<&Loss> {
        (self.loss.as_ref()).filter(|it| {
            !self.is_loss_acknowledged && !matches!(it.cause, LossCause::Accepted { .. })
        })
    }
}

impl Catalog {
    /// Clears the marks of the members with the longest log, once all have reported. A node that an operator declared off is not waited
    /// for. Returns the text for the audit trail.
    pub(super) fn choose_longest_log(&mut self, id: VolumeId, at_ms: u64) -> Option<String> {
        let volume = self.volumes.get(&id)?;
        let is_awaited = |member: &ReplicaId| {
            !volume.log_ends.contains_key(member) && !self.is_declared_off(member.node)
        };
        if volume.opened_set.iter().any(is_awaited) {
            return None;
        }
        let volume = self.volumes.get_mut(&id)?;
        let mut ends = std::mem::take(&mut volume.log_ends);
        let longest = match Mutation::ShortestLogLeads.is_on() {
            true => *ends.values().min()?,
            false => *ends.values().max()?,
        };
        ends.retain(|_, end| *end == longest);
        volume.rebooted.retain(|member| !ends.contains_key(member));
        let last = match longest {
            Holding::Marked(last) | Holding::Older(last) => last.seq,
            Holding::Nothing => Seq::ZERO,
        };
        let loss = Loss {
            at_ms,
            cause: LossCause::Caches { last },
            survivors: ends.keys().map(|member| member.node).collect(),
        };
        (volume.loss, volume.is_loss_acknowledged) = (Some(loss), false);
        self.offer_those_who_kept_it(id, at_ms);
        // A member that was declared off stayed in the set while nobody was known to hold everything.
        let members = self.volumes.get(&id)?.opened_set.clone();
        for member in members {
            if self.is_declared_off(member.node)
                && let Ok(epoch) = self.epoch_after(self.volumes.get(&id)?.epoch)
            {
                self.fence_in_volume(id, epoch, member.node, at_ms);
            }
        }
        self.note_loss_in_failover(id);
        self.void_intake(id);
        self.doubt_points(id);
        Some(format!("LOSS: {}", self.describe_loss(id)?))
    }

    /// A loss that is newer than the one named stays unacknowledged.
    pub(super) fn acknowledge_losses(&mut self, losses: &BTreeMap<VolumeId, u64>) -> Outcome {
        let mut names = Vec::new();
        for (id, at_ms) in losses {
            if let Some(volume) = self.volumes.get_mut(id)
                && volume
                    .unacknowledged_loss()
                    .is_some_and(|it| it.at_ms == *at_ms)
            {
                volume.is_loss_acknowledged = true;
                names.push(volume.name.clone());
            }
        }
        match names.is_empty() {
            true => Outcome::done(false),
            false => Outcome::Audited(
                Answer::Done,
                format!("acknowledged the lost writes of {}", names.join(", ")),
            ),
        }
    }

    /// A failover has not saved a volume whose survivors lost their caches before any of them opened it.
    fn note_loss_in_failover(&mut self, id: VolumeId) {
        let opened = self.mark(id).map(|mark| mark.epoch);
        let report = self.failovers.iter_mut().last();
        for volume in report.into_iter().flat_map(|report| &mut report.volumes) {
            volume.lost |= volume.volume == id && volume.moved && opened <= Some(volume.epoch);
        }
    }

    /// The volume's last loss, for people.
    #[must_use]
    pub fn describe_loss(&self, id: VolumeId) -> Option<String> {
        let volume = self.volumes.get(&id)?;
        let (name, loss) = (&volume.name, volume.loss.as_ref()?);
        let survivors = loss.survivors.iter().map(|node| self.node_name(*node));
        let survivors = survivors.collect::<Vec<_>>().join(" and ");
        Some(match loss.cause {
            LossCause::Caches { last } => format!(
                "volume {name} may have lost writes that were not flushed: every in-sync replica lost power or its cache. It goes on from the longest log, which ends at record {last}, on {survivors}"
            ),
            LossCause::Restored => format!(
                "volume {name} has lost the writes since the copy on {survivors}: all nodes were restored"
            ),
            LossCause::Accepted { .. } => format!(
                "volume {name} may have lost the writes that {survivors} lacked: an operator accepted that with a deactivation"
            ),
        })
    }
}
