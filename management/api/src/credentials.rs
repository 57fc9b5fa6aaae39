//! Tokens and client certificates, as the cluster knows them: by their digests. The secrets stay with their holders.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// What a caller may do. Each role includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum AccessRole {
    /// May read.
    Viewer,
    /// May make changes that lose no data.
    Operator,
    /// May lose data, and manages credentials and keys.
    Admin,
}

/// How a credential is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum CredentialKind {
    /// In the header `authorization: Bearer`.
    Token,
    /// In the TLS handshake.
    Certificate,
}

/// Registers a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateCredential {
    /// The holder's name, as shown in the audit trail.
    pub name: String,
    /// How it is presented.
    pub kind: CredentialKind,
    /// The SHA-256 of the token's text or of the certificate's DER form, in hex. A token must be long and random.
    pub sha256: String,
    /// The holder's role in the admin API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<AccessRole>,
    /// The volumes that a certificate may open over NBD: names, or prefixes followed by `*`.
    #[serde(default)]
    pub volumes: Vec<String>,
    /// The networks or addresses that it may be used from; any if empty.
    #[serde(default)]
    pub networks: Vec<String>,
    /// Makes it a join token, which has no role or volumes. Needs level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join: Option<crate::JoinRights>,
    /// How long it is valid: from 1 second to 3650 days.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = CreateCredential::LIFETIME_SECONDS_MAX)))]
    pub lifetime_seconds: u64,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default)]
    pub reason: String,
}

impl CreateCredential {
    /// 3,650 days.
    pub const LIFETIME_SECONDS_MAX: u64 = 3650 * 86_400;
}

/// Requests a client certificate from the cluster's authority. It allows nothing until it is registered as a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SignCertificate {
    /// The client's public key, as PEM.
    pub public_key: String,
    /// How long the certificate is valid: from 1 second to 3650 days.
    pub lifetime_seconds: u64,
}

/// A signed client certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SignedCertificate {
    /// The certificate and its chain, as PEM.
    pub certificate: String,
    /// The cluster's authority, as PEM.
    pub authority: String,
}

/// Whether a credential is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum CredentialState {
    /// It is accepted.
    Valid,
    /// Its lifetime has ended.
    Expired,
    /// An admin revoked it.
    Revoked,
}

/// A registered token or certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Credential {
    /// Its holder.
    pub name: String,
    /// The first 12 hex digits of its digest.
    pub id: String,
    /// How it is presented.
    pub kind: CredentialKind,
    /// The holder's role in the admin API.
    pub role: Option<AccessRole>,
    /// The volumes that a certificate may open over NBD: names, or prefixes followed by `*`.
    pub volumes: Vec<String>,
    /// The networks that it may be used from; any if empty.
    pub networks: Vec<String>,
    /// The nodes that it may add; listed only for a join token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join: Option<crate::JoinRights>,
    /// Whether it is accepted.
    pub state: CredentialState,
    /// When it was registered, in ms since 1970.
    pub created_ms: u64,
    /// When it expires, in ms since 1970.
    pub expires_ms: u64,
    /// How to renew it. Listed only while the cluster warns of its expiry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<String>,
}

/// Credentials, by holder and age.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CredentialList {
    /// The credentials.
    pub items: Vec<Credential>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// The caller's identity, as the answering node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Identity {
    /// The caller's name, as shown in the audit trail.
    pub who: String,
    /// The caller's role.
    pub role: AccessRole,
    /// When the caller's credential expires, in ms since 1970; null on loopback.
    pub expires_ms: Option<u64>,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's ID: 16 hex digits.
    pub cluster_id: String,
    /// The name of the node that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The SHA-256 of each certificate in `/ca.pem`.
    pub authority_fingerprints: Vec<String>,
}

/// Where a node serves HTTPS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ApiEndpoint {
    /// The node's name.
    pub node: String,
    /// Omitted if the node serves no HTTPS, or has not been heard from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

/// All nodes, in the order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ApiEndpointList {
    /// The nodes.
    pub items: Vec<ApiEndpoint>,
}

/// A token of 256 random bits, with a prefix that secret scanners can look for. None if the system has no randomness.
#[must_use]
pub fn new_token() -> Option<String> {
    let random = ring::rand::generate::<[u8; 32]>(&ring::rand::SystemRandom::new());
    Some(format!("isthmus_{}", hex(&random.ok()?.expose())))
}

/// SHA-256, in lowercase hex.
#[must_use]
pub fn sha256(bytes: &[u8]) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl FromStr for AccessRole {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<AccessRole, &'static str> {
        match text {
            "viewer" => Ok(AccessRole::Viewer),
            "operator" => Ok(AccessRole::Operator),
            "admin" => Ok(AccessRole::Admin),
            _ => Err("use viewer, operator or admin"),
        }
    }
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
