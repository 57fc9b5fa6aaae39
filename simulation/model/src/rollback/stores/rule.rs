//! The rules that can be left out.

/// A rule, or a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rule {
    /// A start counts higher than the one accepted last.
    StartCountsHigher,
    /// It shows the accepted life for that count.
    StartShowsLife,
    /// It shows a list: the life before its own is too little.
    ListOfLives,
    /// An accepted start may ask again.
    StartMayAskAgain,
    /// A member's log reaches the mark.
    MarkPosition,
    /// It has the mark's digest there.
    MarkDigest,
    /// A member has the epoch of the last opening.
    MarkEpoch,
    /// A member is complete.
    MemberIsComplete,
    /// A member compares before it takes the catalog's epoch.
    CompareFirst,
    /// kvdb refuses a shrink or a release behind the mark.
    RefuseBehindMark,
    /// Accepting a loss drops the mark.
    LossDropsMark,
    /// A member holds what its primary has committed.
    MemberHoldsCommitted,
    /// A primary holds what its member has committed.
    PrimaryHoldsCommitted,
    /// A primary that serves holds all that its member holds.
    ServerHoldsAll,
    /// But for uncommitted records from before its opening.
    OldTailAccusesNobody,
    /// A joiner that has committed what the primary lacks is not copied over.
    JoinerKeepsCommitted,
    /// A finding about one volume speaks for all.
    WholeStore,
    /// A new incarnation is in no set.
    IncarnationLeavesSets,
    /// An incarnation that was replaced is in no set when it returns.
    StrandedStays,
    /// A stranded volume goes on by itself only if its mark came with a release. A restart releases, too, but brings no mark.
    OnlyReleaseSeals,
    /// The replica that it goes on with holds that mark.
    HeirHoldsMark,
    /// Zero loss is claimed for it only if a node outlived the restore.
    ClaimNeedsSurvivor,
    /// If all were restored, a replica becomes the set.
    AllRestoredGoOn,
    /// That is the newest one.
    NewestIsChosen,
    /// Not if a node outlived them.
    NobodyOutlived,
    /// A start ends its predecessor's rights as taken.
    StartTakesRights,
    /// A process ends when it sees a later start of its node.
    SupersededEnds,
}
