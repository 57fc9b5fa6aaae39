//! What one node asks of another about certificates. Nothing here is `Debug`, so that no key can get into a log.

use isthmus_engine::NodeId;
use isthmusd_data_path::peers::{Outlet, SERVICE_CERTIFICATES};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Bytes of a call or its reply at most.
pub const BYTES_MAX: usize = 128 << 10;
/// Enough for a synced write on a busy disk.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);

/// A request. Certificates and keys are PEM.
#[derive(Clone, Serialize, Deserialize)]
pub enum Call {
    /// Renew the asker's certificate. The reply is the new one.
    Sign(Renewal),
    /// Check whether the cluster could change to this authority, and with `keep`, keep its key for that. The reply is empty.
    Prepare {
        authority: String,
        key: Option<String>,
        /// Those in the certificates of all nodes, which it must be able to name.
        hosts: Vec<String>,
        keep: bool,
    },
    /// Hand over the key of the rotation under way. The proof is a certificate signed with the old key. The reply is the key.
    HandOver { proof: String },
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
    pub lifetime_seconds: u64,
}

/// The answer, or why there is none.
pub type Reply = Result<String, String>;

/// Asks a peer.
pub async fn ask(outlet: &Outlet, peer: NodeId, call: &Call) -> Reply {
    let request = serde_json::to_vec(call).map_err(|error| error.to_string())?;
    let answer = outlet.call(peer, SERVICE_CERTIFICATES, request.into(), ANSWERED_WITHIN);
    let answer = answer.await.map_err(|error| error.to_string())?;
    let reply = (answer.len() <= BYTES_MAX).then(|| serde_json::from_slice(&answer).ok());
    reply
        .flatten()
        .unwrap_or_else(|| Err("it runs an older version".to_owned()))
}
