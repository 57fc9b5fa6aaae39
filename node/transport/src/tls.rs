//! TLS 1.3 over one TCP socket: bytes sealed into what goes out, bytes opened from what came in.
//!
//! One read takes all that the socket has, and one write sends all that was sealed. A byte is copied once when it is sent, and not when it is
//! received. A stream that is cut off is the end of its session, whoever cut it: no closing record is needed.
//!
//! Reading order: `handshake`, `records`, `incoming`.

mod handshake;
mod incoming;
mod records;

use self::handshake::{Handshake, refused};
use self::incoming::Incoming;
pub(crate) use self::records::CONTENT_BYTES_MAX;
use self::records::Records;
use crate::buffers::Buffer;
use crate::pacing::Pacer;
use bytes::BytesMut;
use rustix::net::sockopt;
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::UnbufferedServerConnection;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::io::AsyncWrite;
use tokio::net::{TcpSocket, TcpStream};

/// A connection that said nothing for so long says that it is there.
const KEPT_ALIVE_AFTER: Duration = Duration::from_secs(30);
/// With so many bytes sealed, the rest waits until these are with the kernel.
pub(crate) const SEALED_BYTES_MAX: usize = 256 << 10;

/// A TLS connection of which both ends are known.
pub(crate) struct TlsSocket {
    socket: TcpStream,
    records: Records,
    peer_certificates: Vec<CertificateDer<'static>>,
    protocol: Option<Vec<u8>>,
    /// Opened, and not taken yet. Take only from its front: it shares its memory with `incoming`.
    pub(crate) plain: BytesMut,
    incoming: Incoming,
    outgoing: Outgoing,
    pacer: Option<Pacer>,
}

/// What was sealed and is not sent yet.
#[derive(Default)]
struct Outgoing {
    bytes: Vec<u8>,
    sent: usize,
}

impl TlsSocket {
    /// Connects to `to` (from the address `from`, unless that is any) and shakes hands with whoever must have the name `name`.
    pub(crate) async fn connect(
        from: IpAddr,
        to: SocketAddr,
        name: &str,
        config: &Arc<rustls::ClientConfig>,
        unanswered_for: Duration,
    ) -> io::Result<TlsSocket> {
        let stream = bound_socket(from, to)?.connect(to).await?;
        TlsSocket::client(stream, name, config, unanswered_for).await
    }

    /// The same on a stream that is already connected.
    pub(crate) async fn client(
        stream: TcpStream,
        name: &str,
        config: &Arc<rustls::ClientConfig>,
        unanswered_for: Duration,
    ) -> io::Result<TlsSocket> {
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let it = UnbufferedClientConnection::new(Arc::clone(config), name).map_err(refused)?;
        TlsSocket::shake_hands(stream, Handshake::Client(it), unanswered_for).await
    }

    /// Shakes hands with whoever connected.
    pub(crate) async fn accept(
        stream: TcpStream,
        config: &Arc<rustls::ServerConfig>,
        unanswered_for: Duration,
    ) -> io::Result<TlsSocket> {
        let it = UnbufferedServerConnection::new(Arc::clone(config)).map_err(refused)?;
        TlsSocket::shake_hands(stream, Handshake::Server(it), unanswered_for).await
    }

    async fn shake_hands(
        mut socket: TcpStream,
        handshake: Handshake,
        unanswered_for: Duration,
    ) -> io::Result<TlsSocket> {
        socket.set_nodelay(true)?;
        let limit = u32::try_from(unanswered_for.as_millis()).unwrap_or(u32::MAX);
        sockopt::set_tcp_user_timeout(&socket, limit)?;
        // For what stands between the sites and forgets connections that say nothing.
        sockopt::set_socket_keepalive(&socket, true)?;
        sockopt::set_tcp_keepidle(&socket, KEPT_ALIVE_AFTER)?;
        let established = handshake.run(&mut socket).await?;
        Ok(TlsSocket {
            socket,
            records: established.records,
            peer_certificates: established.peer_certificates,
            protocol: established.protocol,
            plain: established.plain,
            incoming: Incoming::new(established.sealed),
            outgoing: Outgoing::default(),
            pacer: None,
        })
    }

    /// The certificates of the other end, which TLS has verified.
    pub(crate) fn peer_certificates(&self) -> &[CertificateDer<'static>] {
        &self.peer_certificates
    }

    /// What both ends have agreed to speak.
    pub(crate) fn protocol(&self) -> Option<&[u8]> {
        self.protocol.as_deref()
    }

    /// What carries it.
    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Keeps the kernel from taking much more than it has sent, so that the order of frames can still be chosen.
    pub(crate) fn limit_unsent(&self) -> io::Result<()> {
        socket2::SockRef::from(&self.socket).set_tcp_notsent_lowat(SEALED_BYTES_MAX as u32)
    }

    /// Makes this a bulk connection, which slows down when its link queues. That needs [`TlsSocket::limit_unsent`], or the kernel would
    /// send megabytes between two samples.
    pub(crate) fn pace(&mut self) {
        self.pacer = Some(Pacer::new(Instant::now()));
        // Its reader may stall, and there may be many such connections.
        Buffer::Receive.restore(&self.socket);
    }

    fn has_sent(&mut self, bytes: usize) {
        self.outgoing.has_sent(bytes);
        if let Some(pacer) = &mut self.pacer {
            pacer.on_sent(&self.socket, bytes);
        }
    }

    /// Seals bytes into what is to be sent.
    pub(crate) fn seal(&mut self, plain: &[u8]) -> io::Result<()> {
        self.seal_parts([plain])
    }

    /// The same for several parts, which share records.
    pub(crate) fn seal_parts(
        &mut self,
        parts: impl IntoIterator<Item: Deref<Target = [u8]>>,
    ) -> io::Result<()> {
        let sealed = self.records.seal(parts, &mut self.outgoing.bytes);
        sealed.map_err(refused)
    }

    /// Announces that nothing is taken from `plain` before it has `missing` more bytes, so that room is made for all of them at once.
    pub(crate) fn expect(&mut self, missing: usize) {
        self.incoming.expected_bytes = self.plain.len() + missing;
    }

    /// Whether something sealed is not sent yet.
    pub(crate) fn is_sending(&self) -> bool {
        !self.outgoing.rest().is_empty()
    }

    /// Sends as much as the socket takes at once.
    pub(crate) fn send_at_once(&mut self) -> io::Result<()> {
        while self.is_sending() {
            match self.socket.try_write(self.outgoing.rest()) {
                Ok(bytes) => self.has_sent(bytes),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Sends all that is sealed.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        while self.is_sending() {
            self.socket.writable().await?;
            self.send_at_once()?;
        }
        Ok(())
    }

    /// Waits until something came or went, and opens what came; false when nothing comes any more.
    /// Given up, it has lost nothing.
    pub(crate) async fn exchange(&mut self) -> io::Result<bool> {
        let came = std::future::poll_fn(|context| self.poll(context)).await?;
        if came == Some(0) {
            return Ok(false);
        }
        if came.is_some() {
            self.open_what_came()?;
        }
        Ok(true)
    }

    fn open_what_came(&mut self) -> io::Result<()> {
        let opened = self.incoming.open(&mut self.records, &mut self.plain);
        opened.map_err(refused)
    }

    /// Ready as soon as something is opened; with false when nothing comes any more. Reads nothing before what is opened was taken.
    pub(crate) fn poll_plain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        while self.plain.is_empty() {
            if ready!(self.poll_incoming(context))? == 0 {
                return Poll::Ready(Ok(false));
            }
            self.open_what_came()?;
        }
        Poll::Ready(Ok(true))
    }

    /// Ready when all that is sealed is with the kernel.
    pub(crate) fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.is_sending() {
            let rest = self.outgoing.rest();
            let bytes = ready!(Pin::new(&mut self.socket).poll_write(context, rest))?;
            self.has_sent(bytes);
        }
        Poll::Ready(Ok(()))
    }

    /// Tells the other end that nothing follows.
    pub(crate) fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }

    /// Ready with the bytes that came, if any did, or as soon as something was sent.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Option<usize>>> {
        let mut progress = Poll::Pending;
        if self.is_sending() {
            let rest = self.outgoing.rest();
            if let Poll::Ready(bytes) = Pin::new(&mut self.socket).poll_write(context, rest) {
                self.has_sent(bytes?);
                progress = Poll::Ready(Ok(None));
            }
        }
        match self.poll_incoming(context) {
            Poll::Ready(bytes) => Poll::Ready(bytes.map(Some)),
            Poll::Pending => progress,
        }
    }

    /// Ready with how many bytes came.
    fn poll_incoming(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        (self.incoming).poll_read(&mut self.socket, context, &mut self.plain)
    }

    /// Waits until at least so many bytes are opened.
    pub(crate) async fn fill(&mut self, bytes: usize) -> io::Result<()> {
        while self.plain.len() < bytes {
            if !self.exchange().await? {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

/// A socket that can connect to `to`, bound to `from` unless that is unspecified.
pub(crate) fn bound_socket(from: IpAddr, to: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if to.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    Buffer::Receive.enlarge(&socket);
    if !from.is_unspecified() && from.is_ipv4() == to.is_ipv4() {
        socket.bind(SocketAddr::new(from, 0))?;
    }
    Ok(socket)
}

impl Outgoing {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.sent..]
    }

    fn has_sent(&mut self, bytes: usize) {
        self.sent += bytes;
        if self.sent == self.bytes.len() {
            self.bytes.clear();
            self.sent = 0;
        }
    }
}
