//! A client with a deep queue of long writes, which sends them all without waiting for a reply.

use crate::nbd::endpoint::Endpoint;
use crate::nbd::{Session, request};
use crate::verify;
use std::time::Duration;

/// The size that a flooded volume needs.
pub const VOLUME_BYTES: u64 = WRITES << 20;
/// The writes of one flood: 6 MiB, more than an eighth of the smallest journal.
const WRITES: u64 = 12;
const WRITE_BYTES: usize = 500 << 10;

/// An open volume.
pub struct Flood {
    session: Session,
}

impl Flood {
    /// Opens the volume. `limit` bounds that, and each reply.
    ///
    /// # Panics
    /// If it is not served in time.
    #[must_use]
    pub fn open(endpoint: &Endpoint, volume: &str, limit: Duration) -> Flood {
        let mut session = verify::open(endpoint, volume, limit);
        session.set_patience(limit).expect("the socket is open");
        Flood { session }
    }

    /// Sends the writes. They are scattered, so that all of them pass the journal.
    ///
    /// # Panics
    /// If the connection fails.
    pub fn send(&mut self) {
        for number in 0..WRITES {
            let (data, bytes) = (vec![number as u8 + 1; WRITE_BYTES], WRITE_BYTES as u32);
            let sent = (self.session).send(request::WRITE, 0, number, offset(number), bytes, &data);
            sent.expect("the node reads the request");
        }
    }

    /// Waits for all replies, and reads the writes back.
    ///
    /// # Panics
    /// If a write fails, is not answered in time, or reads back differently.
    pub fn finish(mut self) {
        for _ in 0..WRITES {
            let reply = self.session.receive().expect("every write is answered");
            assert_eq!(reply.error, 0, "write {}", reply.cookie);
        }
        let mut data = vec![0; WRITE_BYTES];
        for number in 0..WRITES {
            let read = self.session.read(offset(number), &mut data);
            read.expect("the volume is readable");
            assert!(data.iter().all(|byte| *byte == number as u8 + 1));
        }
        self.session.close();
    }
}

fn offset(number: u64) -> u64 {
    ((number * 5 % WRITES) << 20) + 4096
}
