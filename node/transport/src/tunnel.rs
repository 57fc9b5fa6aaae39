//! A tunnel: a stream of bytes to a peer beside the lanes of its session, over a TLS connection of its own. Whoever has a session with a
//! peer may open one, whichever of the two dialed. It ends with the session at the latest, on either side.
//!
//! TCP holds up who sends more than the other side takes: neither side keeps more than a few hundred KiB.

use crate::tls::{SEALED_BYTES_MAX, TlsSocket};
use bytes::Buf;
use rustix::net::sockopt;
use std::future::Future;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// What both ends of a tunnel speak that know more of clients than the first version did (ALPN): who opens it says first who its client is. With an older node
/// the common protocol is agreed on, and neither end says anything that such a node does not know.
pub(crate) const TUNNEL_PROTOCOL: &[u8] = b"isthmus-tunnel/2";

/// A stream of bytes to a peer. What is written may wait here until it is flushed.
pub struct Tunnel {
    socket: Box<TlsSocket>,
    /// Who reads and who writes may be different tasks, and each has to be woken.
    over_for_reads: Over,
    over_for_writes: Over,
    tells_of_clients: bool,
}

/// Done once the session is over; none from then on.
struct Over(Option<Pin<Box<dyn Future<Output = ()> + Send>>>);

impl Over {
    fn of(over: impl Future<Output = ()> + Send + 'static) -> Over {
        Over(Some(Box::pin(over)))
    }

    /// # Errors
    /// The session is over.
    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let is_over = match &mut self.0 {
            Some(over) => over.as_mut().poll(context).is_ready(),
            None => true,
        };
        if is_over {
            self.0 = None;
            let why = "the session with the peer is over";
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, why));
        }
        Ok(())
    }
}

impl Tunnel {
    /// A tunnel over this connection. What `over` gives is done when the session is over.
    pub(crate) fn new<F>(mut socket: TlsSocket, over: impl Fn() -> F) -> Tunnel
    where
        F: Future<Output = ()> + Send + 'static,
    {
        // Who is at its far end may take nothing for as long as it likes, and TCP calls that unanswered; whether the peer is there is the
        // session's to say.
        if let Err(error) = sockopt::set_tcp_user_timeout(socket.socket(), 0) {
            tracing::debug!(%error, "a tunnel keeps the limit of the lanes for what is not taken");
        }
        if let Err(error) = socket.limit_unsent() {
            tracing::debug!(%error, "a tunnel may fill the queue of its link");
        }
        socket.pace();
        let protocol = socket.protocol().unwrap_or_default();
        let tells_of_clients = protocol.starts_with(TUNNEL_PROTOCOL);
        Tunnel {
            socket: Box::new(socket),
            over_for_reads: Over::of(over()),
            over_for_writes: Over::of(over()),
            tells_of_clients,
        }
    }

    /// Whether who opens it says first who its client is ([`crate::forwarding::Message::Client`]), and answers questions about that one. Not where one of the two
    /// nodes is of the first version.
    #[must_use]
    pub fn tells_of_clients(&self) -> bool {
        self.tells_of_clients
    }

    /// Ready once the kernel has all that was written.
    fn poll_sent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.over_for_writes.check(context)?;
        self.socket.poll_send(context)
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        room: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        this.over_for_reads.check(context)?;
        if !ready!(this.socket.poll_plain(context))? {
            return Poll::Ready(Ok(()));
        }
        let plain = &mut this.socket.plain;
        let bytes = plain.len().min(room.remaining());
        room.put_slice(&plain[..bytes]);
        plain.advance(bytes);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_sent(context))?;
        let mut written = 0;
        self.socket.seal_parts(pieces.iter().map(|piece| {
            let piece = &piece[..piece.len().min(SEALED_BYTES_MAX - written)];
            written += piece.len();
            piece
        }))?;
        self.socket.send_at_once()?;
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_sent(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_sent(context))?;
        self.socket.poll_shutdown(context)
    }
}
