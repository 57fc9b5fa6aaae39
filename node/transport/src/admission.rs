//! A new node asks each peer whether its identity is free, before it has any other contact with that peer.
//!
//! A certificate names only a node id. Without this check, a second node with the same id would take over the first one's sessions and
//! address. Until a peer has agreed, the new node does not dial it, introduce itself to it, or accept its connections.
//!
//! ```text
//! the new node: its claim, until the end of the stream       the peer: the reason for refusing it (UTF-8), or nothing
//! ```
//!
//! An older peer picks the introduction protocol in the handshake instead, which counts as agreement.

use crate::dial::{self, ATTEMPT_TIMEOUT};
use crate::peer::Peer;
use crate::quic::spoken;
use crate::removal;
use crate::shared::Shared;
use crate::wire::ADMISSION_PROTOCOL;
use quinn::{Connection, VarInt};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Size limit of a claim and of a refusal.
const BYTES_MAX: usize = 4096;

/// Pause before a peer that failed or refused is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

type Failure = Box<dyn Error + Send + Sync>;

/// Asks the peer until it agrees or is forgotten.
pub(crate) async fn request(shared: Arc<Shared>, peer: Arc<Peer>) {
    let Some(claim) = &shared.claim else { return };
    while !peer.is_forgotten() {
        for address in peer.addresses() {
            match timeout(ATTEMPT_TIMEOUT, ask(&shared, &peer, &address, claim)).await {
                Ok(Ok(None)) => {
                    peer.prefer(&address);
                    peer.has_admitted.send_replace(true);
                    return;
                }
                Ok(Ok(Some(reason))) => peer.gate.handler.claim_refused(peer.node, reason),
                Ok(Err(error)) => tracing::debug!(peer = %peer.node, %error, "can't ask to join"),
                Err(_) => tracing::debug!(peer = %peer.node, address, "asking to join timed out"),
            }
        }
        sleep(shared.retry_pause(RETRY_PAUSE)).await;
    }
    // Ends the tasks that wait for this peer. A forgotten peer gets no session.
    peer.has_admitted.send_replace(true);
}

/// The peer's reason for refusing the claim, if it does.
async fn ask(
    shared: &Shared,
    peer: &Peer,
    address: &str,
    claim: &[u8],
) -> Result<Option<String>, Failure> {
    let (_, address) = dial::way(shared, address).await?;
    let config = &shared.ports.handshakes().quic_admission;
    let connection = dial::connect_quic(shared, peer, address, config).await?;
    let exchange = async {
        if spoken(&connection).as_deref() != Some(ADMISSION_PROTOCOL) {
            return Ok(Vec::new());
        }
        let (mut send, mut receive) = connection.open_bi().await?;
        send.write_all(claim).await?;
        send.finish()?;
        Ok::<_, Failure>(receive.read_to_end(BYTES_MAX).await?)
    };
    let reason = exchange.await;
    if removal::was_refused(&connection) {
        peer.gate.handler.was_removed(peer.node);
    }
    connection.close(VarInt::from_u32(0), b"asked");
    let reason = String::from_utf8(reason?)?;
    Ok((!reason.is_empty()).then_some(reason))
}

/// Answers a new node. Nothing is remembered about it.
pub(crate) async fn answer(shared: &Shared, connection: &Connection) -> Result<(), Failure> {
    let (mut send, mut receive) = connection.accept_bi().await?;
    let claim = receive.read_to_end(BYTES_MAX).await?;
    if let Err(reason) = shared.known.handler.check_claim(&claim) {
        shared
            .refusals
            .refuse(&connection.remote_address(), &reason);
        send.write_all(reason.as_bytes()).await?;
    }
    send.finish()?;
    connection.closed().await;
    Ok(())
}
