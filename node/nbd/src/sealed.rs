//! A connection through TLS, and how much of what was written into it the client's end has acknowledged.
//!
//! `doubt` counts the bytes of NBD, and the kernel counts those of TLS, which are more. Mixed up, the two would let old acknowledgements prove
//! a dead client's life. So whenever TLS has handed all it was given to the kernel, both counts are noted as a [`Mark`].

use crate::client_end::{ClientEnd, Seen, TcpEnd};
use crate::future::BoxFuture;
use parking_lot::Mutex;
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// Without a buffer, TLS asks the kernel for 4 KiB at a time.
const READ_BYTES: usize = 64 << 10;

/// What is below TLS.
pub(crate) type Wire = BufReader<Tallied>;

/// Takes a socket to which nothing was written yet.
pub(crate) fn wire(socket: TcpStream) -> Wire {
    BufReader::with_capacity(READ_BYTES, Tallied { socket, written: 0 })
}

/// The bytes of NBD, through TLS. What is written may wait until it is flushed.
pub(crate) struct Sealed {
    stream: TlsStream<Wire>,
    written: u64,
    mark: Arc<Mutex<Mark>>,
}

/// The first `wire` bytes on the socket hold the first `plain` bytes of NBD.
#[derive(Clone, Copy, Debug, Default)]
struct Mark {
    plain: u64,
    wire: u64,
}

impl Mark {
    /// How many bytes of NBD are surely among so many on the socket: each that is missing holds one at most.
    fn plain_within(self, wire: u64) -> u64 {
        self.plain.saturating_sub(self.wire.saturating_sub(wire))
    }
}

impl Sealed {
    pub(crate) fn new(stream: TlsStream<Wire>) -> Sealed {
        Sealed {
            stream,
            written: 0,
            mark: Arc::default(),
        }
    }

    /// The client's end, in bytes of NBD.
    pub(crate) fn end(&self, socket: TcpEnd) -> Arc<dyn ClientEnd> {
        let mark = Arc::clone(&self.mark);
        Arc::new(SealedEnd { socket, mark })
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.stream.get_ref().0.get_ref().socket
    }

    /// From now on the caller's runtime watches the socket, so that no other thread is on the way of a request.
    pub(crate) fn move_here(&mut self) -> io::Result<()> {
        let same = self.socket().as_fd().try_clone_to_owned()?;
        self.stream.get_mut().0.get_mut().socket = TcpStream::from_std(same.into())?;
        Ok(())
    }

    fn note(&mut self, bytes: usize) -> usize {
        self.written += bytes as u64;
        let (wire, tls) = self.stream.get_ref();
        if !tls.wants_write() {
            *self.mark.lock() = Mark {
                plain: self.written,
                wire: wire.get_ref().written,
            };
        }
        bytes
    }
}

impl AsyncRead for Sealed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        room: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut self.stream).poll_read(context, room));
        // An end without TLS's good-bye is an end: a request that is cut short is never taken.
        Poll::Ready(read.or_else(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => Ok(()),
            _ => Err(error),
        }))
    }
}

impl AsyncWrite for Sealed {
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
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, pieces);
        written.map_ok(|bytes| self.note(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.note(0);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

struct SealedEnd {
    socket: TcpEnd,
    mark: Arc<Mutex<Mark>>,
}

impl ClientEnd for SealedEnd {
    fn look(&self) -> BoxFuture<'_, Option<Seen>> {
        Box::pin(async {
            let seen = self.socket.look().await?;
            Some(Seen {
                acknowledged: self.mark.lock().plain_within(seen.acknowledged),
                ..seen
            })
        })
    }

    fn reset(&self) {
        self.socket.reset();
    }
}

/// A socket that counts what it has taken.
pub(crate) struct Tallied {
    socket: TcpStream,
    written: u64,
}

impl AsyncRead for Tallied {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        room: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, room)
    }
}

impl AsyncWrite for Tallied {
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
        let bytes = ready!(Pin::new(&mut self.socket).poll_write_vectored(context, pieces))?;
        self.written += bytes as u64;
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
