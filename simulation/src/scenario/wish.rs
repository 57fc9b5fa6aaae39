//! The operator's commands that a scenario can plan.

use super::{Age, Claim, Micros, SchedulePlan, VolumeSet};
use serde::{Deserialize, Serialize};

/// What the operator asks for, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedWish {
    /// When.
    pub at_us: Micros,
    /// What.
    #[serde(flatten)]
    pub wish: Wish,
}

/// What an operator asks for: domains by number, 1 is site-a, 2 is site-b, 3 is the witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "wish")]
#[allow(missing_docs, reason = "most have one field, the domain's number")]
pub enum Wish {
    /// `domain-ctl deactivate clusterdomain`.
    Deactivate { domain: u32 },
    /// `domain-ctl deactivate clusterdomain --accept-data-loss`.
    DeactivateAcceptingLoss { domain: u32 },
    /// `domain-ctl activate clusterdomain`.
    Activate { domain: u32 },
    /// `domain-ctl delete volume`, of the volume with this index; refused while it is served.
    DeleteVolume { volume: usize },
    /// `domain-ctl create volume`: one that no client comes to. It is empty, whatever was in its place before.
    CreateVolume { blocks: u64 },
    /// `domain-ctl expand volume`, of the volume with this index, to so many blocks.
    ExpandVolume { volume: usize, blocks: u64 },
    /// `domain-ctl relocate volume`, of the volume with this index, to the node with this one.
    RelocateVolume { volume: usize, node: usize },
    /// `isthmusd attach --force` of version 0.3, of the volume with this index, on the machine of the node with this one.
    AttachVolume {
        volume: usize,
        node: usize,
        shared: bool,
    },
    /// `isthmusd attach`, in one of its ways.
    ClaimVolume {
        volume: usize,
        node: usize,
        shared: bool,
        claim: Claim,
    },
    /// The first holder's device confirms the volume's hand-over, if one waits for that.
    ConfirmHandOver { volume: usize },
    /// `domain-ctl publish volume`. The volume's clients then are that publication's device.
    PublishVolume { volume: usize, node: usize },
    /// `domain-ctl detach volume --force`, wherever it is attached.
    DetachVolume { volume: usize },
    /// `domain-ctl add replica`, of the volume with this index, on the node with this one.
    AddReplica { volume: usize, node: usize },
    /// `domain-ctl remove replica`.
    RemoveReplica { volume: usize, node: usize },
    /// `domain-ctl create snapshot`, of those of these volumes that exist.
    TakeSnapshot { volumes: VolumeSet },
    /// `domain-ctl delete snapshot`, of one that the volume with this index is in.
    DeleteSnapshot { volume: usize, age: Age },
    /// `domain-ctl create volume --from-snapshot`: makes the volume with the index `to`, unless it has been made.
    CloneVolume { volume: usize, age: Age, to: usize },
    /// `domain-ctl flatten volume`.
    FlattenVolume { volume: usize },
    /// `domain-ctl cancel job`, of the volume's running flatten job.
    CancelFlatten { volume: usize },
    /// `domain-ctl restore volume --force`.
    RestoreVolume { volume: usize, age: Age },
    /// `domain-ctl restore volume`, which is refused while the volume has clients.
    RestoreUnusedVolume { volume: usize, age: Age },
    /// `domain-ctl restore snapshot --force`, of a snapshot of this volume.
    RestoreGroup { volume: usize, age: Age },
    /// `domain-ctl hold snapshot`.
    HoldSnapshot { volume: usize, age: Age },
    /// `domain-ctl cancel job`, of the volume's running restore.
    CancelRestore { volume: usize },
    /// The same, as soon as a restore of the volume begins to write.
    CancelRestoreHalfway { volume: usize },
    /// `domain-ctl evacuate node`.
    EvacuateNode { node: usize },
    /// `domain-ctl cancel job`, of the node's running evacuation.
    CancelEvacuation { node: usize },
    /// `domain-ctl set cluster --rebuild-after`.
    RebuildAfter { seconds: u32 },
    /// `domain-ctl maintenance node`.
    Maintain { node: usize, seconds: u32 },
    /// `domain-ctl rebalance`.
    Rebalance,
    /// The volume's clients are stopped, and `domain-ctl delete volume` keeps it for so long.
    DiscardVolume { volume: usize, keep_ms: u64 },
    /// `domain-ctl undelete volume`; its clients are started again.
    UndeleteVolume { volume: usize },
    /// `domain-ctl create schedule`. A run has one.
    SetSchedule { plan: SchedulePlan },
    /// Suspends or resumes that schedule.
    SuspendSchedule { suspended: bool },
    /// Saves the catalog to a file.
    SaveKvdb,
    /// As [`Wish::ForceGeneration`], from the catalog that was saved last.
    RestoreKvdb { node: usize, off_for_us: Micros },
    /// `domain-ctl upgrade finish`; so long passes between what the nodes say and the change.
    FinishUpgrade { late_us: Micros },
    /// All nodes but this one are switched off, and it is made to go on alone (`domain-ctl kvdb recover --force-new-cluster`); the others
    /// are put on again after this time, or up to twice as long.
    ForceGeneration { node: usize, off_for_us: Micros },
}
