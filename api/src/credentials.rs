//! Tokens and client certificates, as the cluster knows them: by their digests. The secrets stay with their holders.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// What a caller may do. Each role includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AccessRole {
    /// Reads.
    Viewer,
    /// Makes changes that lose no data.
    Operator,
    /// May lose data, and manages credentials and keys.
    Admin,
}

/// How a credential is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CredentialKind {
    /// In the header `authorization: Bearer`.
    Token,
    /// In the TLS handshake.
    Certificate,
}

/// Registers a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateCredential {
    /// Its holder, as the audit trail will name them.
    pub name: String,
    /// How it is presented.
    pub kind: CredentialKind,
    /// The [`sha256`] of the token's text, or of the certificate's DER form.
    pub sha256: String,
    /// What it may do at the admin API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<AccessRole>,
    /// The volumes that a certificate may open over NBD: names, or prefixes followed by `*`.
    #[serde(default)]
    pub volumes: Vec<String>,
    /// The networks or addresses that it may be used from; any if there are none.
    #[serde(default)]
    pub networks: Vec<String>,
    /// From 1 to [`CreateCredential::LIFETIME_SECONDS_MAX`].
    pub lifetime_seconds: u64,
    /// For the audit trail.
    #[serde(default)]
    pub reason: String,
}

impl CreateCredential {
    /// 3,650 days.
    pub const LIFETIME_SECONDS_MAX: u64 = 3650 * 86_400;
}

/// Asks for a client certificate from the cluster's authority. It allows nothing until it is registered with [`CreateCredential`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignCertificate {
    /// The client's public key, as PEM.
    pub public_key: String,
    /// From 1 to [`CreateCredential::LIFETIME_SECONDS_MAX`].
    pub lifetime_seconds: u64,
}

/// What a client needs beside its key, as PEM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedCertificate {
    /// Its certificate, then any between that and the authority.
    pub certificate: String,
    /// The cluster's authority.
    pub authority: String,
}

/// Whether a credential is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CredentialState {
    /// It is.
    Valid,
    /// Its time is over.
    Expired,
    /// An admin ended it.
    Revoked,
}

/// A registered token or certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// Its holder.
    pub name: String,
    /// The first 12 hex digits of its digest.
    pub id: String,
    /// How it is presented.
    pub kind: CredentialKind,
    /// What it may do at the admin API.
    pub role: Option<AccessRole>,
    /// The volumes that it may open over NBD.
    pub volumes: Vec<String>,
    /// The networks that it may be used from; any if there are none.
    pub networks: Vec<String>,
    /// Whether it is accepted.
    pub state: CredentialState,
    /// In ms since 1970.
    pub created_ms: u64,
    /// In ms since 1970.
    pub expires_ms: u64,
}

/// Credentials, by holder and age.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialList {
    /// The credentials.
    pub items: Vec<Credential>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// Who a node takes the caller for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// As the audit trail would say it.
    pub who: String,
    /// What the caller may do.
    pub role: AccessRole,
    /// When the caller's credential expires, in ms since 1970; none on loopback.
    pub expires_ms: Option<u64>,
    /// The cluster's name.
    pub cluster: String,
    /// Its id, in hex.
    pub cluster_id: String,
    /// The name of the node that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The [`sha256`] of each certificate of its authority.
    pub authority_fingerprints: Vec<String>,
}

/// Where a node serves HTTPS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiEndpoint {
    /// Its name.
    pub node: String,
    /// None if it serves no HTTPS, or has not been heard from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

/// All nodes, in the order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
