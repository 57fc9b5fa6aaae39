//! What there is: machines, their copies, the catalog, and what is left of the bounds.

use super::properties::Truth;
use super::rule::Rule;

/// How often each event may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bounds {
    /// Writes.
    pub writes: u8,
    /// Marked writes to another volume.
    pub other_writes: u8,
    /// Restarts and power cuts. The start after a restore or a finding is free.
    pub restarts: u8,
    /// Promotions.
    pub openings: u8,
    /// Shrinks by a primary that serves.
    pub shrinks: u8,
    /// Releases.
    pub releases: u8,
    /// Resyncs that end.
    pub joins: u8,
    /// Machines that are copied, each once.
    pub copies: u8,
    /// Disks that are put back.
    pub restores: u8,
    /// Machines that are put back with their memory.
    pub reverts: u8,
    /// Disks that start beside their original.
    pub clones: u8,
    /// Machines that run on beside their original, with its memory.
    pub twins: u8,
    /// Restores of all nodes together.
    pub whole_restores: u8,
    /// Losses that an operator accepts.
    pub recoveries: u8,
}

/// The whole state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stores {
    pub(super) machines: [Machine; 3],
    pub(super) copies: [Option<Machine>; 2],
    pub(super) catalog: Catalog,
    pub(super) catalog_copy: Option<Catalog>,
    /// The last life that each node drew. Counting stands for chance: none comes twice.
    pub(super) lives_drawn: [u8; 2],
    pub(super) writes_drawn: u8,
    pub(super) truth: Truth,
    pub(super) left: Bounds,
    without: Option<Rule>,
}

impl Stores {
    /// Node 0 serves an empty volume, and node 1 follows it.
    #[must_use]
    pub fn new(bounds: Bounds, without: Option<Rule>) -> Self {
        let mut stores = Self {
            left: bounds,
            without,
            ..Self::default()
        };
        for node in 0..2 {
            let machine = &mut stores.machines[usize::from(node)];
            machine.node = node;
            machine.disk.lives = History(1);
            machine.process.phase = Phase::Running;
        }
        stores.machines[0].process = Process {
            phase: Phase::Serving,
            lease: true,
            follower: Some(1),
            ..Process::default()
        };
        stores.catalog.lives = [History(1); 2];
        stores.catalog.set = [true; 2];
        stores.catalog.primary = Some(0);
        stores
    }

    pub(super) fn obeys(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

/// Writes or lives, a bit for each. They are numbered as they happen, so the set gives their order, and a greater history ends later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct History(pub u8);

impl History {
    pub fn count(self) -> u32 {
        self.0.count_ones()
    }

    pub fn with(self, number: u8) -> Self {
        assert!(
            number < 8,
            "the bounds allow event {number}; a history holds 8"
        );
        Self(self.0 | 1 << number)
    }

    pub fn without_last(self) -> Self {
        Self(self.0.checked_ilog2().map_or(0, |last| self.0 ^ 1 << last))
    }

    /// An event has one past, so to hold all of a history is to begin with it.
    pub fn holds(self, other: Self) -> bool {
        other.0 & !self.0 == 0
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Machine {
    pub node: u8,
    pub disk: Disk,
    pub process: Process,
    /// For the properties only: it stems from a copy, and no resync has mended it.
    pub went_back: bool,
    /// For the properties only: it has spoken to a kvdb that knew more of it than it held.
    pub exposed: bool,
    /// For the properties only: a revert or a clone misled it, and it has not heard kvdb since.
    pub unaware: bool,
}

impl Machine {
    pub fn node(&self) -> usize {
        usize::from(self.node)
    }

    pub fn is_accepted(&self) -> bool {
        matches!(self.process.phase, Phase::Running | Phase::Serving)
    }

    pub fn step_down(&mut self) {
        self.process = Process {
            phase: Phase::Running,
            ..Process::default()
        };
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Disk {
    pub incarnation: u8,
    pub lives: History,
    pub epoch: u8,
    pub log: History,
    pub committed: History,
    /// Writes that the log names, and that a resync has yet to bring.
    pub to_copy: u8,
    pub other_volume: bool,
}

impl Disk {
    /// The writes that a read would find.
    pub fn data(&self) -> u8 {
        self.log.0 & !self.to_copy
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Process {
    pub phase: Phase,
    /// The life that boot id and lock file prove gone.
    pub proves_gone: History,
    /// It serves a set of one.
    pub alone: bool,
    pub lease: bool,
    /// Writes from this number on have its opening's epoch, or a later one.
    pub first_write: u8,
    /// The machine that it has a session with.
    pub follower: Option<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    #[default]
    Off,
    Starting,
    Running,
    Serving,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Catalog {
    pub incarnations: [u8; 2],
    /// The start accepted last: its count is the history's, its life the last of it.
    pub lives: [History; 2],
    pub epoch: u8,
    pub primary: Option<u8>,
    /// Empty if the volume is stranded.
    pub set: [bool; 2],
    /// The next primary need not wait out a lease.
    pub released: bool,
    pub opened_epoch: u8,
    pub mark: History,
    /// The mark came with a release, and nobody has opened the volume since.
    pub sealed: bool,
    pub other_marks: [bool; 2],
    /// Replicas whose commits prove nothing: their store went back, or a loss was accepted.
    pub void: [bool; 2],
    /// Members that left the set because they went back.
    pub fallen: [bool; 2],
    /// No process is left from before the stores went back.
    pub all_restarted: bool,
}

impl Catalog {
    pub fn is_stranded(&self) -> bool {
        self.set == [false; 2]
    }
}
