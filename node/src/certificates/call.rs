//! Sends a call about certificates to a peer.

use isthmus_engine::NodeId;
use isthmusd_admin::certificates::call::{Call, Reply};
use isthmusd_data_path::peers::{Outlet, SERVICE_CERTIFICATES};
use std::time::Duration;

/// Bytes of a call or its reply at most.
pub const BYTES_MAX: usize = 128 << 10;
/// Enough for a synced write on a busy disk.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);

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
