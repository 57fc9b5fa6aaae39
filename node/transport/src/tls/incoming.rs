//! The read buffer of a TLS connection. Records are decrypted where they arrived, and their contents close up to form whole frames.
//!
//! ```text
//!   | frames handed on | plain | gap | incomplete record | room |
//! ```
//!
//! All parts are views of one allocation, so joining and splitting them copies nothing.

use super::records::{CONTENT_BYTES_MAX, OVERHEAD_BYTES, RECORD_BYTES_MAX, Records};
use bytes::BytesMut;
use std::io;
use std::mem::take;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, ReadBuf};

/// A new buffer has this much room for further frames, unless it is for a long one.
const AHEAD_BYTES: usize = 132 << 10;
/// A frame of at least this length gets a buffer of its own, and ends at a page boundary. Direct I/O then needs no copy of its blocks.
const LONG_BYTES_MIN: usize = 128 << 10;
const PAGE_BYTES: usize = 4096;

/// Everything behind the decrypted bytes.
pub(super) struct Incoming {
    sealed: BytesMut,
    /// The bytes at the front of `sealed` that the headers and tags of earlier records have left unused.
    gap: usize,
    /// The length that `plain` must reach before anything is taken from it, if known.
    pub(super) expected_bytes: usize,
}

impl Incoming {
    pub(super) fn new(sealed: BytesMut) -> Incoming {
        Incoming {
            sealed,
            gap: 0,
            expected_bytes: 0,
        }
    }

    /// Reads once, and returns how many bytes came.
    pub(super) fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        plain: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        self.make_room(plain);
        let mut room = ReadBuf::uninit(self.sealed.spare_capacity_mut());
        ready!(Pin::new(stream).poll_read(context, &mut room))?;
        let bytes = room.filled().len();
        // SAFETY: so many bytes of the spare capacity were just filled.
        unsafe { self.sealed.set_len(self.sealed.len() + bytes) };
        Poll::Ready(Ok(bytes))
    }

    /// Decrypts all whole records, and extends `plain` by their contents.
    pub(super) fn open(
        &mut self,
        records: &mut Records,
        plain: &mut BytesMut,
    ) -> Result<(), rustls::Error> {
        let mut opened = plain.len();
        plain.unsplit(take(&mut self.sealed));
        let outcome = loop {
            match records.open(&mut plain[opened..], self.gap) {
                Ok(Some(record)) => {
                    opened += record.content_bytes;
                    self.gap += record.record_bytes - record.content_bytes;
                }
                rest => break rest.map(drop),
            }
        };
        if opened + self.gap == plain.len() {
            plain.truncate(opened);
            self.gap = 0;
        }
        self.sealed = plain.split_off(opened);
        outcome
    }

    /// Moves to a new buffer unless the rest of the expected frame fits. So a long frame moves at its start, while that is cheap.
    fn make_room(&mut self, plain: &mut BytesMut) {
        let missing = self.expected_bytes.saturating_sub(plain.len());
        // The record with the frame's last byte may go on with other frames.
        let needed = missing + missing / CONTENT_BYTES_MAX * OVERHEAD_BYTES + RECORD_BYTES_MAX;
        let incomplete = &self.sealed[self.gap..];
        if self.sealed.capacity() - self.gap >= needed {
            return;
        }
        let is_long = self.expected_bytes >= LONG_BYTES_MIN;
        // The slack covers records that are not full.
        let slack = match is_long {
            true => 2 * PAGE_BYTES,
            // If the next frames are as long as this one, the buffer ends soon after one of them, and the next move is cheap too.
            false => AHEAD_BYTES - AHEAD_BYTES % self.expected_bytes.max(1) + RECORD_BYTES_MAX,
        };
        let bytes = plain.len() + needed + slack;
        let mut buffer = BytesMut::with_capacity(bytes);
        if is_long {
            let end = buffer.as_ptr().addr() + self.expected_bytes;
            buffer = buffer.split_off(end.wrapping_neg() % PAGE_BYTES);
        }
        buffer.extend_from_slice(plain);
        buffer.extend_from_slice(incomplete);
        (self.sealed, self.gap) = (buffer.split_off(plain.len()), 0);
        *plain = buffer;
    }
}
