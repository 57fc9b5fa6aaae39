//! Another cluster that this one is paired with (decision 74).

use super::access::Fingerprint;
use super::cluster::Lineage;
use super::protection::ProtectionRecord;
use super::repository::SealedSecret;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// All that concerns far copies. Empty below level 3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Far {
    /// The unused peer tokens.
    pub invitations: OrdMap<Fingerprint, Invitation>,
    /// The peers by name.
    pub peers: OrdMap<String, PeerRecord>,
    /// The protections by name.
    pub protections: OrdMap<String, ProtectionRecord>,
}

/// What the holder of a peer token may become.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// In ms since 1970.
    pub expires_ms: u64,
    /// Its name here, if not its own.
    pub name: Option<String>,
    /// Its rights.
    pub change: PeerChange,
}

/// A peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerRecord {
    /// What pairing has exchanged.
    pub pairing: Pairing,
    /// When, in ms since 1970.
    pub created_ms: u64,
    /// The volumes that it may create here: names, or prefixes followed by `*`.
    pub volumes: Vec<String>,
    /// Points received from it stay for this long.
    pub retention_ms_min: u64,
    /// Limits for all transfers with it together.
    pub limits: Vec<PeerLimit>,
    /// The time zone of the limits.
    pub time_zone: String,
    /// The limit that it has announced.
    pub announced_limit: Option<u64>,
    /// Its generation; none until it has answered.
    pub generation: Option<Lineage>,
    /// Since when it can't be reached, in ms since 1970, and why.
    pub unreachable: Option<(u64, String)>,
    /// Why the protections with these ids, which it offers, are not accepted here.
    pub refused: BTreeMap<u64, String>,
    /// The ids of protections that were deleted here, for as long as it offers them.
    pub ended: BTreeSet<u64>,
    /// The ended protections whose copies it is asked to delete. Empty below level 4, and stored apart from this released form.
    #[serde(skip)]
    pub discarded: BTreeSet<u64>,
    /// The ended protections that this cluster had failed over, and that the peer may still serve. Stored in the same way.
    #[serde(skip)]
    pub taken_over: BTreeSet<u64>,
}

/// How two clusters reach and recognize each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pairing {
    /// The peer's cluster id.
    pub cluster_id: u64,
    /// How it is reached.
    pub contact: Contact,
    /// The token that this cluster presents there.
    pub token: SealedSecret,
    /// The token that it presents here.
    pub admits: Fingerprint,
}

/// Where a cluster serves HTTPS, and who signs its certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// `https://HOST:PORT`.
    pub addresses: Vec<String>,
    /// Whether an administrator chose them. If not, those that the peer announces are added.
    pub is_chosen: bool,
    /// Certificates, as PEM.
    pub authority: String,
}

/// A rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerLimit {
    /// From the first minute of the day to before the second; none for all other times.
    pub minutes: Option<[u16; 2]>,
    /// 0 for no limit.
    pub bytes_per_second_max: u64,
}

/// The settings of a peer that are to change. See [`PeerRecord`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "they are the record's fields")]
pub struct PeerChange {
    pub volumes: Option<Vec<String>>,
    pub retention_ms_min: Option<u64>,
    pub limits: Option<Vec<PeerLimit>>,
    pub time_zone: Option<String>,
    /// Empty to follow those that the peer announces.
    pub addresses: Option<Vec<String>>,
}

impl Far {
    /// Peers, and unused tokens, that a cluster may have.
    pub const PEERS_MAX: usize = 32;
    /// Protections that a cluster may have.
    pub const PROTECTIONS_MAX: usize = 128;
    /// Addresses, limits and volume patterns of one peer at most.
    pub const LIST_MAX: usize = 32;

    /// The peer with this cluster id, and its name.
    #[must_use]
    pub fn peer_with_id(&self, cluster_id: u64) -> Option<(&str, &PeerRecord)> {
        let found = (self.peers.iter()).find(|(_, it)| it.pairing.cluster_id == cluster_id);
        found.map(|(name, it)| (name.as_str(), it))
    }

    /// The protections that are shared with the cluster of this id.
    pub fn shared_with(
        &self,
        cluster_id: u64,
    ) -> impl Iterator<Item = (&String, &ProtectionRecord)> {
        (self.protections.iter()).filter(move |(_, it)| it.peer == cluster_id)
    }
}

impl PeerRecord {
    /// Whether it may create a volume of this name here.
    #[must_use]
    pub fn may_create(&self, volume: &str) -> bool {
        self.volumes
            .iter()
            .any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => volume.starts_with(prefix),
                None => pattern == volume,
            })
    }
}
