//! The way in: one reader task for each lane, which cuts the stream into frames and hands them on.

use crate::budget::{BUFFER_BYTES, Share};
use crate::session::Session;
use crate::wire::{Class, LANE_BYTES, Next, Violation, decode_lane, next_frame};
use bytes::{Buf, BytesMut};
use quinn::RecvStream;
use std::sync::Arc;
use tokio::io::AsyncReadExt;
use tokio::task::JoinSet;

/// With less room than this left in its buffer, a reader takes a new one.
const ROOM_BYTES_MIN: usize = 8 << 10;

/// Takes the lanes that the peer opens on one connection, until the connection ends.
pub(crate) async fn accept_lanes(session: Arc<Session>, class: Class) {
    let mut readers = JoinSet::new();
    loop {
        let stream = tokio::select! {
            stream = session.streams(class).accept_uni() => stream,
            Some(_) = readers.join_next() => continue,
        };
        let Ok(stream) = stream else { return };
        let session = Arc::clone(&session);
        readers.spawn(async move {
            if let Err(violation) = read_lane(&session, class, stream).await {
                session.fail(violation);
            }
        });
    }
}

/// Reads frames until the stream or the session ends.
async fn read_lane(
    session: &Session,
    class: Class,
    mut stream: RecvStream,
) -> Result<(), Violation> {
    let mut buffer = BytesMut::with_capacity(ROOM_BYTES_MIN);
    while buffer.len() < LANE_BYTES {
        if !fill(&mut stream, &mut buffer).await {
            return Ok(());
        }
    }
    let mut header = [0; LANE_BYTES];
    buffer.copy_to_slice(&mut header);
    let lane = decode_lane(&header)?;
    session.receive_on(class, lane)?;
    let mut unfinished: Option<Share<'_>> = None;
    loop {
        let missing = loop {
            match next_frame(&mut buffer)? {
                Next::Frame(frame) => {
                    unfinished = None;
                    if !session.gate.deliver(session.id, lane, frame) {
                        return Ok(());
                    }
                }
                Next::Missing { bytes, frame_bytes } => {
                    if unfinished.is_none() && frame_bytes > BUFFER_BYTES {
                        unfinished = Some(session.budget.take(frame_bytes)?);
                    }
                    break bytes;
                }
            }
        };
        let room = buffer.capacity() - buffer.len();
        if room < missing {
            buffer.reserve(missing.max(BUFFER_BYTES));
        } else if room < ROOM_BYTES_MIN {
            buffer.reserve(BUFFER_BYTES);
        }
        if !fill(&mut stream, &mut buffer).await {
            return if buffer.is_empty() {
                Ok(())
            } else {
                Err(Violation::Truncated)
            };
        }
    }
}

/// Reads what is there, at least one byte; false at the end of the stream or of the connection.
async fn fill(stream: &mut RecvStream, buffer: &mut BytesMut) -> bool {
    matches!(stream.read_buf(buffer).await, Ok(count) if count > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_cut_at_any_byte() {
        let mut stream = Vec::new();
        for length in [0_usize, 1, 300] {
            stream.extend(crate::wire::encode_frame_header(length));
            stream.extend(vec![length as u8; length]);
        }
        let mut buffer = BytesMut::new();
        let mut frames = Vec::new();
        for byte in stream {
            buffer.extend_from_slice(&[byte]);
            while let Next::Frame(frame) = next_frame(&mut buffer).unwrap() {
                frames.push(frame.len());
            }
        }
        assert_eq!((frames, buffer.len()), (vec![0, 1, 300], 0));
    }
}
