//! What must hold, and the bound that is left.
//!
//! A primary may lack an acknowledged write, with no loss announced, only if **no evidence** reached it:
//! * its own store stems from a copy, and
//! * that copy holds its node's last accepted start, the epoch of the last opening, and the marks of all its volumes, and
//! * no member that it has greeted knew the write as committed (or held it at all, if the primary was serving).
//!
//! Apart from that, a process is **unaware** from when its memory is put back, or a clone's start is accepted, until it hears kvdb.
//! So is a deposed primary that such a process grants to.
//! While it has a lease it may read old data, and what it acknowledges is owed only once it is marked.
//! What it commits alone can make a healthy member look old.

use super::state::{History, Phase, Stores};

/// What must never be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Harm {
    /// A primary gets the right to serve without an acknowledged write, outside of the bound.
    WriteLost,
    /// A primary that is not unaware would answer a read without a write that is owed.
    StaleRead,
    /// A primary opens while a lease runs that it could have waited out.
    TwoPrimaries,
    /// A write that is marked, or committed on a store that was never found out, is copied over, or an older replica is preferred.
    OldCopiedOverNew,
    /// A primary counts a member that lacks committed writes.
    MemberWithHole,
    /// A store is refused that is as it should be.
    HealthyRefused,
    /// A stranded volume goes on as if nothing was lost, and something was that its last primary held, or that was marked.
    FalseZeroLoss,
    /// kvdb accepts a loss by itself although not all nodes were restored.
    LossWithoutConsent,
    /// All were restored, both members have reported, and the volume waits for an operator.
    RestoredClusterWaits,
}

/// What must be reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// A start whose acceptance went unheard is accepted again.
    UnheardStartAccepted,
    /// A start is accepted after some that kvdb never saw.
    AcceptedAfterStartsWithoutQuorum,
    /// A member held more than its new primary, and neither went back.
    TornWriteCut,
    /// kvdb refuses a start.
    FoundByLife,
    /// A store finds itself behind the catalog.
    FoundByMark,
    /// A member proves its primary old.
    FoundByMember,
    /// A primary proves its member old.
    FoundByPrimary,
    /// A process sees a later start of its node.
    SupersededProcessEnded,
    /// A store that went back is in the set again.
    ReturnedAsNewReplica,
    /// A resync is held back.
    JoinerKeptItsData,
    /// A stranded volume goes on without a loss.
    ReleasedVolumeWentOn,
    /// A stranded volume goes on after all were restored.
    NewestOfAllRestoredWentOn,
    /// A stranded volume goes on by an operator's word.
    OperatorAcceptedLoss,
    /// The bound is real: a write is lost in silence.
    LostWithoutEvidence,
    /// The bound is real: a member held that write, but did not know it as committed.
    AcknowledgedTailCut,
    /// The bound is real: an unaware primary would read old data.
    UnawareStaleRead,
}

/// What really happened. No rule looks at it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Truth {
    /// Acknowledged writes, but for those whose loss was announced or lies within the bound.
    pub owed: u8,
    /// Writes that a mark has covered since the last announced loss.
    pub marked: u8,
    /// Unmarked writes that a reverted primary lacked when it released the volume.
    pub unsealed: u8,
    /// Nodes of which a copy came back.
    pub copied_back: [bool; 2],
    /// An unaware primary has committed a write alone.
    pub forked: bool,
    pub harm: Option<Harm>,
}

impl Truth {
    pub fn forbid(&mut self, happened: bool, harm: Harm) {
        self.harm = self.harm.or(happened.then_some(harm));
    }
}

impl Stores {
    pub(super) fn is_unaware(&self, at: usize) -> bool {
        self.machines[at].unaware || (self.is_superseded(at) && !self.machines[at].exposed)
    }

    /// The machine hears kvdb, which may know more of it than it holds.
    pub(super) fn note_exposure(&mut self, at: usize) {
        let superseded = self.is_superseded(at);
        let (catalog, machine) = (&self.catalog, &mut self.machines[at]);
        let (node, disk) = (machine.node(), machine.disk);
        machine.exposed |= superseded
            || (catalog.other_marks[node] && !disk.other_volume)
            || (catalog.set[node] && (disk.epoch < catalog.opened_epoch || disk.to_copy != 0));
    }

    pub(super) fn note_grant(&mut self, at: usize, member: usize) {
        let deposed = self.machines[at].disk.epoch < self.catalog.opened_epoch;
        self.machines[at].unaware |= deposed && (self.is_unaware(at) || self.is_unaware(member));
    }

    pub(super) fn note_release(&mut self, at: usize) {
        if self.machines[at].went_back && !self.machines[at].exposed {
            self.truth.unsealed |= self.missing(at) & !self.truth.marked;
        }
    }

    /// A primary gets the right to serve, after its member has `shown` these writes.
    pub(super) fn check_right(&mut self, at: usize, shown: History, reached: &mut Vec<Situation>) {
        let (machine, missing) = (self.machines[at], self.missing(at));
        self.truth.forbid(missing & shown.0 != 0, Harm::WriteLost);
        if missing == 0 || self.is_unaware(at) {
            return;
        }
        let in_bound = machine.went_back && !machine.exposed && missing & self.truth.marked == 0;
        self.truth.forbid(!in_bound, Harm::WriteLost);
        if machine.process.alone || machine.process.follower.is_some() {
            reached.push(Situation::LostWithoutEvidence);
            self.truth.owed &= !missing;
        } else {
            // Its lease came back with its memory, and its member has yet to speak.
            self.machines[at].unaware = true;
        }
    }

    pub(super) fn check_opening(&mut self, at: usize) {
        let rival = (0..3).any(|other| {
            other != at && self.machines[other].process.lease && !self.machines[other].unaware
        });
        self.truth.forbid(rival, Harm::TwoPrimaries);
    }

    pub(super) fn check_finding(&mut self, at: usize) {
        let healthy = !self.truth.copied_back[self.machines[at].node()];
        self.truth
            .forbid(healthy && !self.truth.forked, Harm::HealthyRefused);
    }

    pub(super) fn check_resync(&mut self, source: usize, target: usize) {
        let target = self.machines[target];
        let committed = if self.catalog.void[target.node()] {
            0
        } else {
            target.disk.committed.0
        };
        let destroyed = target.disk.data() & !self.machines[source].disk.data();
        self.truth.forbid(
            destroyed & (committed | self.truth.marked) != 0,
            Harm::OldCopiedOverNew,
        );
    }

    pub(super) fn check_zero_loss(&mut self, heir: usize) {
        let missing = self.missing(heir);
        self.truth
            .forbid(missing & !self.truth.unsealed != 0, Harm::FalseZeroLoss);
        self.truth.owed &= !missing;
    }

    pub(super) fn check_state(&mut self, reached: &mut Vec<Situation>) {
        for at in 0..3 {
            if self.machines[at].process.lease && self.missing(at) != 0 {
                reached.push(Situation::UnawareStaleRead);
                self.truth.forbid(!self.is_unaware(at), Harm::StaleRead);
            }
        }
        let has_reported = |at: usize| {
            self.machines[at].process.phase == Phase::Running && self.machines[at].disk.to_copy == 0
        };
        if self.catalog.all_restarted
            && self.catalog.fallen == [true; 2]
            && (0..2).all(has_reported)
        {
            let waits = (0..2).all(|at| self.clone().on_inherit(at, &mut Vec::new()).is_none());
            self.truth.forbid(waits, Harm::RestoredClusterWaits);
        }
    }

    fn missing(&self, at: usize) -> u8 {
        (self.truth.owed | self.truth.marked) & !self.machines[at].disk.data()
    }
}
