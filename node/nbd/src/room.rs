//! What the machine can spare for clients, and how one is told that it can spare nothing.

use crate::connection::Connection;
use crate::export::{BoxFuture, Export, ExportEntry, ExportInfo, Exports, Refusal, RefusalKind};
use std::future::ready;
use std::sync::Arc;

/// What the machine can spare for all clients together. It may change at any time. No call may block.
pub trait Room: Send + Sync + 'static {
    /// Why no client is taken beside so many, in words for its user; none if there is room.
    fn refusal(&self, clients: usize) -> Option<String>;

    /// Payload bytes that all connections share, beyond the 128 KiB that each has for itself.
    fn payload_bytes(&self) -> usize;
}

/// A machine of which no limit is known.
pub(crate) struct Unlimited;

impl Room for Unlimited {
    fn refusal(&self, _clients: usize) -> Option<String> {
        None
    }

    fn payload_bytes(&self) -> usize {
        usize::MAX
    }
}

/// What a client meets for which there is no room: every export is refused with these words.
pub(crate) struct NoRoom(pub String);

impl NoRoom {
    fn refusal(&self) -> Refusal {
        Refusal {
            kind: RefusalKind::Policy,
            message: self.0.clone(),
        }
    }
}

impl Exports for NoRoom {
    fn list(&self) -> Vec<ExportEntry> {
        Vec::new()
    }

    fn info<'a>(&'a self, _name: &'a str) -> BoxFuture<'a, Result<ExportInfo, Refusal>> {
        Box::pin(ready(Err(self.refusal())))
    }

    fn open<'a>(
        &'a self,
        _name: &'a str,
        _client: Connection,
    ) -> BoxFuture<'a, Result<Arc<dyn Export>, Refusal>> {
        Box::pin(ready(Err(self.refusal())))
    }
}
