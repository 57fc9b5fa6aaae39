//! A connection to an NBD server, plain or with TLS. One thread may read while another writes, each through its own clone.

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use rustls::ClientConnection;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

/// Bytes that are taken from the socket at once.
const READ_BYTES: usize = 128 << 10;

/// The connection.
pub struct Link {
    socket: TcpStream,
    /// Never locked while the socket is waited for: the server may not read until its replies are taken.
    session: Option<Arc<Mutex<Session>>>,
    incoming: Vec<u8>,
    /// Bytes that the socket has not taken yet. They go before any others.
    outgoing: Vec<u8>,
}

struct Session {
    tls: ClientConnection,
    /// Taken from the socket, and not yet decrypted.
    received: VecDeque<u8>,
}

impl From<TcpStream> for Link {
    fn from(socket: TcpStream) -> Link {
        Link::new(socket, None)
    }
}

impl Link {
    fn new(socket: TcpStream, session: Option<Arc<Mutex<Session>>>) -> Link {
        Link {
            socket,
            session,
            incoming: Vec::new(),
            outgoing: Vec::new(),
        }
    }

    /// Shakes hands for TLS.
    ///
    /// # Errors
    /// The connection is gone, or a certificate was refused.
    pub fn secured(mut socket: TcpStream, mut tls: ClientConnection) -> io::Result<Link> {
        while tls.is_handshaking() {
            tls.complete_io(&mut socket)?;
        }
        let received = VecDeque::new();
        Ok(Link::new(
            socket,
            Some(Arc::new(Mutex::new(Session { tls, received }))),
        ))
    }

    /// The same connection, for another thread.
    ///
    /// # Errors
    /// The process may open no more files.
    pub fn try_clone(&self) -> io::Result<Link> {
        Ok(Link::new(self.socket.try_clone()?, self.session.clone()))
    }

    /// Its socket.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Sends without waiting. Keeps a copy of the bytes that the socket has no room for, until the next write or flush.
    pub(crate) fn send_at_once(&mut self, mut parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        assert!(!self.has_backlog(), "the backlog must be sent first");
        IoSlice::advance_slices(&mut parts, 0);
        let Some(session) = &self.session else {
            let sent = try_send(&self.socket, parts)?;
            IoSlice::advance_slices(&mut parts, sent);
            return write_all_vectored(&mut self.outgoing, parts);
        };
        while !parts.is_empty() {
            let count = session.lock().encrypt(parts, &mut self.outgoing)?;
            if count == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
            IoSlice::advance_slices(&mut parts, count);
        }
        let sent = try_send(&self.socket, &[IoSlice::new(&self.outgoing)])?;
        self.outgoing.drain(..sent);
        Ok(())
    }

    /// Whether [`Link::send_at_once`] has left bytes to be flushed.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Ends it, and wakes whoever waits for it.
    pub fn cut(&self) {
        // It may have ended already.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

/// Returns how many bytes the socket had room for.
fn try_send(socket: &TcpStream, parts: &[IoSlice<'_>]) -> io::Result<usize> {
    let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
    match sendmsg(socket, parts, &mut SendAncillaryBuffer::default(), flags) {
        Err(Errno::AGAIN | Errno::INTR) => Ok(0),
        sent => Ok(sent?),
    }
}

impl Session {
    /// Appends TLS records to `into`. Returns how many bytes of `parts` they hold.
    fn encrypt(&mut self, parts: &[IoSlice<'_>], into: &mut Vec<u8>) -> io::Result<usize> {
        let count = self.tls.writer().write_vectored(parts)?;
        while self.tls.wants_write() {
            self.tls.write_tls(into)?;
        }
        Ok(count)
    }

    /// None while more must come from the socket.
    fn decrypt(&mut self, into: &mut [u8]) -> io::Result<Option<usize>> {
        loop {
            match self.tls.reader().read(into) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                other => return other.map(Some),
            }
            if self.received.is_empty() {
                return Ok(None);
            }
            self.tls.read_tls(&mut self.received)?;
            self.tls.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

impl Read for Link {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Some(session) = &self.session else {
            return self.socket.read(into);
        };
        self.incoming.resize(READ_BYTES, 0);
        loop {
            if let Some(count) = session.lock().decrypt(into)? {
                return Ok(count);
            }
            match self.socket.read(&mut self.incoming)? {
                0 => return Ok(0),
                count => session.lock().received.extend(&self.incoming[..count]),
            }
        }
    }
}

impl Write for Link {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(session) = &self.session else {
            self.flush()?;
            return self.socket.write_vectored(parts);
        };
        let count = session.lock().encrypt(parts, &mut self.outgoing)?;
        self.flush()?;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        let sent = self.socket.write_all(&self.outgoing);
        self.outgoing.clear();
        sent
    }
}

/// Writes all parts, in as few calls as the stream allows.
pub(crate) fn write_all_vectored(
    stream: &mut impl Write,
    mut parts: &mut [IoSlice<'_>],
) -> io::Result<()> {
    IoSlice::advance_slices(&mut parts, 0);
    while !parts.is_empty() {
        match stream.write_vectored(parts) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(count) => IoSlice::advance_slices(&mut parts, count),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
