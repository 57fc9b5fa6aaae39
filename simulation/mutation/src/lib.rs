//! Rules broken on purpose, to see that the simulator finds it. Only in builds with the feature `enabled`, which nothing that ships
//! turns on: without it, [`Mutation::is_on`] is `false` for the compiler.
//!
//! Each breaks one rule at the place in the code that keeps it, as a real system once did or could. One at a time is on, for the
//! thread: `simulation` runs whole clusters in one.

/// A rule broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutation {
    /// Other machines' clients are refused only while the holder of an exclusive attachment is connected (I16).
    AdmitWhileHolderIsAway,
    /// A new exclusive attachment leaves earlier NBD clients connected (I16).
    TakeoverKeepsClients,
    /// A shared take-over leaves the other shared attachments (I16).
    TakeoverKeepsShared,
    /// An evicted machine may attach again beside the new owner (I16).
    ReadmitEvicted,
    /// After a shared take-over, NBD clients on any machine may write (I16).
    AdmitEvictedClients,
    /// The second holder of a hand-over is admitted while the first may resend writes (I16).
    AdmitUnconfirmed,
    /// A connection's first request does not wait for earlier changes (I16).
    OvertakeDeadClient,
    /// A write is acknowledged when it is durable at the primary, whatever the members hold (I1).
    AcknowledgeBeforePeers,
    /// Each volume may fill a third of the journal with records in doubt, whatever the others hold (I15).
    IgnoreCredit,
    /// Writes are sent as fast as clients bring them, however narrow the link is (I15).
    IgnoreLinkWindow,
    /// A member that was lost is left out as soon as kvdb is asked to, not when it has committed that (I2).
    ShrinkWithoutCommit,
    /// While a shrink is asked for, writes are acknowledged without the member; should it be refused, the member counts again (I2).
    AcknowledgeDuringShrink,
    /// Writes are acknowledged without a member whose link is too slow before its leaving is committed (I2).
    AcknowledgeWithoutSlowMembers,
    /// A joiner doesn't count for acknowledgements and grants before it is in the set (I6).
    JoinerDoesNotCount,
    /// kvdb is asked to add a joiner before it has copied everything (I6).
    GrowBeforeCopied,
    /// kvdb is asked to add a joiner that lacks records which were committed without it (I6).
    GrowBeforeLevel,
    /// A new primary serves without waiting for the members' logs to be like its own (I5).
    OpenWithoutReconciling,
    /// A member that is told where the logs meet keeps what it holds beyond that (I5).
    KeepWhatWasRewound,
    /// What a returning replica wrote and nobody else holds is not compared (I7).
    ForgetDivergence,
    /// Of what a returning replica committed without the primary nothing is compared (I7).
    ForgetWhatWasCommittedAlone,
    /// Writes are not marked in the dirty map of an absent replica.
    DoNotMarkWrites,
    /// Recovery forgets the dirty maps of its last checkpoint.
    ForgetMapsInRecovery,
    /// Records replayed in recovery are not marked in the dirty maps.
    DoNotMarkReplayed,
    /// A replica takes records and asks for grants of a lower epoch than its own (I4).
    AcceptOldEpoch,
    /// A replica acts under an epoch before that is durable (I4).
    SpeakBeforeEpochIsDurable,
    /// Reads and writes are answered when the members' grants are over.
    ServePastGrants,
    /// Reads and writes are answered when kvdb's grant is over.
    ServePastKvdbGrant,
    /// The right to serve is not checked again after the data of a read was fetched (I11).
    DeliverWithoutRight,
    /// The holder of a grant counts from when the answer came, not from when it asked (I3).
    CountGrantFromItsAnswer,
    /// The giver of a grant counts the lease by its own clock, without drift (I3).
    ForgetDrift,
    /// A restarted giver does not wait for what it may have promised before (I3).
    RestartForgetsPromise,
    /// A replica takes a new epoch though it has promised not to (I3).
    TakeEpochDespitePromise,
    /// A giver that knows of a higher epoch goes on promising to the old primary (I3).
    PromiseDespiteNewEpoch,
    /// A restarted replica follows before kvdb has told it anything.
    FollowWithoutView,
    /// Writes are applied, and so read, before all members hold them (I11).
    ReadUncommitted,
    /// Resync writes what it was sent over what newer records brought.
    CopyOverNewerWrites,
    /// What is to be copied is off the to-do map when it is asked for, not when it is in the extents.
    ClearToDoTooEarly,
    /// A secondary carries a trim out when it arrives, not in its order.
    TrimOutOfOrder,
    /// A secondary carries records about different blocks out in another order than they have: no content tells, only the digest (I10).
    CommitOutOfOrder,
    /// The journal's records count as durable when they are written, not when they are synced.
    JournalDoesNotSync,
    /// A checkpoint gives the journal free when it begins.
    ReleaseJournalEarly,
    /// A checkpoint is begun before what it carries forward is durable.
    CheckpointBeforeCarried,
    /// Recovery takes a torn group at the journal's tail for whole.
    TakeTornTail,
    /// Recovery stops one group before the journal's end.
    StopRecoveryEarly,
    /// Recovery drops what was committed before a rebase with what was in doubt then.
    DropCommittedAtRebase,
    /// Recovery takes a join's to-do map as it was journalled, though what was copied by then is in no checkpoint.
    ForgetWhatWasNotKept,
    /// A resync is over with any checkpoint that ends after it, also with one that was begun before all was copied.
    TrustOlderCheckpoint,
    /// Questions of a resync or a repair are numbered anew by each replica and process, and answered whoever is there by then.
    SettleNewerQuestions,
    /// A block whose checksum is wrong is returned.
    ReturnBadBlocks,
    /// A node whose disk was replaced comes back as the same replica (I12).
    KeepIncarnation,
    /// A flush is answered when this replica's own journal is synced, whatever the members' are.
    FlushWithoutPeers,
    /// A durable group of the journal does not make those before it durable.
    SyncOnlyTheLastGroup,
    /// A node that could not send a frame begins anew with the other one without telling it.
    BeginAnewAlone,
    /// A node that lost power says that it runs under the same boot as before: its replicas may be promoted though others kept their
    /// memory (I3).
    ForgetReboot,
    /// A node takes an unchanged boot id as evidence that its cache survived (I17).
    TrustBootId,
    /// When every member may have lost its cache, any of them leads, and nothing is reported (I17).
    AnyLogLeads,
    /// When every member may have lost its cache, the shortest log leads (I17).
    ShortestLogLeads,
    /// A primary whose disk hangs keeps its role (I15).
    KeepRoleOnHungDisk,
    /// kvdb is told that a rebooted member has caught up before it holds what was answered.
    CaughtUpTooEarly,
    /// The failover policy goes on counting when a silent site was heard again.
    ForgetSignsOfLife,
    /// The failover policy gives up a site that alone holds acknowledged writes.
    FailOverWithLoss,
    /// The cluster's level rises by what a node has said before it was started anew.
    BelieveEarlierStarts,
    /// Who waits until all promises are over waits for its own lease, not for the longest in the cluster.
    ForgetLongestLease,
    /// A start is accepted if it counts higher than the last one, whatever lives it shows (I13).
    IgnoreLives,
    /// A member does not compare itself with kvdb's marks (I13).
    IgnoreMarks,
    /// A member of kvdb takes part without asking the others what they hold (I13).
    SkipRollCall,
    /// A node marks volumes of which kvdb knows everything.
    MarkIdleVolumes,
    /// Any start counts as proof that the node's process before is gone, also that of a clone (I13).
    ForgetOriginal,
    /// Of two groups of kvdb, neither gives way when they meet (I13).
    LeadOnAlone,
    /// A silent site counts as fenced once its grants are no longer renewed, before they have run out (I8).
    FenceWithoutLease,
    /// On a secondary a cut begins no new layer, so later writes change the image.
    WriteIntoImage,
    /// A resync copies only the volume as it is now.
    ResyncSkipsImages,
    /// The primaries of a group go on answering writes between their cuts.
    GroupHoldsNothing,
    /// Clearing a part of an extent does not hide what lower layers have.
    ClearLeavesNoWhiteout,
    /// Where two layers become one, the lower one's blocks count.
    MergeKeepsOlder,
    /// A restore leaves blocks as they are that are empty in the image.
    RestoreSkipsZeroes,
    /// Flattening skips the inherited blocks that only a clone's snapshots still show.
    FlattenOnlyTheVolume,
    /// Equal logs are taken for equal content, as in version 0.3: a new replica of a flattened clone stays empty (I6).
    TrustEqualLogs,
    /// A node on a cloned disk releases the members from the promises that its original holds (I3).
    GiveUpOriginalsGrants,
    /// A clone waits for the resync of a deleted origin that has no chosen replica.
    WaitForDeletedOrigin,
    /// A schedule waits for a run that was under way when the restored catalog was saved (I15).
    WaitForSavedRun,
    /// A resync waits for blocks that are bad on all of several members (I18).
    WaitForLostBlocks,
    /// A move waits until the new replica has no bad block, though the old one has the same (I18).
    DemandFlawlessSuccessor,
    /// Background work pauses in proportion to its last step, even if the disk hung during it.
    PauseAsLongAsTheHang,
    /// At level 1, a sole voter leads at once after its start, before it can meet a newer generation (I8).
    ElectAloneAtOnce,
    /// A kvdb member takes its leader's commit position although it lacks that entry.
    CommitUnseenEntries,
    /// A kvdb member confirms a repeated snapshot while it still writes the first one.
    ConfirmUnwrittenSnapshot,
    /// A new replica counts as uncopied if an unfinished first promotion has left it out.
    BeginWholeOnlyInSync,
    /// A forced generation applies log entries that the majority may have replaced.
    ForceUncommittedEntries,
    /// A kvdb member without a catalog assumes level 1, and so does not make its refusals final.
    TrustEmptyLevel,
    /// A move's new replica keeps blocks that nothing can verify, and so never joins.
    SpareHalfCopiedSuccessor,
    /// An idle replica reserves its ballast again instead of giving it back.
    LeakBallast,
    /// A checkpoint omits a primary that kvdb has ended, although a promise to it is still out.
    CheckpointForgetsPromise,
    /// The catalog ends the move of an incomplete replica although the successor has just left the in-sync set.
    FinishMoveUnchecked,
    /// An accepted loss goes on from a replica that was rolled back to before it held the volume.
    AcceptLossOntoNothing,
    /// A rolled-back replica stays stopped if an accepted loss has just dropped its mark.
    ForgetRollbackWithMark,
    /// A whole replica without records keeps no older copy during its resync.
    KeepNoUnwrittenCopy,
    /// A record names the place of its blocks before they are durable there.
    NameBlocksTooEarly,
    /// A checkpoint frees a successor that records in doubt name.
    ReuseNamedSuccessor,
    /// Recovery takes the successors that it has read for free slots.
    ReuseReplayedSuccessor,
    /// A bad block in a replayed stream costs the replica all its records (I18).
    LoseRecordsToBadBlock,
    /// A deactivation is planned as if the operator had accepted data loss.
    AcceptLossUnasked,
    /// `status` takes any replica in the other site for a copy of all writes.
    CountStaleReplicas,
    /// The verdict ignores requests that are overdue (I15).
    IgnoreOverdueRequests,
    /// Deleted volumes are erased before their time is over.
    PurgeBeforeExpiry,
    /// Nodes remove the replicas of a volume that can still be undeleted.
    RemoveDeletedReplicas,
    /// A schedule keeps one snapshot less than its rule `last` says.
    KeepOneTooFew,
    /// A restore of kvdb forgets the volumes and snapshots that are newer than the saved catalog.
    RestoreOnlyWhatWasSaved,
    /// After a forced generation, any whole replica can be chosen without accepting data loss.
    NameWithoutComparing,
    /// An evacuation removes the old replica before its successor is in sync.
    FinishMoveEarly,
    /// A rebuild gives up a lost node's replica although no other one is in sync.
    RebuildWithoutSource,
    /// The nodes of a lost site are rebuilt like single lost nodes.
    RebuildLostSite,
    /// A primary on a lost node keeps its role until an operator acts.
    KeepLostPrimary,
    /// A primary is evicted although no node of its site answers.
    EvictLostSite,
    /// Only the replicas of lost nodes are rebuilt, and not those that a running node can't use.
    KeepUnusableReplicas,
    /// A `suspend` volume is served from one site during its rebuild.
    ServeDuringSuspension,
    /// A replica says that its disk hangs only once that disk has made its epoch durable.
    HoldUnableBack,
    /// `status` counts on an idle replica whose disk hangs (I20).
    CountHungDisks,
    /// A cancelled restore goes on to its target instead of going back.
    CancelKeepsRestoring,
    /// A replica that left during a restore serves as it is after an accepted loss.
    ServeHalfRestore,
    /// A restore that fails halfway lets clients in.
    ServeFailedRestore,
    /// A primary takes writes of a job's worker whose fencing number is stale.
    AdmitStaleWorker,
    /// A backup's snapshot becomes the base, but the next backup builds on an older one.
    AdvanceBaseAlone,
    /// A backup's snapshot is deleted though the next backup needs it.
    ReleaseNewestBase,
    /// A base stays after a newer one has replaced it.
    KeepReplacedBase,
    /// A schedule deletes held snapshots.
    PruneHeldSnapshots,
    /// A schedule deletes the last snapshots of a volume that can still be undeleted.
    PruneDeletedVolumes,
    /// A relocation hands over before the peer has the last point.
    HandOverEarly,
    /// A receiver takes the role before the source has given it up.
    TakeRoleEarly,
    /// A source keeps serving after it has heard of the peer's failover.
    IgnoreFarFailover,
    /// Keep rules delete the point that both ends have.
    PruneCommonPoint,
    /// A peer's keep rule overrides the minimum retention.
    IgnoreFarRetention,
    /// A receiver takes a point that is older than its newest.
    ReceiveOlderPoint,
    /// A forced generation serves protected volumes without a confirmation.
    TrustForcedRole,
    /// A transfer ignores the ranges that were zeroed at the source.
    TransferSkipsZeroes,
    /// A transfer does not keep the writes that only the receiver has (I22).
    OverwriteDivergedWrites,
    /// An incremental backup takes every volume for unchanged.
    BackupMissesChanges,
    /// A restore from a backup takes an existing volume for empty.
    RestoreAssumesEmpty,
    /// An import applies changes to a volume that was written since their base.
    ImportOntoChangedBase,
    /// A node starts no worker for a job that has had one before (I15).
    AbandonResumedJobs,
    /// A repository's check does not report the damage that it finds (I20).
    HideDamage,
    /// A copy that was set aside keeps its new name after a failover to one of its points.
    KeepSetAsideNames,
    /// A failover that runs again after a rollback takes the role, although the peer has taken it back since.
    RepeatOvertakenFailover,
    /// No node removes the lock of a cancelled or failed job.
    KeepLeftLocks,
    /// A point goes into the copy that has its volume's name (I21).
    MatchCopiesByName,
    /// A source that is short of space also deletes the points that it has received (I22).
    YieldReceivedPoints,
    /// A point counts as usable whatever its replicas report (I20).
    TrustLostPoints,
    /// A received point is dated by the source's clock (I20).
    TrustSourceClock,
    /// A node that can't reach the peer asks no other node to try.
    AskFromOneNode,
    /// A cluster answers no calls of a peer that can't connect to it.
    NeedOwnRoute,
    /// A relocation begins and goes on although transfers fail (I23).
    RelocateUnchecked,
    /// A copy keeps the policy that it was created with.
    KeepOldPolicy,
    /// A copy that is larger than its original is set aside, and copied again.
    CopyGrownVolumes,
    /// The keep rules delete a point that a client is reading.
    PruneReadPoints,
    /// A snapshot or backup of a far copy is dated by the time at which it was taken (I20).
    DateCopiesAsNew,
    /// A worker goes on after an accepted loss has taken the snapshot from before its job.
    AssumeTransferBase,
    /// A worker records its progress before kvdb has a mark of its writes (I13).
    SkipTransferMark,
    /// A worker relies on unmarked writes that an earlier process of the primary has acknowledged (I13).
    TrustEarlierPrimary,
    /// A worker does not check that kvdb has accepted the mark of its writes (I13).
    AssumeTransferMark,
    /// An import takes any snapshot with its base's number for that base (I21).
    MatchBasesByNumber,
    /// A restore takes the newest backup of any volume with the name (I21).
    RestoreByName,
    /// A prune deletes the data of a backup whose file is missing (I22).
    PruneAbsentBackups,
    /// A pack that no index file names counts as lost.
    TrustIndexAlone,
    /// A check that can't open its repository leaves no warning (I20).
    IgnoreLostKey,
    /// A job fails when its keys expire, although the cluster has new ones.
    KeepOldKeys,
    /// After a rollback, a job takes the backup of an earlier job with its number and date for its own.
    ReuseBackupToken,
    /// A backup waits for a base that an accepted loss has taken.
    WaitForLostBase,
}

impl Mutation {
    /// The mistakes that need the workers, which run only in `simulation regions`.
    pub const REGIONS: [Mutation; 44] = [
        Mutation::HandOverEarly,
        Mutation::TakeRoleEarly,
        Mutation::IgnoreFarFailover,
        Mutation::PruneCommonPoint,
        Mutation::IgnoreFarRetention,
        Mutation::ReceiveOlderPoint,
        Mutation::TrustForcedRole,
        Mutation::AdmitStaleWorker,
        Mutation::AdvanceBaseAlone,
        Mutation::ReleaseNewestBase,
        Mutation::KeepReplacedBase,
        Mutation::TransferSkipsZeroes,
        Mutation::OverwriteDivergedWrites,
        Mutation::BackupMissesChanges,
        Mutation::RestoreAssumesEmpty,
        Mutation::ImportOntoChangedBase,
        Mutation::AbandonResumedJobs,
        Mutation::HideDamage,
        Mutation::KeepSetAsideNames,
        Mutation::RepeatOvertakenFailover,
        Mutation::KeepLeftLocks,
        Mutation::MatchCopiesByName,
        Mutation::YieldReceivedPoints,
        Mutation::TrustLostPoints,
        Mutation::TrustSourceClock,
        Mutation::AskFromOneNode,
        Mutation::NeedOwnRoute,
        Mutation::RelocateUnchecked,
        Mutation::KeepOldPolicy,
        Mutation::CopyGrownVolumes,
        Mutation::PruneReadPoints,
        Mutation::DateCopiesAsNew,
        Mutation::AssumeTransferBase,
        Mutation::SkipTransferMark,
        Mutation::TrustEarlierPrimary,
        Mutation::AssumeTransferMark,
        Mutation::MatchBasesByNumber,
        Mutation::RestoreByName,
        Mutation::PruneAbsentBackups,
        Mutation::TrustIndexAlone,
        Mutation::IgnoreLostKey,
        Mutation::KeepOldKeys,
        Mutation::ReuseBackupToken,
        Mutation::WaitForLostBase,
    ];

    /// All that one cluster shows.
    pub const ALL: [Mutation; 123] = [
        Mutation::AdmitWhileHolderIsAway,
        Mutation::TakeoverKeepsClients,
        Mutation::TakeoverKeepsShared,
        Mutation::ReadmitEvicted,
        Mutation::AdmitEvictedClients,
        Mutation::AdmitUnconfirmed,
        Mutation::OvertakeDeadClient,
        Mutation::AcknowledgeBeforePeers,
        Mutation::IgnoreCredit,
        Mutation::IgnoreLinkWindow,
        Mutation::ShrinkWithoutCommit,
        Mutation::AcknowledgeDuringShrink,
        Mutation::AcknowledgeWithoutSlowMembers,
        Mutation::JoinerDoesNotCount,
        Mutation::GrowBeforeCopied,
        Mutation::GrowBeforeLevel,
        Mutation::OpenWithoutReconciling,
        Mutation::KeepWhatWasRewound,
        Mutation::ForgetDivergence,
        Mutation::ForgetWhatWasCommittedAlone,
        Mutation::DoNotMarkWrites,
        Mutation::ForgetMapsInRecovery,
        Mutation::DoNotMarkReplayed,
        Mutation::AcceptOldEpoch,
        Mutation::SpeakBeforeEpochIsDurable,
        Mutation::ServePastGrants,
        Mutation::ServePastKvdbGrant,
        Mutation::DeliverWithoutRight,
        Mutation::CountGrantFromItsAnswer,
        Mutation::ForgetDrift,
        Mutation::RestartForgetsPromise,
        Mutation::TakeEpochDespitePromise,
        Mutation::PromiseDespiteNewEpoch,
        Mutation::FollowWithoutView,
        Mutation::ReadUncommitted,
        Mutation::CopyOverNewerWrites,
        Mutation::ClearToDoTooEarly,
        Mutation::TrimOutOfOrder,
        Mutation::CommitOutOfOrder,
        Mutation::JournalDoesNotSync,
        Mutation::ReleaseJournalEarly,
        Mutation::CheckpointBeforeCarried,
        Mutation::TakeTornTail,
        Mutation::StopRecoveryEarly,
        Mutation::DropCommittedAtRebase,
        Mutation::ForgetWhatWasNotKept,
        Mutation::TrustOlderCheckpoint,
        Mutation::SettleNewerQuestions,
        Mutation::ReturnBadBlocks,
        Mutation::KeepIncarnation,
        Mutation::FlushWithoutPeers,
        Mutation::SyncOnlyTheLastGroup,
        Mutation::BeginAnewAlone,
        Mutation::ForgetReboot,
        Mutation::TrustBootId,
        Mutation::AnyLogLeads,
        Mutation::ShortestLogLeads,
        Mutation::KeepRoleOnHungDisk,
        Mutation::CaughtUpTooEarly,
        Mutation::ForgetSignsOfLife,
        Mutation::FailOverWithLoss,
        Mutation::BelieveEarlierStarts,
        Mutation::ForgetLongestLease,
        Mutation::IgnoreLives,
        Mutation::IgnoreMarks,
        Mutation::SkipRollCall,
        Mutation::MarkIdleVolumes,
        Mutation::ForgetOriginal,
        Mutation::LeadOnAlone,
        Mutation::FenceWithoutLease,
        Mutation::WriteIntoImage,
        Mutation::ResyncSkipsImages,
        Mutation::GroupHoldsNothing,
        Mutation::ClearLeavesNoWhiteout,
        Mutation::MergeKeepsOlder,
        Mutation::RestoreSkipsZeroes,
        Mutation::FlattenOnlyTheVolume,
        Mutation::TrustEqualLogs,
        Mutation::GiveUpOriginalsGrants,
        Mutation::WaitForDeletedOrigin,
        Mutation::WaitForSavedRun,
        Mutation::WaitForLostBlocks,
        Mutation::DemandFlawlessSuccessor,
        Mutation::PauseAsLongAsTheHang,
        Mutation::ElectAloneAtOnce,
        Mutation::CommitUnseenEntries,
        Mutation::ConfirmUnwrittenSnapshot,
        Mutation::BeginWholeOnlyInSync,
        Mutation::ForceUncommittedEntries,
        Mutation::TrustEmptyLevel,
        Mutation::SpareHalfCopiedSuccessor,
        Mutation::LeakBallast,
        Mutation::CheckpointForgetsPromise,
        Mutation::FinishMoveUnchecked,
        Mutation::AcceptLossOntoNothing,
        Mutation::ForgetRollbackWithMark,
        Mutation::KeepNoUnwrittenCopy,
        Mutation::NameBlocksTooEarly,
        Mutation::ReuseNamedSuccessor,
        Mutation::ReuseReplayedSuccessor,
        Mutation::LoseRecordsToBadBlock,
        Mutation::AcceptLossUnasked,
        Mutation::CountStaleReplicas,
        Mutation::IgnoreOverdueRequests,
        Mutation::PurgeBeforeExpiry,
        Mutation::RemoveDeletedReplicas,
        Mutation::KeepOneTooFew,
        Mutation::RestoreOnlyWhatWasSaved,
        Mutation::NameWithoutComparing,
        Mutation::FinishMoveEarly,
        Mutation::RebuildWithoutSource,
        Mutation::RebuildLostSite,
        Mutation::KeepLostPrimary,
        Mutation::EvictLostSite,
        Mutation::KeepUnusableReplicas,
        Mutation::ServeDuringSuspension,
        Mutation::HoldUnableBack,
        Mutation::CountHungDisks,
        Mutation::CancelKeepsRestoring,
        Mutation::ServeHalfRestore,
        Mutation::ServeFailedRestore,
        Mutation::PruneHeldSnapshots,
        Mutation::PruneDeletedVolumes,
    ];

    /// Its name in commands and files: lower case, with hyphens.
    #[must_use]
    pub fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('-');
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }

    /// Whether this rule is broken now.
    #[cfg(feature = "enabled")]
    #[must_use]
    pub fn is_on(self) -> bool {
        switch::ON.get() == Some(self)
    }

    /// Whether this rule is broken now: never, in this build.
    #[cfg(not(feature = "enabled"))]
    #[must_use]
    #[inline(always)]
    pub const fn is_on(self) -> bool {
        false
    }

    /// Breaks this rule, or none, in this thread from now on.
    #[cfg(feature = "enabled")]
    pub fn turn_on(mutation: Option<Mutation>) {
        switch::ON.set(mutation);
    }
}

#[cfg(feature = "enabled")]
mod switch {
    use super::Mutation;
    use std::cell::Cell;

    std::thread_local! {
        pub static ON: Cell<Option<Mutation>> = const { Cell::new(None) };
    }
}
