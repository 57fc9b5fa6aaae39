//! How a client is told that the machine can spare nothing for it.

use crate::connection::Connection;
use crate::export::{Export, ExportEntry, ExportInfo, Exports, Refusal, RefusalKind};
use crate::future::BoxFuture;
use std::future::ready;
use std::sync::Arc;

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
