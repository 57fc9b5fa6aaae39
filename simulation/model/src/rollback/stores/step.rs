//! What can happen.

use super::properties::{Harm, Situation};
use super::state::{Phase, Stores};
use crate::search::World;

/// A step. Numbers are machines; the one that acts comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The process ends and starts, under the same boot id.
    Restart(usize),
    /// The machine starts under another boot id, and has forgotten its last commit.
    PowerCut(usize),
    /// Disk and memory are copied.
    Copy(usize),
    /// The witness is copied, after both others.
    CopyWitness,
    /// The disk is put back, and the machine starts.
    Restore(usize),
    /// Disk and memory are put back.
    Revert(usize),
    /// The copy's disk starts on machine 2.
    Clone(usize),
    /// The copy runs on, with its memory, on machine 2.
    Twin(usize),
    /// All disks are put back.
    RestoreAll,
    /// kvdb judges a start.
    Register(usize),
    /// The same, and the answer is lost.
    RegisterUnheard(usize),
    /// It hears the catalog. For a primary that is alone, this is kvdb's grant.
    Learn(usize),
    /// It marks what it knows as committed.
    Mark(usize),
    /// It takes a write to another volume, which is marked.
    WriteOther(usize),
    /// A write is acknowledged.
    Write(usize),
    /// A write reaches the member alone, and the primary loses power.
    TearWrite(usize),
    /// A primary and its member compare; the member learns what is committed, and grants.
    Greet(usize, usize),
    /// It is promoted and opens, with a member or without.
    Open(usize, Option<usize>),
    /// The primary goes on alone.
    Shrink(usize),
    /// The primary gives the volume back.
    Release(usize),
    /// A resync begins.
    Invite(usize, usize),
    /// It ends, and the set grows.
    Grow(usize, usize),
    /// kvdb makes this replica the set of a stranded volume.
    Inherit(usize),
    /// An operator does, and accepts the loss.
    Recover(usize),
}

impl World for Stores {
    type Step = Step;
    type Harm = Harm;
    type Situation = Situation;

    fn steps(&self, steps: &mut Vec<Step>) {
        steps.extend([Step::CopyWitness, Step::RestoreAll]);
        for (at, copy) in self.copies.iter().enumerate() {
            match copy {
                Some(_) => steps.extend([
                    Step::Restore(at),
                    Step::Revert(at),
                    Step::Clone(at),
                    Step::Twin(at),
                ]),
                None => steps.push(Step::Copy(at)),
            }
        }
        for (at, machine) in self.machines.iter().enumerate() {
            let peers = (0..3).filter(|peer| {
                self.machines[*peer].node != machine.node && self.machines[*peer].is_accepted()
            });
            if machine.disk.lives.count() > 0 && self.left.restarts > 0 {
                steps.extend([Step::Restart(at), Step::PowerCut(at)]);
            }
            if machine.is_accepted() {
                steps.extend([Step::Learn(at), Step::Mark(at), Step::WriteOther(at)]);
            }
            match machine.process.phase {
                Phase::Off => {}
                Phase::Starting => steps.extend([Step::Register(at), Step::RegisterUnheard(at)]),
                Phase::Running if self.catalog.is_stranded() => {
                    steps.extend([Step::Inherit(at), Step::Recover(at)])
                }
                Phase::Running => {
                    steps.push(Step::Open(at, None));
                    steps.extend(peers.map(|peer| Step::Open(at, Some(peer))));
                }
                Phase::Serving => {
                    steps.extend([
                        Step::Write(at),
                        Step::TearWrite(at),
                        Step::Shrink(at),
                        Step::Release(at),
                    ]);
                    for peer in peers {
                        steps.extend([
                            Step::Greet(at, peer),
                            Step::Invite(at, peer),
                            Step::Grow(at, peer),
                        ]);
                    }
                }
            }
        }
    }

    fn take(&mut self, step: Step, reached: &mut Vec<Situation>) -> Option<()> {
        match step {
            Step::Restart(at) => self.on_restart(at),
            Step::PowerCut(at) => self.on_power_cut(at),
            Step::Copy(at) => self.on_copy(at),
            Step::CopyWitness => self.on_copy_witness(),
            Step::Restore(at) => self.on_restore(at),
            Step::Revert(at) => self.on_revert(at),
            Step::Clone(at) => self.on_clone(at),
            Step::Twin(at) => self.on_twin(at),
            Step::RestoreAll => self.on_restore_all(),
            Step::Register(at) => self.on_register(at, true, reached),
            Step::RegisterUnheard(at) => self.on_register(at, false, reached),
            Step::Learn(at) => self.on_learn(at, reached),
            Step::Mark(at) => self.on_mark(at),
            Step::WriteOther(at) => self.on_write_other(at),
            Step::Write(at) => self.on_write(at),
            Step::TearWrite(at) => self.on_tear_write(at),
            Step::Greet(at, peer) => self.on_greet(at, peer, reached),
            Step::Open(at, peer) => self.on_open(at, peer, reached),
            Step::Shrink(at) => self.on_shrink(at),
            Step::Release(at) => self.on_release(at),
            Step::Invite(at, peer) => self.on_invite(at, peer, reached),
            Step::Grow(at, peer) => self.on_grow(at, peer, reached),
            Step::Inherit(at) => self.on_inherit(at, reached),
            Step::Recover(at) => self.on_recover(at, reached),
        }?;
        self.drop_spent_copies();
        self.check_state(reached);
        Some(())
    }

    fn harm(&self) -> Option<Harm> {
        self.truth.harm
    }
}
