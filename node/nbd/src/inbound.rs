//! What comes from a client. Headers and short payloads are parts of one read buffer; long payloads are read into their own memory.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const BUFFER_BYTES: usize = 64 << 10;

/// Shorter payloads are copied out of the buffer.
const PAYLOAD_SHARED_BYTES_MIN: usize = 4 << 10;
/// A payload that shares a buffer keeps all of it allocated. Beyond this much waste, and a quarter of the payloads, they are copied too.
const WASTED_BYTES_MAX: usize = 2 * BUFFER_BYTES;

/// Behind a payload of at least this many bytes another one is likely, so the next read takes little more than a header:
/// what is not buffered need not be copied out of the buffer. Small requests are better read many at a time.
const PAYLOAD_LARGE_BYTES: usize = 32 << 10;
const FILL_AFTER_LARGE_BYTES: usize = 512;

/// A payload of at least this many bytes starts at a page boundary, so that direct I/O needs no copy of it.
const PAYLOAD_ALIGNED_BYTES_MIN: usize = 128 << 10;
const PAGE_BYTES: usize = 4096;

/// A buffered reader. All its calls but [`Inbound::ended`] leave the stream unusable when they fail or are dropped.
pub(crate) struct Inbound<R> {
    stream: R,
    /// The unread bytes.
    buffer: BytesMut,
    /// How much the next read may bring.
    fill_bytes: usize,
    /// The room that a header's read wants behind it: the last payload's length, if that was shared.
    expected_bytes: usize,
    /// The bytes of the buffers that were left to payloads, less what the payloads since then justify.
    wasted_bytes: usize,
}

impl<R: AsyncRead + Unpin> Inbound<R> {
    pub(crate) fn new(stream: R) -> Inbound<R> {
        Inbound {
            stream,
            buffer: BytesMut::with_capacity(BUFFER_BYTES),
            fill_bytes: BUFFER_BYTES,
            expected_bytes: 0,
            wasted_bytes: 0,
        }
    }

    /// The next `N` bytes; none when the stream ended right before them.
    pub(crate) async fn header<const N: usize>(&mut self) -> io::Result<Option<[u8; N]>> {
        const {
            assert!(
                N <= FILL_AFTER_LARGE_BYTES,
                "a header fits the smallest read"
            )
        };
        while self.buffer.len() < N {
            if self.fill(N + self.expected_bytes).await? == 0 {
                return if self.buffer.is_empty() {
                    Ok(None)
                } else {
                    Err(io::ErrorKind::UnexpectedEof.into())
                };
            }
        }
        let mut header = [0; N];
        self.buffer.copy_to_slice(&mut header);
        Ok(Some(header))
    }

    /// The next `length` bytes. The caller bounds `length`.
    pub(crate) async fn payload(&mut self, length: usize) -> io::Result<Bytes> {
        let shares = (PAYLOAD_SHARED_BYTES_MIN..PAYLOAD_LARGE_BYTES).contains(&length)
            && self.wasted_bytes <= WASTED_BYTES_MAX;
        let justified = length / 4 + if shares { length } else { 0 };
        self.wasted_bytes = self.wasted_bytes.saturating_sub(justified);
        if !shares {
            return self.unshared_payload(length).await;
        }
        (self.fill_bytes, self.expected_bytes) = (BUFFER_BYTES, length);
        while self.buffer.len() < length {
            if self.fill(length).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(self.buffer.split_to(length).freeze())
    }

    async fn unshared_payload(&mut self, length: usize) -> io::Result<Bytes> {
        let mut payload = if length >= PAYLOAD_ALIGNED_BYTES_MIN {
            let mut memory = BytesMut::with_capacity(length + PAGE_BYTES);
            memory.split_off(memory.as_ptr().addr().wrapping_neg() % PAGE_BYTES)
        } else {
            BytesMut::with_capacity(length)
        };
        let buffered = length.min(self.buffer.len());
        payload.extend_from_slice(&self.buffer[..buffered]);
        self.buffer.advance(buffered);
        let mut rest = payload.limit(length - buffered);
        while rest.has_remaining_mut() {
            if self.stream.read_buf(&mut rest).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let payload = rest.into_inner();
        assert_eq!(payload.len(), length, "a payload is as long as announced");
        self.expected_bytes = 0;
        self.fill_bytes = if length >= PAYLOAD_LARGE_BYTES {
            FILL_AFTER_LARGE_BYTES
        } else {
            BUFFER_BYTES
        };
        Ok(payload.freeze())
    }

    /// Throws the next `length` bytes away, in constant memory.
    pub(crate) async fn discard(&mut self, mut length: u64) -> io::Result<()> {
        self.fill_bytes = BUFFER_BYTES;
        loop {
            let buffered = self.buffer.len();
            let taken = usize::try_from(length).map_or(buffered, |length| buffered.min(length));
            self.buffer.advance(taken);
            length -= taken as u64;
            if length == 0 {
                return Ok(());
            }
            if self.fill(BUFFER_BYTES).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Passes all that comes to `there`, until the stream's end.
    pub(crate) async fn pass_on<W: AsyncWrite + Unpin>(
        &mut self,
        there: &mut W,
        on_input: impl Fn(),
    ) -> io::Result<()> {
        self.fill_bytes = BUFFER_BYTES;
        loop {
            if self.buffer.is_empty() && self.fill(BUFFER_BYTES).await? == 0 {
                return Ok(());
            }
            on_input();
            there.write_all(&self.buffer).await?;
            self.buffer.clear();
            there.flush().await?;
        }
    }

    /// Waits for the stream's end, as long as the client sends nothing. What it sends is kept, and ends the watch:
    /// then this never returns. May be dropped at any time without loss.
    pub(crate) async fn ended(&mut self) {
        if self.buffer.is_empty() && self.fill(1).await.unwrap_or(0) == 0 {
            return;
        }
        std::future::pending::<()>().await;
    }

    /// One read, into a buffer that can hold `wanted` unread bytes. Gives 0 at the stream's end.
    async fn fill(&mut self, wanted: usize) -> io::Result<usize> {
        let unread = self.buffer.len();
        assert!(unread < wanted, "a fill has room: {unread} of {wanted}");
        // Unless payloads still share the buffer, it is used again from its start.
        let is_reclaimed = unread == 0 && self.buffer.try_reclaim(BUFFER_BYTES);
        if !is_reclaimed && !self.buffer.try_reclaim(wanted - unread) {
            let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
            buffer.extend_from_slice(&self.buffer);
            self.buffer = buffer;
            self.wasted_bytes += BUFFER_BYTES;
        }
        let mut room = (&mut self.buffer).limit(self.fill_bytes);
        self.stream.read_buf(&mut room).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::duplex;

    const HEADER_BYTES: usize = 28;

    /// Sends requests with payloads of these lengths through a pipe that holds `pipe_bytes`. Returns the payloads, all still held.
    async fn receive(lengths: &[usize], pipe_bytes: usize) -> Vec<Bytes> {
        let bytes = lengths.iter().map(|it| HEADER_BYTES + it).sum();
        let sent = Bytes::from_iter((0..bytes).map(|it| (it % 251) as u8));
        let ((mut client, server), mut expected) = (duplex(pipe_bytes), sent.clone());
        tokio::spawn(async move { client.write_all(&sent).await });
        let (mut inbound, mut payloads) = (Inbound::new(server), Vec::new());
        for &length in lengths {
            let header = inbound.header::<HEADER_BYTES>().await.unwrap().unwrap();
            assert_eq!(header, expected.split_to(HEADER_BYTES)[..]);
            let payload = inbound.payload(length).await.unwrap();
            payloads.push((payload, expected.split_to(length)));
        }
        assert!(inbound.header::<1>().await.unwrap().is_none());
        assert!(payloads.iter().all(|(got, expected)| got == expected));
        payloads.into_iter().map(|it| it.0).collect()
    }

    #[tokio::test]
    async fn payloads_stay_intact_however_the_stream_is_cut() {
        let lengths = [4096, 512, 32_767, 0, 4096, 32_768, 4095, 70_000, 8192, 8192].repeat(9);
        for pipe_bytes in [7, 4124, 5000, 1 << 20] {
            receive(&lengths, pipe_bytes).await;
        }
    }

    #[tokio::test]
    async fn only_payloads_of_a_block_or_more_share_the_buffer() {
        let payloads = receive(&[4096, 4096, 4095, 32_768], 1 << 20).await;
        let is_shared = Vec::from_iter(payloads.iter().map(|it| !it.is_unique()));
        assert_eq!(is_shared, [true, true, false, false]);
    }

    #[tokio::test]
    async fn long_payloads_start_at_a_page_boundary() {
        let payloads = receive(&[128 << 10, (128 << 10) + 512, 1 << 20], 5000).await;
        assert!(
            payloads
                .iter()
                .all(|it| it.as_ptr().addr() % PAGE_BYTES == 0)
        );
    }

    /// How many of 1,000 held blocks share a buffer, with so many other bytes behind each.
    async fn sharing_blocks(gap_bytes: usize) -> usize {
        let sent = vec![0; 1000 * (4096 + gap_bytes)];
        let (mut inbound, mut held, mut sharing) = (Inbound::new(&sent[..]), Vec::new(), 0);
        for _ in 0..1000 {
            let payload = inbound.payload(4096).await.unwrap();
            sharing += usize::from(!payload.is_unique());
            held.push(payload);
            inbound.discard(gap_bytes as u64).await.unwrap();
        }
        sharing
    }

    #[tokio::test]
    async fn rare_writes_among_other_requests_do_not_hold_a_buffer_each() {
        assert_eq!(sharing_blocks(HEADER_BYTES).await, 1000);
        let held_bytes = sharing_blocks(BUFFER_BYTES).await * (BUFFER_BYTES - 4096);
        assert!(held_bytes <= 1000 * 4096 / 4 + 4 * BUFFER_BYTES);
    }

    #[tokio::test]
    async fn a_stream_that_ends_within_a_shared_payload_is_an_error() {
        let error = Inbound::new(&[0; 4000][..]).payload(4096).await;
        assert_eq!(error.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
