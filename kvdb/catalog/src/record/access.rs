//! Who may reach the cluster: the credentials of people and clients, and what the nodes trust. None of it is secret.

use imbl::{OrdMap, Vector};
use isthmus_engine::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Empty at the first level. Stored as it is, with all that it holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// By fingerprint; at most [`Access::CREDENTIALS_MAX`]. Expired and revoked ones stay while there is room, so that a refusal can name
    /// them.
    #[serde(
        deserialize_with = "crate::persistent::collect::<BTreeMap<Fingerprint, Credential>, _, _>"
    )]
    pub credentials: OrdMap<Fingerprint, Credential>,
    /// Newest last; at most [`Access::DENIALS_MAX`]. Kept apart from the audit trail, which strangers could otherwise flush.
    #[serde(deserialize_with = "crate::persistent::collect::<Vec<Denial>, _, _>")]
    pub denials: Vector<Denial>,
    /// Nodes whose certificates no longer count.
    pub removed: BTreeSet<NodeId>,
    /// The latest change of the certificate authority.
    pub rotation: Option<Rotation>,
    /// A time that the cluster agreed has passed, in ms since 1970; 0 if none. A clock that says less does not revive what has expired.
    pub agreed_ms: u64,
}

impl Access {
    /// Credentials kept.
    pub const CREDENTIALS_MAX: usize = 4096;
    /// Denials kept.
    pub const DENIALS_MAX: usize = 512;
    /// Volumes, and networks, that one credential names at most.
    pub const SCOPES_MAX: usize = 64;
    /// Bytes of an authority's certificates at most.
    pub const AUTHORITY_BYTES_MAX: usize = 32 << 10;
}

/// SHA-256 of a token's text, or of a certificate's DER form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Fingerprint(pub [u8; 32]);

/// What a token or client certificate allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// Whose it is. A holder may have several, so that one can be replaced without a gap.
    pub holder: String,
    /// How it must be presented. A certificate is public, so it must never be accepted as a token.
    pub kind: CredentialKind,
    /// What it may do at the admin API, if anything.
    pub role: Option<AccessRole>,
    /// The volumes that it may open over NBD: names, or prefixes followed by `*`.
    pub volumes: Vec<String>,
    /// The networks that it may be used from, as `ADDRESS/BITS`; any if there are none.
    pub networks: Vec<String>,
    /// In ms since 1970.
    pub created_ms: u64,
    /// In ms since 1970.
    pub expires_ms: u64,
    /// In ms since 1970.
    pub revoked_ms: Option<u64>,
}

/// How a credential is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CredentialKind {
    /// In an HTTP header.
    Token,
    /// In the TLS handshake, with proof of its key.
    Certificate,
}

/// Each role may do all that the one before it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AccessRole {
    /// Reads.
    Viewer,
    /// Makes changes that lose no data.
    Operator,
    /// May lose data, and manages credentials and keys.
    Admin,
}

/// A request or connection that was refused for who made it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Denial {
    /// The catalog's revision after it.
    pub revision: u64,
    /// In ms since 1970.
    pub at_ms: u64,
    /// Who tried, as far as it is known.
    pub who: String,
    /// Why it was refused.
    pub why: String,
    /// What was refused.
    pub what: String,
}

/// A change of the certificate authority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// Counts from 1.
    pub number: u32,
    /// The new authority's certificates, as PEM.
    pub authority: String,
    /// How far it has come.
    pub step: RotationStep,
    /// When that step began, in ms since 1970.
    pub since_ms: u64,
}

/// A step begins only when the nodes have finished the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RotationStep {
    /// Nodes trust the new authority beside the old one.
    Trusting,
    /// Nodes get their certificates from the new authority.
    Reissuing,
    /// Nodes stop trusting the old authority.
    Retiring,
    /// Finished.
    Done,
    /// Given up before any node depended on the new authority.
    Cancelled,
}

impl fmt::Display for AccessRole {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            AccessRole::Viewer => "viewer",
            AccessRole::Operator => "operator",
            AccessRole::Admin => "admin",
        })
    }
}

impl fmt::Display for CredentialKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            CredentialKind::Token => "token",
            CredentialKind::Certificate => "certificate",
        })
    }
}

/// The first 12 hex digits, by which people tell a holder's credentials apart.
impl fmt::Display for Fingerprint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.0[..6].iter()).try_for_each(|byte| write!(out, "{byte:02x}"))
    }
}
