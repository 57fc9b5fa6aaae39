//! One TLS connection that carries the frames of many lanes: one task sends all that has queued up in one go, and takes what comes.

use crate::backlog::Backlog;
use crate::buffers::Buffer;
use crate::lanes::{Queue, Queued};
use crate::session::Session;
use crate::tls::{CONTENT_BYTES_MAX, SEALED_BYTES_MAX, TlsSocket};
use crate::wire::{Class, NextMixed, Violation, next_mixed_frame};
use bytes::Bytes;
use std::collections::VecDeque;
use std::io;
use std::pin::pin;

/// Why a connection came to its end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum End {
    #[error("{0}")]
    Lost(#[from] io::Error),
    #[error("{0}")]
    Violation(#[from] Violation),
    #[error("the other side closed it")]
    Closed,
    #[error("the session ended")]
    Over,
}

/// What was taken from the queue and is not sealed yet.
#[derive(Default)]
struct Taken {
    chunks: VecDeque<Bytes>,
    /// What its frames count for.
    counted: usize,
    frames: Vec<Queued>,
    backlog: Backlog,
}

impl Taken {
    /// Takes the frames to send next: all that wait if they are few, else a fair selection.
    fn refill(&mut self, queue: &Queue) -> Result<(), End> {
        let counted = queue.take_frames(&mut self.chunks, &mut self.frames);
        self.counted = counted.ok_or(End::Over)?;
        if !self.backlog.is_empty() || (self.counted > SEALED_BYTES_MAX && self.frames.len() > 1) {
            self.backlog.add(&self.frames, &mut self.chunks);
            self.counted = self.backlog.take(SEALED_BYTES_MAX, &mut self.chunks);
        }
        Ok(())
    }
}

/// Moves frames both ways until the connection or the session ends.
pub(crate) async fn carry(
    session: &Session,
    class: Class,
    mut tls: Box<TlsSocket>,
    queue: &Queue,
) -> End {
    match tls.limit_unsent() {
        // Only bytes in flight can then fill the buffer, and the host's window bounds those.
        Ok(()) if class == Class::Write => Buffer::Send.enlarge(tls.socket()),
        Ok(()) => {}
        Err(error) => {
            tracing::debug!(%error, "the kernel may queue megabytes ahead of a quiet volume");
        }
    }
    if class == Class::Resync {
        tls.pace();
    }
    let mut taken = Taken::default();
    let retransmits = &session.retransmits[class.index()];
    let mut over = pin!(session.over());
    loop {
        retransmits.look_if_asked(tls.socket());
        let turn = deliver(session, class, &mut tls)
            .and_then(|()| send(session, class, &mut tls, queue, &mut taken));
        if let Err(end) = turn {
            return end;
        }
        let sending = tls.is_sending();
        let came = tokio::select! {
            biased;
            came = tls.exchange() => came,
            () = queue.filled(), if !sending => Ok(true),
            // Whoever reads nothing must not hold up the end, nor the session after it.
            () = &mut over, if sending => return End::Over,
        };
        match came {
            Ok(true) => {}
            Ok(false) => return End::Closed,
            Err(error) => return End::Lost(error),
        }
    }
}

/// Hands on the frames that are whole.
fn deliver(session: &Session, class: Class, tls: &mut TlsSocket) -> Result<(), End> {
    loop {
        match next_mixed_frame(&mut tls.plain)? {
            NextMixed::Frame(lane, frame) => {
                if lane.class() != class {
                    return Err(Violation::WrongConnection.into());
                }
                if !session.gate.deliver(session.id, lane, frame) {
                    return Err(End::Over);
                }
            }
            NextMixed::Missing { bytes } => {
                // At most one frame is unfinished here, so that what a peer can announce is bounded.
                tls.expect(bytes);
                return Ok(());
            }
        }
    }
}

/// Seals and sends what has queued up, as long as the kernel takes it.
fn send(
    session: &Session,
    class: Class,
    tls: &mut TlsSocket,
    queue: &Queue,
    taken: &mut Taken,
) -> Result<(), End> {
    loop {
        tls.send_at_once()?;
        if tls.is_sending() {
            return Ok(());
        }
        if taken.chunks.is_empty() {
            session
                .lanes
                .has_gone(class, std::mem::take(&mut taken.counted));
            taken.refill(queue)?;
            if taken.chunks.is_empty() {
                return Ok(());
            }
        }
        seal(tls, &mut taken.chunks)?;
    }
}

/// Seals about [`SEALED_BYTES_MAX`] of the next chunks, which are still in the processor's cache when the kernel copies them.
fn seal(tls: &mut TlsSocket, chunks: &mut VecDeque<Bytes>) -> io::Result<()> {
    let mut room = SEALED_BYTES_MAX;
    tls.seal_parts(std::iter::from_fn(|| {
        let first = chunks.front_mut().filter(|_| room > 0)?;
        // A short remainder is not worth another system call.
        let part = match first.len() > room + CONTENT_BYTES_MAX {
            true => first.split_to(room),
            false => chunks.pop_front()?,
        };
        room = room.saturating_sub(part.len());
        Some(part)
    }))
}
