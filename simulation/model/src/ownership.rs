//! The writers of a volume (I16): take-overs and hand-overs between two machines, by the rules of decision 85.
//!
//! The volume has one block and the durability `flush`. kvdb is one value, and the primary acts on a copy that may be old. A change of
//! the primary is a lost connection. A write is one step, because programs that share a disk wait for each other's writes.

use crate::search::{World, require, spend};

/// A rule that a configuration may leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rule {
    /// A take-over is refused while the volume can't be served.
    CheckFirst,
    /// A take-over ends shared attachments too.
    EvictShared,
    /// An evicted machine can't attach again beside the owner.
    KeepOut,
    /// The second holder is admitted only after the first has confirmed.
    AwaitConfirmation,
    /// The first holder confirms only when it has nothing left to resend.
    FlushBeforeConfirming,
    /// A device keeps no write for a resend while another machine holds the volume.
    WriteThrough,
}

/// What must never happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Harm {
    /// A machine wrote after the machine that evicted it had connected.
    TwoWriters,
    /// A resend overwrote the other machine's newer write.
    WriteUndone,
    /// A flush succeeded although that device's write is lost.
    WriteLost,
    /// A holder was evicted from a volume that nobody can serve.
    EvictedInVain,
}

/// What must be reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// The second holder of a hand-over has written.
    SecondHolderWrote,
    /// An evicted machine has written again, after asking explicitly.
    EvictedMachineReturned,
    /// A resend has restored a lost write.
    ResendRestored,
}

/// What can happen, most of it on one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// `attach`, shared or not.
    Attach(usize, bool),
    /// `attach --force`, shared or not.
    TakeOver(usize, bool),
    /// `attach --hand-over`.
    HandOver(usize),
    /// `detach`.
    Detach(usize),
    /// The device reads the catalog, and chooses whether it writes through.
    Poll(usize),
    /// The device confirms the hand-over.
    Confirm(usize),
    /// The device connects, and resends.
    Connect(usize),
    /// The device writes.
    Write(usize),
    /// The device flushes.
    Flush(usize),
    /// The primary hears of the catalog.
    Hear,
    /// All connections end, and perhaps all caches are lost.
    Disconnect(bool),
    /// The volume can't be served any more.
    Outage,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Catalog {
    /// By machine: the attachment's id, and whether it is shared.
    attachments: [Option<(u8, bool)>; 2],
    awaited: Option<usize>,
    evicted: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Device {
    id: u8,
    has_taken_over: bool,
    was_evicted: bool,
    is_connected: bool,
    may_resend: bool,
    unflushed: Option<Content>,
}

/// The number of a write, which falls with time, and its machine.
type Content = (u8, usize);

/// The model's state, with the events that its bounds still allow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ownership {
    without: Option<Rule>,
    claims: u8,
    writes: u8,
    faults: u8,
    kvdb: Catalog,
    primary: Catalog,
    devices: [Device; 2],
    cached: Option<Content>,
    durable: Option<Content>,
    is_down: bool,
    /// The machine that must not write, whatever the rules say.
    shut_out: Option<usize>,
    harm: Option<Harm>,
}

impl Ownership {
    /// A free volume, and so many attach commands, writes and faults.
    #[must_use]
    pub fn new(claims: u8, writes: u8, faults: u8, without: Option<Rule>) -> Ownership {
        Ownership {
            without,
            claims,
            writes,
            faults,
            ..Ownership::default()
        }
    }

    fn keeps(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    /// Gives the machine a new attachment and a new device, which begins by writing through.
    fn attach(&mut self, me: usize, shared: bool, is_explicit: bool) -> Option<()> {
        spend(&mut self.claims)?;
        self.kvdb.attachments[me] = Some((self.claims + 1, shared));
        self.kvdb.awaited = None;
        self.devices[me] = Device {
            id: self.claims + 1,
            was_evicted: self.shut_out == Some(me),
            ..Device::default()
        };
        if is_explicit || self.kvdb.attachments[1 - me].is_none() {
            self.kvdb.evicted.take_if(|it| *it == me);
            self.shut_out.take_if(|it| *it == me);
            self.devices[1 - me].has_taken_over = false;
        }
        Some(())
    }

    fn take_over(&mut self, me: usize, shared: bool) -> Option<()> {
        require(!self.is_down || !self.keeps(Rule::CheckFirst))?;
        let (_, is_shared) = self.kvdb.attachments[1 - me]?;
        if self.is_down {
            self.harm = Some(Harm::EvictedInVain);
        }
        self.attach(me, shared, true)?;
        self.devices[me].has_taken_over = true;
        if self.keeps(Rule::EvictShared) || !(shared && is_shared) {
            self.kvdb.attachments[1 - me] = None;
        }
        self.kvdb.evicted = self.keeps(Rule::KeepOut).then_some(1 - me);
        Some(())
    }

    fn admits(&self, me: usize) -> bool {
        self.primary.attachments[me].is_some_and(|(id, _)| id == self.devices[me].id)
            && self.primary.awaited != Some(me)
            && !self.is_down
    }

    fn connect(&mut self, me: usize, reached: &mut Vec<Situation>) -> Option<()> {
        require(self.admits(me) && !self.devices[me].is_connected)?;
        self.devices[me].is_connected = true;
        if self.devices[me].has_taken_over {
            self.shut_out = Some(1 - me);
        }
        if let Some(resent) = self.devices[me].unflushed {
            match self.cached {
                Some(newer) if newer.0 < resent.0 => self.harm = Some(Harm::WriteUndone),
                other if other != Some(resent) => reached.push(Situation::ResendRestored),
                _ => {}
            }
            self.cached = Some(resent);
        }
        Some(())
    }

    fn write(&mut self, me: usize, reached: &mut Vec<Situation>) -> Option<()> {
        require(self.devices[me].is_connected)?;
        spend(&mut self.writes)?;
        let device = &mut self.devices[me];
        self.cached = Some((self.writes, me));
        device.unflushed = self.cached.filter(|_| device.may_resend);
        if !device.may_resend {
            self.durable = self.cached;
        }
        if self.shut_out == Some(me) {
            self.harm = Some(Harm::TwoWriters);
        }
        reached.extend(
            device
                .was_evicted
                .then_some(Situation::EvictedMachineReturned),
        );
        if let [Some((one, false)), Some((other, false))] = self.kvdb.attachments {
            reached.extend((device.id == one.min(other)).then_some(Situation::SecondHolderWrote));
        }
        Some(())
    }
}

impl World for Ownership {
    type Step = Step;
    type Harm = Harm;
    type Situation = Situation;

    fn steps(&self, steps: &mut Vec<Step>) {
        steps.extend([Step::Hear, Step::Outage]);
        steps.extend([false, true].map(Step::Disconnect));
        for me in 0..2 {
            for shared in [false, true] {
                steps.extend([Step::Attach(me, shared), Step::TakeOver(me, shared)]);
            }
            steps.extend([Step::HandOver(me), Step::Detach(me), Step::Poll(me)]);
            steps.extend([Step::Confirm(me), Step::Connect(me)]);
            steps.extend([Step::Write(me), Step::Flush(me)]);
        }
    }

    fn take(&mut self, step: Step, reached: &mut Vec<Situation>) -> Option<()> {
        match step {
            Step::Attach(me, shared) => {
                let other = self.kvdb.attachments[1 - me];
                let may_join = shared && self.kvdb.evicted != Some(me);
                require(other.is_none_or(|(_, is_shared)| is_shared && may_join))?;
                self.attach(me, shared, false)?;
            }
            Step::TakeOver(me, shared) => self.take_over(me, shared)?,
            Step::HandOver(me) => {
                require(matches!(self.kvdb.attachments[1 - me], Some((_, false))))?;
                self.attach(me, false, true)?;
                self.kvdb.awaited = self.keeps(Rule::AwaitConfirmation).then_some(me);
            }
            Step::Detach(me) => {
                self.kvdb.attachments[me].take()?;
                self.kvdb.awaited = None;
                self.devices[me] = Device::default();
            }
            Step::Poll(me) => {
                require(matches!(self.kvdb.attachments[me], Some((_, false))))?;
                let is_alone = self.kvdb.attachments[1 - me].is_none();
                let was_awaited = self.kvdb.awaited.is_some();
                self.devices[me].may_resend =
                    is_alone || !(was_awaited || self.keeps(Rule::WriteThrough));
            }
            Step::Confirm(me) => {
                let device = self.devices[me];
                require(self.kvdb.awaited == Some(1 - me) && !device.may_resend)?;
                require(device.unflushed.is_none() || !self.keeps(Rule::FlushBeforeConfirming))?;
                self.kvdb.awaited = None;
            }
            Step::Connect(me) => self.connect(me, reached)?,
            Step::Write(me) => self.write(me, reached)?,
            Step::Flush(me) => {
                require(self.devices[me].is_connected)?;
                let written = self.devices[me].unflushed.take()?;
                self.durable = self.cached;
                if self.durable.is_none_or(|it| it.0 > written.0) {
                    self.harm = Some(Harm::WriteLost);
                }
            }
            Step::Hear => {
                self.primary = self.kvdb;
                for me in 0..2 {
                    self.devices[me].is_connected &= self.admits(me);
                }
            }
            Step::Disconnect(_) | Step::Outage => {
                spend(&mut self.faults)?;
                self.is_down |= step == Step::Outage;
                for device in &mut self.devices {
                    device.is_connected = false;
                }
                if step == Step::Disconnect(true) {
                    self.cached = self.durable;
                }
            }
        }
        Some(())
    }

    fn harm(&self) -> Option<Harm> {
        self.harm
    }
}
