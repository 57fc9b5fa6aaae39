//! What one node asks of another about certificates. Nothing here is `Debug`, so that no key can get into a log.

use serde::{Deserialize, Serialize};

/// A request. Certificates and keys are PEM.
#[derive(Clone, Serialize, Deserialize)]
pub enum Call {
    /// Renew the asker's certificate. The reply is the new one.
    Sign(Renewal),
    /// Check whether the cluster could change to this authority, and with `keep`, keep its key for that. The reply is empty.
    Prepare {
        /// Its certificates.
        authority: String,
        /// Its key, if the cluster is to sign with it.
        key: Option<String>,
        /// Those in the certificates of all nodes, which it must be able to name.
        hosts: Vec<String>,
        /// Whether to store the key.
        keep: bool,
    },
    /// Hand over the key of the rotation under way. The proof is a certificate signed with the old key. The reply is the key.
    HandOver {
        /// The certificate.
        proof: String,
    },
}

/// The certificate that a node wants.
#[derive(Clone, Serialize, Deserialize)]
pub struct Renewal {
    /// The one that it has, with its chain.
    pub present: String,
    /// Names the key that is to sign.
    pub issuer_key: String,
    /// The hosts that it would like to have, too.
    pub hosts: Vec<String>,
    /// How long it is to be valid.
    pub lifetime_seconds: u64,
}

/// The answer, or why there is none.
pub type Reply = Result<String, String>;
