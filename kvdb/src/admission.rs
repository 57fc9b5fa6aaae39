//! How far a member takes part in Raft, and what it has learnt about its own log. `roll_call` draws the states.

use isthmus_engine::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::group::{EntryName, LogId, Vote};
use crate::runtime::{self, Instant as _, InstantOf, Runtime};

/// How far a member takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Not yet: it asks the others.
    Calling,
    /// It takes the log, does not stand for election, and votes only for the newest log that it has heard of.
    CatchingUp,
    /// In everything.
    Current,
    /// Not in this process: it has committed what the leader lacks, so a majority went back.
    Outvoted,
}

/// What a member knows of its own standing.
pub(crate) struct Gate<R: Runtime> {
    pub(crate) admission: Admission,
    /// Whether its first roll call is over.
    pub(crate) was_admitted: bool,
    /// The log that it has to reach.
    pub(crate) floor: Option<LogId>,
    /// What others know as committed: the floor never sinks below it.
    pub(crate) committed: Option<LogId>,
    pub(crate) lost_entries: bool,
    /// Whether this process is known to have run beside another that outlived the one before.
    pub(crate) was_outlived: bool,
    /// The first process of each node that this one met; none where it began without a roll call, and so can't tell.
    met: Option<BTreeMap<NodeId, u64>>,
    /// Who has spoken to it while it called: its own log may not know them.
    pub(crate) knocked: BTreeSet<NodeId>,
    /// Nodes without which it went on, until the catalog knows.
    pub(crate) unheard: BTreeSet<NodeId>,
    /// Peers whose sessions have ended since `led_at`.
    pub(crate) parted: BTreeSet<NodeId>,
    /// A leader, and its entry in the place of one that is committed here.
    pub(crate) contradiction: Option<(Vote, EntryName)>,
    /// When the latest series of contradictions began, and when its last one came.
    dispute: Option<(InstantOf<R>, InstantOf<R>)>,
    /// A leader, and the highest commit position that it has announced.
    pub(crate) announced: Option<(Vote, LogId)>,
    /// When it last followed a leader, or led a majority.
    pub(crate) led_at: InstantOf<R>,
}

impl<R: Runtime> Gate<R> {
    pub(crate) fn new(calls_the_roll: bool) -> Gate<R> {
        Gate {
            admission: match calls_the_roll {
                true => Admission::Calling,
                false => Admission::Current,
            },
            was_admitted: !calls_the_roll,
            floor: None,
            committed: None,
            lost_entries: false,
            was_outlived: !calls_the_roll,
            met: calls_the_roll.then(BTreeMap::new),
            knocked: BTreeSet::new(),
            unheard: BTreeSet::new(),
            parted: BTreeSet::new(),
            contradiction: None,
            dispute: None,
            announced: None,
            led_at: runtime::now::<R>(),
        }
    }

    /// Notes a peer's process. Returns whether this one may have run beside an earlier one of that node.
    pub(crate) fn meet(&mut self, node: NodeId, process: u64) -> bool {
        (self.met.as_mut()).is_none_or(|met| *met.entry(node).or_insert(process) != process)
    }

    /// Notes a contradiction. Returns for how long they have come, in any terms, without a longer pause than `pause_max`.
    pub(crate) fn note_dispute(&mut self, pause_max: Duration) -> Duration {
        let now = runtime::now::<R>();
        let ongoing = self.dispute.filter(|(_, last)| last.elapsed() <= pause_max);
        let since = ongoing.map_or(now, |(since, _)| since);
        self.dispute = Some((since, now));
        since.elapsed()
    }

    /// It is in touch with the group.
    pub(crate) fn note_contact(&mut self) {
        self.parted.clear();
        self.led_at = runtime::now::<R>();
    }
}
