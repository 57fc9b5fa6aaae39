//! The way out. A frame is queued (`lanes`). Over QUIC a writer task for each lane takes it from there; over TLS `mixed` does.
//! What has queued up goes out in one piece.

use crate::handler::SendError;
use crate::lanes::Queue;
use crate::session::Session;
use crate::wire::{Lane, encode_lane};
use bytes::Bytes;
use quinn::WriteError;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::runtime::Handle;

/// Queues a frame on its lane.
pub(crate) fn send(
    session: &Arc<Session>,
    runtime: &Handle,
    lane: Lane,
    parts: impl AsRef<[Bytes]> + IntoIterator<Item = Bytes>,
) -> Result<(), SendError> {
    let bytes = session.lanes.push(lane, parts, |queue| {
        let session = Arc::clone(session);
        runtime.spawn(async move {
            // An error here is the end of the connection, which the session notices itself.
            if let Err(error) = write_lane(&session, lane, &queue).await {
                tracing::debug!(peer = %session.gate.node, ?lane, %error, "lane ends");
            }
        });
    })?;
    let counters = &session.gate.counters;
    counters.frames_sent.fetch_add(1, Ordering::Relaxed);
    counters
        .bytes_sent
        .fetch_add(bytes as u64, Ordering::Relaxed);
    Ok(())
}

async fn write_lane(session: &Session, lane: Lane, queue: &Queue) -> Result<(), WriteError> {
    let connection = session.streams(lane.class());
    let mut stream = connection.open_uni().await?;
    if lane == Lane::Control {
        // Before the calls on the same connection. Fails only with the stream.
        let _ = stream.set_priority(1);
    }
    let mut header = Some(Bytes::copy_from_slice(&encode_lane(lane)));
    let mut chunks = Vec::new();
    loop {
        chunks.extend(header.take());
        let Some(counted) = queue.take(&mut chunks) else {
            return Ok(());
        };
        if chunks.is_empty() {
            queue.filled().await;
            continue;
        }
        stream.write_all_chunks(&mut chunks).await?;
        session.lanes.has_gone(lane.class(), counted);
        chunks.clear();
    }
}
