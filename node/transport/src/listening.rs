//! Where a node is reached: one address, by QUIC over UDP and by TLS over TCP.

use crate::buffers::{self, Buffer};
use crate::config::Config;
use crate::generation::{self, LINEAGE_PROTOCOL};
use crate::identity::Identity;
use crate::quic;
use crate::trust;
use crate::tunnel::TUNNEL_PROTOCOL;
use crate::validity::{Clock, Validity};
use crate::wire::{ADMISSION_PROTOCOL, INTRODUCTION_PROTOCOL, PROBE_PROTOCOL};
use parking_lot::Mutex;
use quinn::Endpoint;
use std::io;
use std::net::{SocketAddr, TcpListener as Listener, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::net::TcpListener;

/// Tries to find a number that is free for both, where the kernel chooses.
const TRIES_MAX: usize = 32;

/// Through these a node both dials and is dialed.
pub(crate) struct Ports {
    pub(crate) endpoint: Endpoint,
    pub(crate) listener: TcpListener,
    /// The cluster's time, in seconds since 1970; 0 while the wall clock counts.
    pub(crate) agreed_seconds: Arc<AtomicU64>,
    config: Config,
    handshakes: Mutex<Arc<Handshakes>>,
}

/// How new connections are made. Those that are open never look at it again.
pub(crate) struct Handshakes {
    quic_server: quinn::ServerConfig,
    pub(crate) quic_client: quinn::ClientConfig,
    /// For introductions.
    pub(crate) quic_introduction: quinn::ClientConfig,
    pub(crate) quic_admission: quinn::ClientConfig,
    pub(crate) tls_server: Arc<rustls::ServerConfig>,
    pub(crate) tls_client: Arc<rustls::ClientConfig>,
    /// For tunnels.
    pub(crate) tls_tunnel: Arc<rustls::ClientConfig>,
    /// Of the certificate that is shown.
    pub(crate) validity: Validity,
}

impl Ports {
    /// Listens. To be called inside of the runtime that will serve it.
    pub(crate) fn open(config: &Config) -> io::Result<Ports> {
        let trust = trust::identity(&config.certificates, config.cluster, config.me)?;
        let agreed_seconds = Arc::default();
        let handshakes = Handshakes::new(config, trust, &agreed_seconds)?;
        let (socket, listener) = bind(config.listen)?;
        listener.set_nonblocking(true)?;
        Buffer::Receive.enlarge(&listener);
        buffers::report_limit();
        Ok(Ports {
            endpoint: quic::endpoint(socket, handshakes.quic_server.clone())?,
            listener: TcpListener::from_std(listener)?,
            agreed_seconds,
            config: config.clone(),
            handshakes: Mutex::new(Arc::new(handshakes)),
        })
    }

    pub(crate) fn handshakes(&self) -> Arc<Handshakes> {
        Arc::clone(&self.handshakes.lock())
    }

    /// Makes new connections with this identity.
    pub(crate) fn adopt(&self, identity: &Identity) -> io::Result<()> {
        let trust = trust::configurations(&identity.credentials)?;
        let new = Handshakes::new(&self.config, trust, &self.agreed_seconds)?;
        self.endpoint
            .set_server_config(Some(new.quic_server.clone()));
        *self.handshakes.lock() = Arc::new(new);
        Ok(())
    }
}

impl Handshakes {
    fn new(
        config: &Config,
        trust: trust::Configurations,
        agreed_seconds: &Arc<AtomicU64>,
    ) -> io::Result<Handshakes> {
        let trust::Configurations {
            mut server,
            mut client,
            validity,
        } = trust;
        server.time_provider = Arc::new(Clock {
            own: validity,
            agreed_seconds: Arc::clone(agreed_seconds),
        });
        client.time_provider = Arc::clone(&server.time_provider);
        let protocol = generation::protocol(&config.lineage);
        let greetings = vec![protocol, LINEAGE_PROTOCOL.to_vec()];
        server.alpn_protocols.clone_from(&greetings);
        client.alpn_protocols = greetings;
        // Introductions are made over QUIC only.
        let mut quic_server = server.clone();
        quic_server
            .alpn_protocols
            .push(INTRODUCTION_PROTOCOL.to_vec());
        // First, because the server's order decides, and a new node offers both.
        quic_server
            .alpn_protocols
            .insert(0, ADMISSION_PROTOCOL.to_vec());
        let mut joining = client.clone();
        joining.alpn_protocols = vec![ADMISSION_PROTOCOL.to_vec(), INTRODUCTION_PROTOCOL.to_vec()];
        let (_, quic_admission) = quic::configurations(
            &quic_server,
            &joining,
            config.idle_timeout,
            config.keep_alive,
        )?;
        let mut introducing = client.clone();
        introducing.alpn_protocols = vec![INTRODUCTION_PROTOCOL.to_vec()];
        let (_, quic_introduction) = quic::configurations(
            &quic_server,
            &introducing,
            config.idle_timeout,
            config.keep_alive,
        )?;
        let (quic_server, quic_client) = quic::configurations(
            &quic_server,
            &client,
            config.idle_timeout,
            config.keep_alive,
        )?;
        // Tunnels are over TLS only. Who dials one offers the common protocol as well, which is all that an older node knows; a newer one takes the
        // first that it has.
        let tunnel = generation::of_generation(TUNNEL_PROTOCOL, &config.lineage);
        server.alpn_protocols.insert(0, tunnel.clone());
        server.alpn_protocols.insert(0, PROBE_PROTOCOL.to_vec());
        let mut tunneling = client.clone();
        tunneling.alpn_protocols.insert(0, tunnel);
        Ok(Handshakes {
            quic_server,
            quic_client,
            quic_introduction,
            quic_admission,
            tls_server: Arc::new(server),
            tls_client: Arc::new(client),
            tls_tunnel: Arc::new(tunneling),
            validity,
        })
    }
}

/// The same number for both.
fn bind(address: SocketAddr) -> io::Result<(UdpSocket, Listener)> {
    let mut tries = 0;
    loop {
        let socket = UdpSocket::bind(address).map_err(|error| cannot("UDP", address, &error))?;
        let chosen = socket.local_addr()?;
        match Listener::bind(chosen) {
            Ok(listener) => return Ok((socket, listener)),
            Err(error) if address.port() == 0 && tries < TRIES_MAX => {
                tries += 1;
                tracing::debug!(%chosen, %error, "taken; another one");
            }
            Err(error) => return Err(cannot("TCP", chosen, &error)),
        }
    }
}

fn cannot(what: &str, address: SocketAddr, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("can't listen on {what} {address}: {error}"),
    )
}
