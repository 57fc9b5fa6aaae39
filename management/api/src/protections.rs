//! Protections: groups of volumes that are copied to a peer, again and again.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// A protection, as this cluster knows it. Both ends have it under the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Protection {
    /// Its name.
    pub name: String,
    /// The other end; null if that peer was removed.
    pub peer: Option<String>,
    /// Its settings, which the source chooses.
    pub plan: ProtectionPlan,
    /// This cluster's role.
    pub role: ProtectionRole,
    /// The peer's role when it last answered; null if it does not have the protection.
    pub peer_role: Option<ProtectionRole>,
    /// Whether its volumes take clients here.
    pub serves: bool,
    /// Its volumes here.
    pub volumes: Vec<String>,
    /// Copies of volumes that have left it. They stay, without clients, until they are deleted.
    pub former_volumes: Vec<String>,
    /// The points in this cluster, oldest first.
    pub points: Vec<ProtectionPoint>,
    /// The newest usable point at the receiver; null if there is none, or none is known.
    pub far_point: Option<FarPoint>,
    /// The age of that point since it was cut, in ms. At the source it may be too high while the peer can't be reached.
    pub rpo_ms: Option<u64>,
    /// The transfer under way.
    pub transfer: Option<FarTransfer>,
    /// The last finished transfer.
    pub last_transfer: Option<FinishedTransfer>,
    /// The rate that would keep the pace, if the last transfer was too slow for it.
    pub needed_bytes_per_second: Option<u64>,
    /// The rate limit now; null if there is none.
    pub bytes_per_second_max: Option<u64>,
    /// When the source cuts the next point, in ms since 1970; null at the receiver.
    pub next_ms: Option<u64>,
    /// Whether the source has closed its volumes, and keeps its role until the receiver asks to relocate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub demoted: bool,
    /// At a source that has closed its volumes: whether the receiver has its last point. At a receiver: whether the volumes hold a point
    /// of the source, which must be its last one if it has closed its volumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub caught_up: bool,
    /// Whether this end has asked the source to relocate, and waits for its answer.
    pub relocation_requested: bool,
    /// The snapshot that keeps writes which only this cluster had.
    pub kept_snapshot: Option<String>,
    /// Whether either end has suspended it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,
    /// The safeguards that an end lacks until it is upgraded, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// What is wrong, worst first; empty if nothing is.
    pub problems: Vec<ProtectionProblem>,
}

/// A protection's volumes, pace and keep rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ProtectionPlan {
    /// A point is due at each multiple of this time since 1970. Give either this or `cron`.
    pub every_seconds: Option<u64>,
    /// A point is due when the zone's wall clock matches this minute, hour, day, month and weekday.
    pub cron: Option<String>,
    /// The IANA name of the time zone for `cron` and the keep rules; UTC by default.
    pub time_zone: Option<String>,
    /// The names of its volumes. Give either these or `selector`.
    pub volumes: Vec<String>,
    /// Selects the volumes by label at each point.
    pub selector: Option<String>,
    /// The points that the source keeps, 1 to 256; 2 by default.
    pub keep: Option<u16>,
    /// The points that the receiver keeps, 1 to 256; 24 by default.
    pub keep_remote: Option<u16>,
    /// The receiver also keeps the newest point of each of so many hours; 0 ends this rule. Either end can set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_hourly: Option<u16>,
    /// The receiver also keeps the newest point of each of so many days; 0 ends this rule. Either end can set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<u16>,
    /// The receiver also keeps the newest point of each of so many weeks; 0 ends this rule. Either end can set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<u16>,
    /// The receiver also keeps the newest point of each of so many months; 0 ends this rule. Either end can set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_monthly: Option<u16>,
    /// The highest RPO that draws no warning. By default twice the time between points, and at least a minute.
    pub rpo_target_seconds: Option<u64>,
}

/// One end's role in a protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ProtectionRole {
    /// It serves clients, and cuts points.
    Source,
    /// A relocation has closed its clients, and the last point is on its way.
    Relocating,
    /// It has given up its role, and waits for the peer to take it.
    HandedOver,
    /// It receives points, and takes no clients.
    Receiver,
    /// A failover puts its volumes back to a point.
    FailingOver,
    /// The peer has failed over. This end takes no clients and receives nothing until it is reversed.
    Superseded,
}

/// A point in this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProtectionPoint {
    /// Its number, which is the same at both ends.
    pub number: u64,
    /// When it was cut, in ms since 1970 by the source's clock.
    pub at_ms: u64,
    /// The group snapshot that holds it here.
    pub snapshot: String,
    /// Its volumes.
    pub volumes: u32,
    /// When it arrived, in ms since 1970; null if it was cut here.
    pub received_ms: Option<u64>,
    /// Why it is not usable; absent if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<String>,
}

/// Names a point at either end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FarPoint {
    /// Its number.
    pub number: u64,
    /// When it was cut, in ms since 1970 by the source's clock.
    pub at_ms: u64,
}

/// A transfer under way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FarTransfer {
    /// The point that it brings.
    pub point: FarPoint,
    /// Its job's ID; null at the source, because the receiver does the work.
    pub job: Option<String>,
    /// The data that has yet to arrive, as far as it is counted.
    pub behind_bytes: Option<u64>,
    /// Its rate so far.
    pub bytes_per_second: Option<u64>,
}

/// A finished transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FinishedTransfer {
    /// The bytes of its streams, as they crossed the link.
    pub bytes: u64,
    /// How long it took.
    pub took_ms: u64,
    /// The bytes of all finished transfers to that receiver.
    pub total_bytes: u64,
}

/// Something that is wrong with a protection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProtectionProblem {
    /// Whether volumes are out of service, or both ends serve them.
    pub critical: bool,
    /// What is wrong.
    pub reason: String,
    /// What to do.
    pub next: String,
}

/// All protections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProtectionList {
    /// In the order of their names.
    pub items: Vec<Protection>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Begins to copy volumes to a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CreateProtection {
    /// 1 to 46 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    pub name: String,
    /// The peer's name.
    pub peer: String,
    /// Its settings.
    pub plan: ProtectionPlan,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Changes the given settings of a protection, at its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ChangeProtection {
    /// The settings to change.
    pub plan: ProtectionPlan,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// The query for deleting a protection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DeleteProtectionQuery {
    /// Delete it even though its volumes then take clients at both ends.
    pub force: bool,
    /// At the source: have the receiver delete the protection and its copies, which can be undeleted there for a day. Needs level 4.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub delete_copies: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// A protection was deleted at this end. Its volumes are ordinary ones now, and received points are ordinary snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProtectionDeleted {
    /// Its name.
    pub name: String,
}

/// A request about a protection that has only a reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ProtectionRequest {
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// A point was asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SyncBegun {
    /// All writes before the request are at the peer once the protection's `far_point` has this number, or a higher one.
    pub number: u64,
}

/// Makes this cluster the source, without the peer's help.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FailOverProtection {
    /// The number of the point to go back to. By default the newest usable one. With 0, and by default at a superseded source, the
    /// volumes keep their present content.
    pub point: Option<u64>,
    /// Write zeroes where a block has to be restored from the point, and is bad there. Otherwise that fails the failover. Needs level 4.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accept_damage: bool,
    /// Only say what would happen.
    pub dry_run: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Swaps the roles without loss. Either end may ask.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RelocateProtection {
    /// Also end attachments and publications at the source. Otherwise they cause a refusal.
    pub force: bool,
    /// Call off a relocation whose source still has its role.
    pub cancel: bool,
    /// The end that is to serve: the peer's name, or this cluster's name or `here`. If it serves already, nothing changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Closes the source's volumes, without handing its role over yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DemoteProtection {
    /// Also end attachments and publications. Otherwise they cause a refusal.
    pub force: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Makes this cluster follow a peer that has failed over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ReverseProtection {
    /// Only say what would happen.
    pub dry_run: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// What a failover or a reverse does. The protection's `role` shows when it is over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RoleChange {
    /// Whether nothing was changed.
    pub dry_run: bool,
    /// The point that the volumes go back to; null if they keep their content for now.
    pub point: Option<ProtectionPoint>,
    /// That point's age in ms.
    pub age_ms: Option<u64>,
    /// The volumes.
    pub volumes: Vec<String>,
    /// For a reverse: the data written here since that point, if it could be counted.
    pub diverged_bytes: Option<u64>,
    /// The snapshot that keeps the volumes' present content, once it is known.
    pub kept_snapshot: Option<String>,
    /// What the operator should know first, in sentences.
    pub warnings: Vec<String>,
}

/// Compares a part of a point at both ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct VerifyProtection {
    /// The `next` of the answer before; null to begin, with the newest point that both ends have.
    pub cursor: Option<VerifyCursor>,
}

/// Where a comparison goes on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VerifyCursor {
    /// The point's number.
    pub point: u64,
    /// The volume's place in the point.
    pub volume: u32,
    /// The offset in that volume.
    pub offset: u64,
}

/// The result for one part of one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VerifiedPart {
    /// The point.
    pub point: ProtectionPoint,
    /// The volume.
    pub volume: String,
    /// The ranges whose content differs, as offset and length.
    pub differing: Vec<[u64; 2]>,
    /// The compared part of the sizes of all the point's volumes.
    pub done_bytes: u64,
    /// The sum of those sizes.
    pub total_bytes: u64,
    /// Where to go on; null at the end.
    pub next: Option<VerifyCursor>,
}

impl Protection {
    /// Whether the receiver has this cluster's point with that number, or a later one. The number alone does not show it, because a source
    /// that was rolled back uses its numbers again.
    #[must_use]
    pub fn has_delivered(&self, number: u64) -> bool {
        self.far_point.is_some_and(|far| {
            far.number >= number
                && self
                    .points
                    .iter()
                    .any(|it| (it.number, it.at_ms) == (far.number, far.at_ms))
        })
    }
}
