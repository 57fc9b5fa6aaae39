//! A node tells another one who it is and where it can be reached, as long as the two have no session: so it is enough that one of them knows of
//! the other. A node that comes to a running cluster is known to nobody, and one that has moved only under its old address.
//!
//! Whoever shows a certificate of the cluster's authority is believed, of itself alone. Nothing is served by that: who is a member, kvdb says.
//!
//! It has a protocol of its own in the TLS handshake (QUIC):
//!
//! ```text
//! who introduces itself: its number u32 | bytes u16 | host:port      the other: one byte, once it knows
//! ```
//!
//! If the other one has a session with that node at another address, its byte asks which process this is (`twins`). An older version takes any
//! byte for the end, and hangs up.
//!
//! ```text
//! who introduces itself: its process u64                             the other: that the node runs twice, or nothing
//! ```

use crate::dial::{self, ATTEMPT_TIMEOUT};
use crate::peer::Peer;
use crate::quic::peer_certificates;
use crate::removal;
use crate::shared::Shared;
use crate::trust::is_node;
use crate::twins::{self, Verdict};
use crate::wire::{RUNS_TWICE, Violation};
use isthmus_engine::NodeId;
use quinn::{Connection, VarInt};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, timeout};

/// How often it is tried while there is no session.
const PERIOD: Duration = Duration::from_secs(1);

/// Bytes of an address at most.
const ADDRESS_BYTES_MAX: usize = 300;

/// The answers to an introduction.
const KNOWN: u8 = 1;
const WHICH_PROCESS: u8 = 2;

type Failure = Box<dyn Error + Send + Sync>;

/// Introduces this node to the peer whenever there is no session, until the peer is forgotten or the transport stops.
pub(crate) async fn repeat(shared: Arc<Shared>, peer: Arc<Peer>) {
    let Some(own) = &shared.address else { return };
    shared.admitted_by(&peer).await;
    while !peer.is_forgotten() {
        if let Some(over) = peer.session().map(|it| it.over()) {
            over.await;
        }
        sleep(shared.retry_pause(PERIOD)).await;
        if peer.session().is_some() {
            continue;
        }
        for address in peer.addresses() {
            match timeout(ATTEMPT_TIMEOUT, introduce(&shared, &peer, &address, own)).await {
                Ok(Ok(())) => break,
                Ok(Err(error)) => {
                    tracing::debug!(peer = %peer.node, %error, "can't introduce this node")
                }
                Err(_) => tracing::debug!(peer = %peer.node, address, "the introduction timed out"),
            }
        }
    }
}

async fn introduce(shared: &Shared, peer: &Peer, address: &str, own: &str) -> Result<(), Failure> {
    let (_, address) = dial::way(shared, address).await?;
    let config = &shared.ports.handshakes().quic_introduction;
    let connection = dial::connect_quic(shared, peer, address, config).await?;
    let said = say(shared, peer, &connection, own).await;
    if removal::was_refused(&connection) {
        peer.gate.handler.was_removed(peer.node);
    }
    said
}

async fn say(
    shared: &Shared,
    peer: &Peer,
    connection: &Connection,
    own: &str,
) -> Result<(), Failure> {
    let (mut send, mut receive) = connection.open_bi().await?;
    let mut bytes = shared.me.0.to_le_bytes().to_vec();
    bytes.extend(u16::try_from(own.len())?.to_le_bytes());
    bytes.extend(own.as_bytes());
    send.write_all(&bytes).await?;
    if receive.read_u8().await? == WHICH_PROCESS {
        send.write_all(&shared.process.to_le_bytes()).await?;
        if receive.read_to_end(RUNS_TWICE.len()).await? == RUNS_TWICE {
            twins::told(shared, peer, connection).await;
        }
    }
    connection.close(VarInt::from_u32(0), b"introduced");
    Ok(())
}

/// The same, as the one that was dialed.
pub(crate) async fn hear(shared: &Shared, connection: &Connection) -> Result<(), Failure> {
    let (mut send, mut receive) = connection.accept_bi().await?;
    let mut head = [0; 6];
    receive.read_exact(&mut head).await?;
    let node = NodeId(u32::from_le_bytes([head[0], head[1], head[2], head[3]]));
    let length = usize::from(u16::from_le_bytes([head[4], head[5]]));
    if length > ADDRESS_BYTES_MAX || !is_node(&peer_certificates(connection), shared.cluster, node)
    {
        return Err(Violation::Greeting.into());
    }
    let mut address = vec![0; length];
    receive.read_exact(&mut address).await?;
    let address = String::from_utf8(address)?;
    if let Some(peer) = shared.known.get(node)
        && twins::rival(&peer, connection, None).is_some()
    {
        send.write_all(&[WHICH_PROCESS]).await?;
        let process = receive.read_u64_le().await.ok();
        match twins::judge(&peer, connection, process).await {
            Verdict::Admitted => peer.learn(&address),
            Verdict::Deferred => {}
            Verdict::Second { process } => {
                twins::tell(&peer, connection, send, process).await;
                return Ok(());
            }
        }
    } else {
        if shared.known.learn(node, &address) {
            tracing::info!(%node, address, "a node has introduced itself");
        }
        send.write_all(&[KNOWN]).await?;
    }
    drop(send);
    connection.closed().await;
    Ok(())
}
