//! Dialing: three connections to a peer with a higher number, again and again.

use crate::config::Bulk;
use crate::credentials::node_name;
use crate::generation::{self, LINEAGE_PROTOCOL};
use crate::peer::Peer;
use crate::quic::{is_of_another_version, peer_certificates, spoken, why};
use crate::serving;
use crate::session::{CODE_OTHER_CLUSTER, Connections, Link};
use crate::shared::Shared;
use crate::tls::TlsSocket;
use crate::trust::is_node;
use crate::tunnel::Tunnel;
use crate::twins;
use crate::wire::{Class, Greeting, Hello, RUNS_TWICE, WELCOME_BYTES, decode_welcome};
use bytes::Buf;
use quinn::{ClientConfig, Connection, ConnectionError, RecvStream, SendStream, VarInt};
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout};

/// A try that has no session by then is given up. The handshake takes three round trips.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Pauses between tries: doubled from the first to the last, each shortened at random by up to half.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// A session that lasted so long was a good one: after it the pauses start anew.
const GOOD_SESSION: Duration = Duration::from_secs(2);

type Failure = Box<dyn Error + Send + Sync>;

/// Keeps a session with the peer, until it is forgotten or the transport stops.
pub(crate) async fn dial_forever(shared: Arc<Shared>, peer: Arc<Peer>) {
    shared.admitted_by(&peer).await;
    let mut pause = PAUSE_MIN;
    // Since the last session: the address that was good is tried first, then the others.
    let mut tries = 0;
    while !peer.is_forgotten() {
        let attempt = shared.next_attempt();
        let since = Instant::now();
        let addresses = peer.addresses();
        let address = &addresses[tries % addresses.len()];
        tries += 1;
        match timeout(ATTEMPT_TIMEOUT, dial(&shared, &peer, address, attempt)).await {
            Ok(Ok((connections, process))) => {
                peer.prefer(address);
                tries = 0;
                let session = shared.next_session(&peer, process, connections);
                if peer.install(&session) {
                    serving::run(&peer, &session).await;
                }
            }
            Ok(Err(error)) => tracing::debug!(peer = %peer.node, %error, "can't connect"),
            Err(_) => {
                tracing::debug!(peer = %peer.node, address, "timed out establishing a session")
            }
        }
        if since.elapsed() > GOOD_SESSION {
            pause = PAUSE_MIN;
        }
        sleep(shared.retry_pause(pause)).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// The address from which peers are dialed, and one to which this `host:port` leads from there.
pub(crate) async fn way(
    shared: &Shared,
    address: &str,
) -> Result<(SocketAddr, SocketAddr), Failure> {
    let local = shared.ports.endpoint.local_addr()?;
    let found = tokio::net::lookup_host(address).await?;
    let found = found
        .into_iter()
        .find(|address| address.is_ipv4() || local.is_ipv6())
        .ok_or_else(|| format!("{address} has no address that can be reached from {local}"))?;
    Ok((local, found))
}

/// Opens a tunnel to a peer with which there is a session.
pub(crate) async fn tunnel(shared: &Shared, peer: &Peer) -> io::Result<Tunnel> {
    let no_session = || {
        let why = format!("there is no session with {}", peer.node);
        io::Error::new(io::ErrorKind::NotConnected, why)
    };
    if peer.session().is_none() {
        return Err(no_session());
    }
    let addresses = peer.addresses();
    // Each has its own time: where the peer was before it moved, perhaps nothing answers.
    let within = ATTEMPT_TIMEOUT * u32::try_from(addresses.len()).unwrap_or(1);
    let opening = async {
        let _turn = shared.tunnels_dialed.acquire().await?;
        let greeting = Greeting::Tunnel.encode();
        let mut last: Failure = "it has no address".into();
        for address in addresses {
            let opened = async {
                let (local, address) = way(shared, &address).await?;
                let config = &shared.ports.handshakes().tls_tunnel;
                connect_tls(shared, peer, (local.ip(), address), config, &greeting).await
            };
            match timeout(ATTEMPT_TIMEOUT, opened).await {
                Ok(Ok(socket)) => {
                    peer.prefer(&address);
                    return Ok(socket);
                }
                Ok(Err(error)) => last = error,
                Err(_) => last = io::Error::from(io::ErrorKind::TimedOut).into(),
            }
        }
        Err(last)
    };
    let socket = match timeout(within, opening).await {
        Ok(opened) => opened.map_err(io::Error::other)?,
        Err(_) => return Err(io::ErrorKind::TimedOut.into()),
    };
    peer.tunnel(socket).ok_or_else(no_session)
}

/// The connections of a session, and the process at their other end if it names itself.
async fn dial(
    shared: &Shared,
    peer: &Peer,
    address: &str,
    attempt: u64,
) -> Result<(Connections, Option<u64>), Failure> {
    let (local, address) = way(shared, address).await?;
    let [control, write, resync] = Class::ALL.map(|class| {
        let hello = Hello {
            class,
            process: shared.process,
            attempt,
            founding: shared.founding(),
        };
        async move {
            match (class, shared.bulk) {
                (Class::Control, _) | (_, Bulk::Quic) => greet_quic(shared, peer, address, hello)
                    .await
                    .map(|(connection, process)| (Link::Quic(connection), process)),
                (_, Bulk::Tls) => greet_tls(shared, peer, local.ip(), address, hello)
                    .await
                    .map(|socket| (Link::Tls(Box::new(socket)), None)),
            }
        }
    });
    let ((control, process), (write, _), (resync, _)) = tokio::try_join!(control, write, resync)?;
    Ok(([control, write, resync], process))
}

/// Connects, and checks that the right node is there.
pub(crate) async fn connect_quic(
    shared: &Shared,
    peer: &Peer,
    address: SocketAddr,
    config: &ClientConfig,
) -> Result<Connection, Failure> {
    let name = node_name(shared.cluster, peer.node);
    let endpoint = &shared.ports.endpoint;
    let connecting = endpoint.connect_with(config.clone(), address, &name)?;
    let connection = connecting.await.inspect_err(|error| {
        peer.obstacle.note(address, error);
        if !matches!(error, ConnectionError::TimedOut) {
            peer.udp.lock().refused = Some(Instant::now().into_std());
        }
        // A certificate of another cluster or node, or another version, is worth a warning; silence at the other end is not.
        if matches!(error, quinn::ConnectionError::TransportError(_))
            || is_of_another_version(error)
        {
            let who = format_args!("{} at {address}", peer.node);
            shared.refusals.refuse(&who, &why(error));
        }
    })?;
    assert!(
        is_node(&peer_certificates(&connection), shared.cluster, peer.node),
        "TLS has verified the name {name}"
    );
    peer.udp.lock().answered = Some(Instant::now().into_std());
    Ok(connection)
}

/// The same, greets, and waits for the welcome.
async fn greet_quic(
    shared: &Shared,
    peer: &Peer,
    address: SocketAddr,
    hello: Hello,
) -> Result<(Connection, Option<u64>), Failure> {
    let config = &shared.ports.handshakes().quic_client;
    let connection = connect_quic(shared, peer, address, config).await?;
    if spoken(&connection).as_deref() == Some(LINEAGE_PROTOCOL) {
        peer.met(generation::ask(&connection, &shared.lineage).await?);
        return Err("it belongs to another generation of the cluster".into());
    }
    let (mut send, mut receive): (SendStream, RecvStream) = connection.open_bi().await?;
    send.write_all(&hello.encode()).await?;
    let mut welcome = [0; WELCOME_BYTES];
    if let Err(error) = receive.read_exact(&mut welcome).await {
        if is_of_another_cluster(&connection) {
            peer.met_elsewhere();
        }
        return Err(error.into());
    }
    if welcome == RUNS_TWICE {
        twins::told(shared, peer, &connection).await;
        return Err("it has a session with another process of this node".into());
    }
    decode_welcome(&welcome)?;
    Ok((connection, receive.read_u64_le().await.ok()))
}

/// Whether the other end has refused this node for that.
fn is_of_another_cluster(connection: &Connection) -> bool {
    let code = VarInt::from(CODE_OTHER_CLUSTER);
    matches!(
        connection.close_reason(),
        Some(ConnectionError::ApplicationClosed(closed)) if closed.error_code == code
    )
}

/// The same over TLS.
async fn greet_tls(
    shared: &Shared,
    peer: &Peer,
    from: IpAddr,
    address: SocketAddr,
    hello: Hello,
) -> Result<TlsSocket, Failure> {
    let config = &shared.ports.handshakes().tls_client;
    let mut socket = connect_tls(shared, peer, (from, address), config, &hello.encode()).await?;
    socket.fill(WELCOME_BYTES).await?;
    let mut welcome = [0; WELCOME_BYTES];
    socket.plain.copy_to_slice(&mut welcome);
    decode_welcome(&welcome)?;
    Ok(socket)
}

/// Connects, checks that the right node is there, and greets.
async fn connect_tls(
    shared: &Shared,
    peer: &Peer,
    (from, address): (IpAddr, SocketAddr),
    config: &Arc<rustls::ClientConfig>,
    greeting: &[u8],
) -> Result<TlsSocket, Failure> {
    let name = node_name(shared.cluster, peer.node);
    let connecting = TlsSocket::connect(from, address, &name, config, shared.idle_timeout);
    let mut socket = connecting.await.inspect_err(|error| {
        if error.kind() == io::ErrorKind::InvalidData {
            shared
                .refusals
                .refuse(&format_args!("{} at {address}", peer.node), error);
        }
    })?;
    assert!(
        is_node(socket.peer_certificates(), shared.cluster, peer.node),
        "TLS has verified the name {name}"
    );
    if socket.protocol() == Some(LINEAGE_PROTOCOL) {
        // The connection for control, made at the same time, hears which generation it is.
        return std::future::pending().await;
    }
    socket.seal(greeting)?;
    socket.flush().await?;
    Ok(socket)
}
