//! What there is, what must hold of it, and the rules that can be left out.

/// How often each event may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bounds {
    /// Elections that are won.
    pub elections: u8,
    /// Entries besides a leader's first.
    pub proposals: u8,
    /// Healthy restarts.
    pub restarts: u8,
    /// Voters that are copied. Each copy comes back once.
    pub copies: u8,
    /// Disks that are put back.
    pub restores: u8,
    /// Machines that are put back with their memory.
    pub reverts: u8,
    /// Roll calls that end although voters are silent.
    pub timeouts: u8,
}

/// A rule, or a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rule {
    /// A leader finds that a member holds less than it confirmed.
    LeaderRemembers,
    /// A start begins with a roll call.
    CallAtStart,
    /// A voter that lost its sessions calls the roll before it votes.
    CallBeforeVote,
    /// It also does before it sends or confirms entries.
    CallBeforeEntries,
    /// It votes only for a log as new as the newest that it has heard of.
    VoteForNewest,
    /// That holds for its vote for itself, too.
    StandOnlyIfNewest,
    /// It takes over the highest term that it has heard of.
    TakeHighestTerm,
    /// A leader that hears of a newer log than its own leaves its term.
    LeaderBehindResigns,
    /// An election is noted if a voter in it did not hear everybody.
    NoteElection,
    /// So is a commit with such a voter, under a leader that sits already.
    NoteCommit,
    /// A member keeps what it has committed.
    KeepCommitted,
    /// Entries are compared by more than term and index.
    CompareDigest,
}

/// What must never be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Harm {
    /// A leader commits without a committed entry that survived, and without the note.
    FalseZeroLoss,
    /// A voter gives up an entry that it knows as committed.
    OldCopiedOverNew,
    /// A leader counts a member for entries that the member does not hold.
    FalseMatch,
    /// A healthy voter is found out, one stands aside although nothing was lost, or all have answered and none can be elected.
    HealthyRefused,
}

/// What must be reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// A leader is elected although a voter stayed silent.
    ElectedWithNote,
    /// A leader is elected, without a note, by a voter that went back.
    ElectedByRestoredVoter,
    /// A leader finds that a member went back.
    FoundByLeader,
    /// A member proves that the majority went back.
    MemberStoodAside,
    /// The bound is real: an entry is lost under the note.
    LostWithNote,
    /// The bound is real: an entry is lost with all who held it.
    LostWithoutEvidence,
}

/// The whole state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Voters {
    pub(super) voters: [Voter; 3],
    pub(super) copies: [Option<Voter>; 3],
    /// Each entry's term. Entries are numbered as they are made; a log has a bit for each.
    pub(super) terms: [u8; 8],
    pub(super) entries: u8,
    /// Entries that carry the note.
    pub(super) notes: u8,
    /// For the properties only: entries that were ever committed.
    pub(super) committed: u8,
    /// For the properties only: committed entries that at some time no voter held.
    pub(super) vanished: u8,
    pub(super) harm: Option<Harm>,
    pub(super) left: Bounds,
    without: Option<Rule>,
}

impl Voters {
    /// Voter 0 leads, and all logs are level.
    #[must_use]
    pub fn new(bounds: Bounds, without: Option<Rule>) -> Self {
        let mut voters = Self {
            left: bounds,
            without,
            ..Self::default()
        };
        voters.voters[0].leads = true;
        voters
    }

    pub(super) fn obeys(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    pub(super) fn forbid(&mut self, happened: bool, harm: Harm) {
        self.harm = self.harm.or(happened.then_some(harm));
    }

    /// Term and index of a log's last entry: all that Raft knows a log by.
    pub(super) fn last(&self, log: u8) -> (u8, u8) {
        let term = log
            .checked_ilog2()
            .map_or(0, |entry| self.terms[entry as usize]);
        (term, log.count_ones() as u8)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Voter {
    pub term: u8,
    pub log: u8,
    pub committed: u8,
    /// It outlasts a restart, as in openraft.
    pub leads: bool,
    /// What each member has confirmed to this leader.
    pub confirmed: [u8; 3],
    pub part: Part,
    /// The newest log that it has heard of, while its own is older.
    pub newest: (u8, u8),
    /// Its roll call ended without everybody's answer.
    pub unsure: bool,
    /// For the properties only.
    pub went_back: bool,
}

impl Voter {
    pub fn follow(&mut self, term: u8) {
        self.term = term;
        self.leads = false;
        self.confirmed = [0; 3];
    }
}

/// How far a voter takes part in Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Part {
    Calling,
    /// Only without [`Rule::CallBeforeEntries`].
    AllButVoting,
    #[default]
    Full,
    Aside,
}
