//! Tests the TCP path to a peer with full-size packets, on a connection of its own and without a session (decision 65).
//!
//! ```text
//! prober: a TLS ClientHello, padded to PROBE_BYTES      peer: the rest of the handshake; then, if PROBE_PROTOCOL was agreed,
//!                                                             PROBE_BYTES, the first of which says whether the prober's UDP arrives
//! ```
//!
//! The prober also offers the lineage protocol, at which every version hangs up quietly after the handshake.

use crate::credentials::node_name;
use crate::dial;
use crate::generation::LINEAGE_PROTOCOL;
use crate::peer::Peer;
use crate::retransmits::tcp_info;
use crate::shared::Shared;
use crate::tls::{self, TlsSocket};
use crate::wire::PROBE_PROTOCOL;
use socket2::SockRef;
use std::io::{self, ErrorKind};
use std::mem::offset_of;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

/// More than a jumbo frame, so that at least one packet has the path's full size.
pub const PROBE_BYTES: usize = 10_000;
/// The ClientHello is padded with protocol names of this length, which no node knows.
const FILLER_BYTES: usize = 250;

/// What to test.
#[derive(Clone, Copy, Debug)]
pub struct TcpProbe {
    /// Send [`PROBE_BYTES`] to the peer.
    pub sends: bool,
    /// Ask the peer for as many. Level 3.
    pub receives: bool,
    /// Keep IP packets in both directions within this size.
    pub packet_bytes_max: Option<u16>,
    /// The timeout of the whole probe.
    pub within: Duration,
}

/// How a probe ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TcpOutcome {
    /// The peer proved its identity, and all bytes arrived.
    Passed {
        /// Whether this node's UDP packets arrive there, if it was asked.
        hears_udp: Option<bool>,
    },
    /// The connection was refused.
    Refused,
    /// The connection got no answer, or there is no route.
    Unanswered,
    /// The connection opened, but the peer's machine did not acknowledge what was sent.
    SendStalled,
    /// It acknowledged everything, but the answer did not come.
    ReceiveStalled,
    /// The probe failed for a reason that says nothing about the network, such as a certificate or a lack of file descriptors.
    Inconclusive,
}

/// Runs one probe.
pub(crate) async fn run(shared: &Shared, peer: &Peer, probe: TcpProbe) -> TcpOutcome {
    let deadline = Instant::now() + probe.within;
    let stream = match timeout_at(deadline, connect(shared, peer, probe)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => {
            return match error.kind() {
                ErrorKind::ConnectionRefused => TcpOutcome::Refused,
                ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => {
                    TcpOutcome::Unanswered
                }
                _ => TcpOutcome::Inconclusive,
            };
        }
        Err(_) => return TcpOutcome::Unanswered,
    };
    // The timeout drops the stream, and the kernel is asked after that.
    let Ok(socket) = SockRef::from(&stream).try_clone() else {
        return TcpOutcome::Inconclusive;
    };
    match timeout_at(deadline, exchange(shared, peer, stream, probe)).await {
        Ok(Ok(hears_udp)) => TcpOutcome::Passed { hears_udp },
        Ok(Err(_)) => TcpOutcome::Inconclusive,
        Err(_) => {
            // If this fails, the kernel retransmits for a few more seconds.
            let _ = socket.set_linger(Some(Duration::ZERO));
            const UNACKED_AT: usize = offset_of!(libc::tcp_info, tcpi_unacked);
            match tcp_info::<{ UNACKED_AT + 4 }>(&socket) {
                Some([.., 0, 0, 0, 0]) => TcpOutcome::ReceiveStalled,
                Some(_) => TcpOutcome::SendStalled,
                None => TcpOutcome::Inconclusive,
            }
        }
    }
}

/// Answers a peer that has asked for [`PROBE_PROTOCOL`].
pub(crate) async fn answer(peer: &Peer, socket: &mut TlsSocket) -> io::Result<()> {
    let mut bytes = vec![0; PROBE_BYTES];
    bytes[0] = u8::from(peer.udp.lock().arrives());
    socket.seal(&bytes)?;
    socket.flush().await
}

async fn connect(shared: &Shared, peer: &Peer, probe: TcpProbe) -> io::Result<TcpStream> {
    let way = dial::way(shared, &peer.addresses()[0]).await;
    let (from, to) = way.map_err(io::Error::other)?;
    let socket = tls::bound_socket(from.ip(), to)?;
    if let Some(bytes) = probe.packet_bytes_max {
        let header_bytes = if to.is_ipv4() { 40 } else { 60 };
        SockRef::from(&socket).set_tcp_mss(bytes.saturating_sub(header_bytes).into())?;
    }
    socket.connect(to).await
}

async fn exchange(
    shared: &Shared,
    peer: &Peer,
    stream: TcpStream,
    probe: TcpProbe,
) -> io::Result<Option<bool>> {
    let mut config = rustls::ClientConfig::clone(&shared.ports.handshakes().tls_client);
    config.alpn_protocols = vec![LINEAGE_PROTOCOL.to_vec()];
    if probe.receives {
        config.alpn_protocols.push(PROBE_PROTOCOL.to_vec());
    }
    if probe.sends {
        let filler = vec![vec![b'-'; FILLER_BYTES]; PROBE_BYTES / FILLER_BYTES];
        config.alpn_protocols.extend(filler);
    }
    let (name, config) = (node_name(shared.cluster, peer.node), Arc::new(config));
    let mut socket = TlsSocket::client(stream, &name, &config, probe.within * 2).await?;
    if socket.protocol() != Some(PROBE_PROTOCOL) {
        return Ok(None);
    }
    socket.fill(PROBE_BYTES).await?;
    Ok(Some(socket.plain[0] == 1))
}
