//! When certificates expire, who renews them, and the rotation of their authority.

use crate::events::SeenEvent;
use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// The kind of a certificate's owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CertificateKind {
    /// A node.
    #[default]
    Node,
    /// A certificate authority.
    Authority,
    /// A client.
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CertificateStatus {
    /// The kind of its owner.
    pub kind: CertificateKind,
    /// The node's or holder's name, or the authority's subject.
    pub name: String,
    /// The first 12 hex digits of its SHA-256 fingerprint; empty if it is not known.
    pub id: String,
    /// The host names and addresses in a node's certificate.
    pub hosts: Vec<String>,
    /// When it expires, in ms since 1970; null if its node does not report that.
    pub expires_ms: Option<u64>,
    /// Whether it expires so soon that the cluster warns.
    pub expiring: bool,
    /// When it is renewed automatically, in ms since 1970; null if it is not.
    pub renews_ms: Option<u64>,
    /// The nodes that have the authority's key: for a node's certificate, those that can renew it.
    pub signers: Vec<String>,
    /// What is wrong; empty when nothing is.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
}

/// All certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CertificateList {
    /// Those of nodes, then of authorities, then of clients.
    pub items: Vec<CertificateStatus>,
    /// The latest rotation of the authority, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// The step that a rotation has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RotationStep {
    /// A dry run: nothing has begun.
    Planned,
    /// Nodes trust both the new authority and the old one.
    Trusting,
    /// Nodes get their certificates from the new authority.
    Reissuing,
    /// Nodes stop trusting the old authority.
    Retiring,
    /// Finished.
    Done,
    /// Cancelled before any node depended on the new authority.
    Cancelled,
}

/// A change of the certificate authority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Rotation {
    /// The rotation's number, starting at 1.
    pub number: u32,
    /// The step that it has reached.
    pub step: RotationStep,
    /// When that step began, in ms since 1970.
    pub since_ms: u64,
    /// The new authority's subject.
    pub authority: String,
    /// The nodes that have its key; in a dry run, those that would get it.
    pub signers: Vec<String>,
    /// The remaining time of the pause before the second step.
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RotationWait {
    /// The node's name.
    pub node: String,
    /// Why the node has not finished the step.
    pub reason: String,
    /// What to do about it; empty if the node continues automatically.
    pub next: String,
}

/// Starts a rotation of the certificate authority.
// Not `Debug`: it may hold a private key.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RotateAuthority {
    /// The new authority's certificates, as PEM; without them, the cluster creates an authority.
    pub authority: Option<String>,
    /// Its key, as unencrypted PEM; without it, the operator replaces the nodes' certificates.
    pub authority_key: Option<String>,
    /// How long clients get to learn the new authority; 10 by default, and required if any use NBD over TLS.
    pub pause_seconds: Option<u64>,
    /// Show what would happen, without changing anything.
    pub dry_run: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Ends a rotation's pause, or cancels the rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SteerRotation {
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// A node's report on its certificates. A key's name is 32 hex digits of the SHA-256 of its public key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CertificateRuntime {
    /// The certificate that the node presents.
    pub own: CertificateStatus,
    /// The authorities above that certificate, and the last few others that the node trusts, each with its key's name.
    pub authorities: Vec<(String, CertificateStatus)>,
    /// The keys in its certificate's chain, starting with the issuer's.
    pub issuer_keys: Vec<String>,
    /// The keys of the authorities that it trusts.
    pub trusted_keys: Vec<String>,
    /// The authorities' keys that it can sign with.
    pub held_keys: Vec<String>,
    /// Whether its `ca-key.pem` belongs to an authority that it trusts.
    pub has_present_key: bool,
    /// The node's progress in the current rotation.
    pub rotation: Option<RotationRuntime>,
    /// Its last renewals and warnings, oldest first.
    pub events: Vec<SeenEvent>,
}

/// A node's progress in a rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RotationRuntime {
    /// The rotation's number.
    pub number: u32,
    /// Whether it trusts the new authority.
    pub trusts: bool,
    /// Whether it has the new key.
    pub has_key: bool,
    /// Whether it has the old key, and so must get the new one.
    pub needs_key: bool,
    /// Whether its certificate is from the new authority.
    pub is_reissued: bool,
    /// Whether it has dropped the old authority and its key.
    pub has_retired: bool,
    /// What blocks the node; empty if nothing does.
    pub reason: String,
}
