//! The JSON bodies of the routes under `/v1/peering`. This is a released format: fields are only added, with defaults.

use isthmus_api::Secret;
use isthmus_catalog::{Announcement, Contact, Fingerprint, PointId};
use isthmus_transfer::stream::Header;
use serde::{Deserialize, Serialize};

/// Begins the reason of a stream's abort if the point can't be read now, but may be later.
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
}

/// The answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StateReply {
    /// The state.
    pub announcement: Announcement,
    /// Changes when it does.
    pub tag: u32,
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
