//! Join tokens, and the exchange by which a machine becomes a node (decision 92).

use crate::credentials::{CreateCredential, CredentialKind, new_token, sha256};
use crate::nodes::NodeRole;
use crate::repositories::Secret;
use crate::token_text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The node label that names the Kubernetes cluster whose chart runs the node.
pub const KUBERNETES_LABEL: &str = "isthmus.dev/kubernetes-cluster";

/// The nodes that a join token may add.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinRights {
    /// Their cluster domain.
    pub site: String,
    /// Their role. A data node gets the authority's key.
    pub role: NodeRole,
    /// How many more may join: at most 256. Null means any number, and is allowed only for diskless nodes.
    pub uses_left: Option<u32>,
}

/// The contents of a join token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The cluster's ID: 16 hex digits.
    pub cluster_id: String,
    /// The site that it is for.
    pub site: String,
    /// The role that it is for.
    pub role: NodeRole,
    /// The only authorities that a joining machine trusts, as PEM.
    pub authority: String,
    /// The bearer token.
    pub secret: Secret,
}

impl JoinToken {
    const PREFIX: &str = "isthmus-join-1.";

    /// A new token, and the request that registers it. None if the system has no randomness.
    #[must_use]
    pub fn new(
        cluster_id: String,
        authority: String,
        name: String,
        rights: JoinRights,
        lifetime_seconds: u64,
    ) -> Option<(JoinToken, CreateCredential)> {
        let token = JoinToken {
            cluster_id,
            site: rights.site.clone(),
            role: rights.role,
            authority,
            secret: Secret(new_token()?),
        };
        let request = CreateCredential {
            name,
            kind: CredentialKind::Token,
            sha256: token.sha256(),
            role: None,
            volumes: Vec::new(),
            networks: Vec::new(),
            join: Some(rights),
            lifetime_seconds,
            reason: String::new(),
        };
        Some((token, request))
    }

    /// The digest by which the cluster knows it.
    #[must_use]
    pub fn sha256(&self) -> String {
        sha256(self.secret.0.as_bytes())
    }

    /// Its text.
    #[must_use]
    pub fn encode(&self) -> String {
        token_text::encode(JoinToken::PREFIX, self)
    }

    /// Reads a token that may have been wrapped, quoted or saved with a byte order mark.
    ///
    /// # Errors
    /// The reason, for the user, if the text is no whole token.
    pub fn decode(text: &str) -> Result<JoinToken, &'static str> {
        token_text::decode(JoinToken::PREFIX, text)
            .ok_or(
                "this is not a join token: use the line that domain-ctl create join-token printed",
            )?
            .ok_or("the join token is incomplete or changed: copy the whole line")
    }
}

/// Asks to become a node. The token decides the site and the role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct JoinCluster {
    /// The new node's name.
    pub name: String,
    /// Where other nodes reach it: `ADDRESS:PORT`.
    pub peer_address: String,
    /// The address of its admin API.
    pub api_address: String,
    /// The address of its NBD server; null for a witness.
    pub nbd_address: Option<String>,
    /// Its public key, as PEM.
    pub public_key: String,
    /// A long random text. With the same one, the request can be repeated until the node has started.
    pub attempt: Secret,
    /// Its first labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Let a data node join a site whose data nodes run in another Kubernetes cluster.
    #[serde(default)]
    pub share_site: bool,
    /// Check first that the peer address answers over TCP and UDP.
    #[serde(default)]
    pub check_ports: bool,
    /// Check everything, and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// A new node's identity, and its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Joined {
    /// The node's ID. That of a dry run is not reserved.
    pub id: u32,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster domains.
    pub sites: Vec<JoinedSite>,
    /// The data nodes and witnesses that have started.
    pub members: Vec<JoinedMember>,
    /// The answering node's configuration tables that all nodes should share, as TOML.
    pub settings: String,
    /// The node's certificates; null for a dry run.
    pub certificates: Option<JoinedCertificates>,
}

/// A cluster domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinedSite {
    /// Its ID.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Whether it only votes.
    pub is_witness: bool,
}

/// A node to contact first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinedMember {
    /// Its ID.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Its domain's name.
    pub site: String,
    /// Where other nodes reach it.
    pub peer_address: String,
    /// The address of its admin API.
    pub api_address: String,
    /// The address of its NBD server; null on a witness.
    pub nbd_address: Option<String>,
    /// Whether it answered just now.
    pub answers: bool,
}

/// A new node's PEM files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinedCertificates {
    /// Its certificate and chain.
    pub certificate: String,
    /// The cluster's authority.
    pub authority: String,
    /// The authority's key; only for a data node.
    pub authority_key: Option<Secret>,
}
