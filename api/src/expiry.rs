//! When certificates expire, who renews them, and the rotation of their authority.

use crate::events::SeenEvent;
use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// Whose a certificate is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CertificateKind {
    /// A node's.
    #[default]
    Node,
    /// An authority's.
    Authority,
    /// A client's.
    Client,
}

impl CertificateKind {
    /// The word that people and tools see.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            CertificateKind::Node => "node",
            CertificateKind::Authority => "authority",
            CertificateKind::Client => "client",
        }
    }
}

/// A certificate that the cluster depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateStatus {
    /// Whose it is.
    pub kind: CertificateKind,
    /// The node's or holder's name, or the authority's subject.
    pub name: String,
    /// The first 12 hex digits of its SHA-256 fingerprint; empty if it is not known.
    pub id: String,
    /// The host names and addresses in a node's certificate.
    pub hosts: Vec<String>,
    /// In ms since 1970; none if its node does not say.
    pub expires_ms: Option<u64>,
    /// Whether it expires so soon that the cluster warns.
    pub expiring: bool,
    /// When it is renewed automatically, in ms since 1970; none if it is not.
    pub renews_ms: Option<u64>,
    /// The nodes that have the authority's key: for a node's certificate, those that can renew it.
    pub signers: Vec<String>,
    /// What is wrong; empty when nothing is.
    pub reason: String,
    /// What to do about it; empty when there is nothing.
    pub next: String,
}

/// All certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateList {
    /// Those of nodes, then of authorities, then of clients.
    pub items: Vec<CertificateStatus>,
    /// The latest rotation of the authority, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// How far a rotation has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RotationStep {
    /// A dry run: nothing has begun.
    Planned,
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

/// A change of the certificate authority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// Counts from 1.
    pub number: u32,
    /// How far it has come.
    pub step: RotationStep,
    /// When that step began, in ms since 1970.
    pub since_ms: u64,
    /// The new authority's subject.
    pub authority: String,
    /// The nodes that have its key; in a dry run, those that would get it.
    pub signers: Vec<String>,
    /// How much of the pause before the second step is left.
    pub pause_seconds_left: u64,
    /// How many nodes the cluster has.
    pub nodes: u32,
    /// The nodes that have not finished this step.
    pub waits_for: Vec<RotationWait>,
    /// The holders of certificates for NBD over TLS: each must trust the new authority before the pause ends.
    pub clients: Vec<String>,
}

/// A node that a rotation waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationWait {
    /// Its name.
    pub node: String,
    /// Why.
    pub reason: String,
    /// What to do about it; empty if it goes on by itself.
    pub next: String,
}

/// Begins a rotation. Not `Debug`: it may hold a private key.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RotateAuthority {
    /// The new authority's certificates, as PEM; without them, the cluster creates an authority.
    pub authority: Option<String>,
    /// Its key, as PEM; without it, the operator replaces the nodes' certificates.
    pub authority_key: Option<String>,
    /// How long clients get to learn the new authority. Required if any use NBD over TLS.
    pub pause_seconds: Option<u64>,
    /// Only checks, and says what would happen.
    pub dry_run: bool,
    /// Why, for the audit trail.
    pub reason: String,
}

/// Ends a rotation's pause, or cancels the rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SteerRotation {
    /// Why, for the audit trail.
    pub reason: String,
}

/// What a node says about its certificates. Keys are named by 32 hex digits of the SHA-256 of their public halves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateRuntime {
    /// The one that it shows.
    pub own: CertificateStatus,
    /// The authorities above that one, and the last few others that it trusts, each with its key.
    pub authorities: Vec<(String, CertificateStatus)>,
    /// The keys above its certificate, its issuer's first.
    pub issuer_keys: Vec<String>,
    /// The keys of the authorities that it trusts.
    pub trusted_keys: Vec<String>,
    /// The authorities' keys that it can sign with.
    pub held_keys: Vec<String>,
    /// Whether its `ca-key.pem` belongs to an authority that it trusts.
    pub has_present_key: bool,
    /// Its part in the rotation that is under way.
    pub rotation: Option<RotationRuntime>,
    /// Its last renewals and warnings, oldest first.
    pub events: Vec<SeenEvent>,
}

/// What a node has done of a rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationRuntime {
    /// Which rotation.
    pub number: u32,
    /// Whether it trusts the new authority.
    pub trusts: bool,
    /// Whether it has the new key.
    pub has_key: bool,
    /// Whether it has the old key, and so must get the new one.
    pub needs_key: bool,
    /// Whether its certificate is from the new authority.
    pub is_reissued: bool,
    /// Whether it has given up the old authority and its key.
    pub has_retired: bool,
    /// What keeps it from going on; empty if nothing does.
    pub reason: String,
}
