//! What waits to be sent in a session. Over QUIC each lane has a queue; a TLS connection has one queue for all its lanes.

use crate::handler::SendError;
use crate::wire::{
    Class, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, Lane, encode_frame_header, encode_mixed_header,
};
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

/// What each queued frame counts for besides its bytes, so that frames without content are bounded, too.
const FRAME_OVERHEAD_BYTES: usize = 64;
const HEADERS_PER_ALLOCATION: usize = 64;

/// The lanes on which this node has sent in a session.
pub(crate) struct Lanes {
    open: Mutex<Open>,
    /// By class: the queue of a connection that carries many lanes.
    mixed: [Option<Arc<Queue>>; 3],
    /// By class: none can fill the others' place.
    queued_bytes: [AtomicUsize; 3],
    queued_bytes_max: [usize; 3],
}

struct Open {
    queues: BTreeMap<Lane, Arc<Queue>>,
    ended: bool,
}

/// Frames that wait to be sent.
#[derive(Default)]
pub(crate) struct Queue {
    waiting: Mutex<Waiting>,
    filled: Notify,
}

/// A frame in the queue of a connection that carries many lanes.
#[derive(Clone, Copy)]
pub(crate) struct Queued {
    pub(crate) lane: Lane,
    /// How many of the queue's chunks it has.
    pub(crate) chunks: usize,
    /// What it counts for.
    pub(crate) counted: usize,
}

#[derive(Default)]
struct Waiting {
    chunks: Vec<Bytes>,
    frames: Vec<Queued>,
    /// What the frames count for.
    bytes: usize,
    ended: bool,
    /// Room for the next headers.
    headers: BytesMut,
}

impl Waiting {
    fn mixed_header(&mut self, lane: Lane, bytes: usize) -> Bytes {
        let header = encode_mixed_header(lane, bytes);
        if self.headers.capacity() < header.len() {
            self.headers.reserve(HEADERS_PER_ALLOCATION * header.len());
        }
        self.headers.extend_from_slice(&header);
        self.headers.split().freeze()
    }
}

impl Lanes {
    /// `mixed`: the classes whose connection carries many lanes.
    pub(crate) fn new(queued_bytes_max: [usize; 3], mixed: [bool; 3]) -> Lanes {
        Lanes {
            mixed: mixed.map(|mixed| mixed.then(Arc::default)),
            open: Mutex::new(Open {
                queues: BTreeMap::new(),
                ended: false,
            }),
            queued_bytes: Default::default(),
            queued_bytes_max,
        }
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        Class::ALL
            .map(|class| self.queued_bytes_of(class))
            .iter()
            .sum()
    }

    pub(crate) fn queued_bytes_of(&self, class: Class) -> usize {
        self.queued_bytes[class.index()].load(Ordering::Relaxed)
    }

    /// Queues a frame and gives its length. The first one of a lane that is a stream calls `start_writer`.
    pub(crate) fn push(
        &self,
        lane: Lane,
        parts: impl AsRef<[Bytes]> + IntoIterator<Item = Bytes>,
        start_writer: impl FnOnce(Arc<Queue>),
    ) -> Result<usize, SendError> {
        let bytes: usize = parts.as_ref().iter().map(Bytes::len).sum();
        if bytes > FRAME_BYTES_MAX {
            return Err(SendError::TooLong { bytes });
        }
        let class = lane.class().index();
        let mixed = &self.mixed[class];
        let queue = match mixed {
            Some(queue) => Arc::clone(queue),
            None => self.queue(lane, start_writer)?,
        };
        let counted = bytes + FRAME_HEADER_BYTES + FRAME_OVERHEAD_BYTES;
        let queued_bytes = &self.queued_bytes[class];
        if queued_bytes.fetch_add(counted, Ordering::Relaxed) + counted
            > self.queued_bytes_max[class]
        {
            queued_bytes.fetch_sub(counted, Ordering::Relaxed);
            return Err(SendError::Full);
        }
        let mut waiting = queue.waiting.lock();
        if waiting.ended {
            return Err(SendError::SessionOver);
        }
        let before = waiting.chunks.len();
        let header = match mixed {
            Some(_) => waiting.mixed_header(lane, bytes),
            None => Bytes::copy_from_slice(&encode_frame_header(bytes)),
        };
        waiting.chunks.push(header);
        waiting
            .chunks
            .extend(parts.into_iter().filter(|part| !part.is_empty()));
        waiting.bytes += counted;
        if mixed.is_some() {
            let chunks = waiting.chunks.len() - before;
            waiting.frames.push(Queued {
                lane,
                chunks,
                counted,
            });
        }
        drop(waiting);
        if before == 0 {
            queue.filled.notify_one();
        }
        Ok(bytes)
    }

    fn queue(
        &self,
        lane: Lane,
        start_writer: impl FnOnce(Arc<Queue>),
    ) -> Result<Arc<Queue>, SendError> {
        let mut open = self.open.lock();
        if open.ended {
            return Err(SendError::SessionOver);
        }
        if let Some(queue) = open.queues.get(&lane) {
            return Ok(Arc::clone(queue));
        }
        let queue = Arc::new(Queue::default());
        open.queues.insert(lane, Arc::clone(&queue));
        drop(open);
        start_writer(Arc::clone(&queue));
        Ok(queue)
    }

    /// The queue of a class whose connection carries many lanes.
    pub(crate) fn mixed(&self, class: Class) -> Option<Arc<Queue>> {
        self.mixed[class.index()].clone()
    }

    /// Frames that count for so much are with the kernel: there is room for others.
    pub(crate) fn has_gone(&self, class: Class, counted: usize) {
        self.queued_bytes[class.index()].fetch_sub(counted, Ordering::Relaxed);
    }

    /// Drops what is queued, and lets the writers end.
    pub(crate) fn end(&self) {
        let mut open = self.open.lock();
        open.ended = true;
        for queue in mem::take(&mut open.queues).values() {
            queue.end();
        }
        for queue in self.mixed.iter().flatten() {
            queue.end();
        }
    }
}

impl Queue {
    /// Moves what waits to the end of `chunks`; gives what it counts for, nothing once the session is over.
    pub(crate) fn take(&self, chunks: &mut impl Extend<Bytes>) -> Option<usize> {
        self.take_frames(chunks, &mut Vec::new())
    }

    /// The same, and replaces `frames` by the frames that these chunks make up.
    pub(crate) fn take_frames(
        &self,
        chunks: &mut impl Extend<Bytes>,
        frames: &mut Vec<Queued>,
    ) -> Option<usize> {
        let mut waiting = self.waiting.lock();
        if waiting.ended {
            return None;
        }
        chunks.extend(waiting.chunks.drain(..));
        frames.clear();
        mem::swap(frames, &mut waiting.frames);
        Some(mem::take(&mut waiting.bytes))
    }

    /// Waits until there may be something to take.
    pub(crate) async fn filled(&self) {
        self.filled.notified().await;
    }

    fn end(&self) {
        let mut waiting = self.waiting.lock();
        waiting.ended = true;
        waiting.chunks = Vec::new();
        drop(waiting);
        self.filled.notify_one();
    }
}
