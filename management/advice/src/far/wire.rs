//! The JSON bodies of the routes under `/v1/peering`. This is a released format: fields are only added, with defaults.

use isthmus_api::Secret;
use isthmus_catalog::{
    Announcement, Contact, Fingerprint, IoLimits, PeerDetails, PointId, VolumeIdentity,
};
use isthmus_transfer::stream::Header;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Begins the reason of a stream's abort, or the error of a request for hashes, if the point can't be read now, but may be later.
pub const UNAVAILABLE_PREFIX: &str = "the source must wait: ";

/// Pairs the sender with the cluster whose peer token it presents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PairRequest {
    /// The sender's cluster id.
    pub cluster_id: u64,
    /// Its name.
    pub cluster_name: String,
    /// How it is reached.
    pub contact: Contact,
    /// The token that it admits.
    pub token: Secret,
    /// The fingerprint of the token that it will present.
    pub presents: Fingerprint,
}

/// Asks for the peer's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StateRequest {
    /// How the sender is reached now.
    pub contact: Contact,
    /// The tag of the last answer. If nothing has changed since, the peer waits a few seconds for a change.
    pub known: Option<u32>,
    /// Whether the sender answers the [`Call`]s in the reply.
    #[serde(default)]
    pub takes_calls: bool,
}

/// The answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StateReply {
    /// The state.
    pub announcement: Announcement,
    /// The rest of it; none below level 4.
    #[serde(default)]
    pub details: Option<PeerDetails>,
    /// Changes when it does.
    pub tag: u32,
    /// The sender's own requests, if it can't connect to the asker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<Call>,
}

/// A request that travels in a reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    /// A random number, which its answer repeats.
    pub id: u64,
    /// Its route.
    pub path: String,
    /// Its body, which is JSON.
    pub message: String,
}

/// The next part of the answer to a [`Call`], for the node that made it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AnswerPart {
    /// The call's id.
    pub id: u64,
    /// The answer's HTTP status.
    pub status: u16,
    /// A part of its body, in Base64. An empty one ends the answer.
    pub data: String,
}

impl AnswerPart {
    /// The longest part, before it is encoded.
    pub const BYTES_MAX: usize = 1 << 20;
}

/// Asks for a point's [`Manifest`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PointRequest {
    /// The protection's name.
    pub protection: String,
    /// The point.
    pub point: PointId,
    /// The sender's newest point.
    pub base: Option<PointId>,
}

/// A point's volumes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Manifest {
    /// For each, the header that its full stream would have.
    pub volumes: Vec<Header>,
    /// The point's age by the sender's clock. Version 0.3 sends neither this nor the details.
    #[serde(default)]
    pub age_ms: Option<u64>,
    /// By the volumes' ids in the headers.
    #[serde(default)]
    pub details: BTreeMap<u64, VolumeDetails>,
}

/// The facts about a volume that its stream's header lacks.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct VolumeDetails {
    /// Its identity.
    pub identity: VolumeIdentity,
    /// False if it may be a copy from below level 4, which does not know its original's identity.
    pub is_identity_known: bool,
    /// Its limits.
    pub io_limits: IoLimits,
}

/// Names one volume's part of a point at both ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ImageName {
    /// The point.
    pub point: PointId,
    /// The volume's id in the cluster that has cut it.
    pub volume: u64,
}

/// Asks for a difference stream, or for a page of hashes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImageRequest {
    /// The protection's name.
    pub protection: String,
    /// What is read.
    pub image: ImageName,
    /// Where the answer begins in the volume.
    pub offset: u64,
    /// For a stream: only the changes since this one.
    #[serde(default)]
    pub base: Option<ImageName>,
    /// For a stream: only these offsets and lengths.
    #[serde(default)]
    pub ranges: Option<Vec<[u64; 2]>>,
}
