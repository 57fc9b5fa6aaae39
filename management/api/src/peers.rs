//! Peers: other clusters that this one exchanges far copies with.

use crate::observed::Observed;
use crate::repositories::Secret;
use crate::token_text;
use serde::{Deserialize, Serialize};

/// A peer. Its credentials are never shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Peer {
    /// Its name in this cluster.
    pub name: String,
    /// Its cluster's ID, as 16 hex digits.
    pub cluster_id: String,
    /// The HTTPS addresses at which this cluster reaches it.
    pub addresses: Vec<String>,
    /// The volumes that it may create here: names, or prefixes followed by `*`.
    pub volumes: Vec<String>,
    /// Points received from it stay for at least this long, whatever it asks for.
    pub min_retention_seconds: u64,
    /// The rate limits for all transfers with it together.
    pub limits: Vec<PeerLimit>,
    /// The IANA name of the time zone of `limits`.
    pub time_zone: String,
    /// The rate limit now, the lower of both ends' limits; null if there is none.
    pub bytes_per_second_max: Option<u64>,
    /// When it was paired, in ms since 1970.
    pub created_ms: u64,
    /// Whether it has answered since then.
    pub has_answered: bool,
    /// Since when this cluster can't reach it, in ms since 1970; null while it can.
    pub unreachable_since_ms: Option<u64>,
    /// Why it can't be reached, or why its protections are refused here.
    pub problems: Vec<String>,
    /// The names of the protections shared with it.
    pub protections: Vec<String>,
}

/// A rate limit, always or at certain hours.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct PeerLimit {
    /// The first minute of the day at which it applies, and the first at which it no longer does. They may span midnight. Null: whenever
    /// no other limit applies.
    pub minutes: Option<[u16; 2]>,
    /// The limit; 0 for none.
    pub bytes_per_second_max: u64,
}

/// All peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerList {
    /// In the order of their names.
    pub items: Vec<Peer>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Lets one other cluster pair with this one, within an hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CreatePeerToken {
    /// The name that the other cluster gets here; by default its own. To pair again with an existing peer, give its name.
    pub name: Option<String>,
    /// The volumes that it may create here: names, or prefixes followed by `*`. By default any, or those that it had before.
    pub volumes: Option<Vec<String>>,
    /// Points received from it stay for at least this long. By default 0, or what it had before.
    pub min_retention_seconds: Option<u64>,
    /// The HTTPS addresses at which it reaches this cluster, if they are not the nodes' own.
    pub addresses: Vec<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// A token for pairing. It is shown only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerTokenCreated {
    /// One line, for `create_peer` at the other cluster.
    pub token: Secret,
    /// When it expires, in ms since 1970.
    pub expires_ms: u64,
}

/// Pairs with the cluster that has issued a token. Afterwards both know each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CreatePeer {
    /// Its name here: 1 to 63 of `a-z 0-9 . _ -`. The name of an existing peer pairs with that cluster again.
    pub name: String,
    /// The token. White space in it does not count.
    pub token: Secret,
    /// The volumes that it may create here. By default any, or those that it had before.
    pub volumes: Option<Vec<String>>,
    /// Points received from it stay for at least this long. By default 0, or what it had before.
    pub min_retention_seconds: Option<u64>,
    /// The HTTPS addresses at which it reaches this cluster, if they are not the nodes' own.
    pub own_addresses: Vec<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Changes the given settings of a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ChangePeer {
    /// The volumes that it may create here; empty for none.
    pub volumes: Option<Vec<String>>,
    /// Points received from it stay for at least this long.
    pub min_retention_seconds: Option<u64>,
    /// Replaces all its rate limits. The first one whose hours match applies.
    pub limits: Option<Vec<PeerLimit>>,
    /// The IANA name of the time zone of the limits.
    pub time_zone: Option<String>,
    /// The HTTPS addresses at which this cluster reaches it; empty for those that it announces.
    pub addresses: Option<Vec<String>>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// A peer was removed, and its credentials no longer count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerDeleted {
    /// Its name.
    pub name: String,
    /// The protections that were shared with it. They keep their volumes and points, and go on if it is paired again.
    pub protections: Vec<String>,
}

/// The content of a token for pairing. This is a released format: fields are only added, with defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerToken {
    /// The ID of the cluster that has issued it.
    pub cluster_id: u64,
    /// That cluster's HTTPS addresses.
    pub addresses: Vec<String>,
    /// Whether an administrator has chosen them, so that those which it announces later do not count.
    pub addresses_are_chosen: bool,
    /// Its certificate authority, as PEM.
    pub authority: String,
    /// Admits one request to pair.
    pub secret: Secret,
}

impl PeerToken {
    const PREFIX: &str = "isthmus-peer-1.";

    /// Its text.
    #[must_use]
    pub fn encode(&self) -> String {
        token_text::encode(PeerToken::PREFIX, self)
    }

    /// Reads a token that may have been wrapped, quoted or saved with a byte order mark.
    ///
    /// # Errors
    /// What is wrong with it, for the user.
    pub fn decode(text: &str) -> Result<PeerToken, &'static str> {
        token_text::decode(PeerToken::PREFIX, text)
            .ok_or("this is no peer token: use the line that domain-ctl create peer-token printed at the other cluster")?
            .ok_or("the peer token is incomplete or changed: copy the whole line")
    }
}
