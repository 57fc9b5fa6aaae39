//! Marks tell all nodes and clusters of the damage that one of them has found. Each is a small object with the name of the damaged one.

use crate::error::Error;
use crate::id::Id;
use crate::repository::Repository;
use bytes::Bytes;

/// Marks packs and index files, so that later backups do not rely on them.
pub(crate) const DAMAGED: &str = "isthmus/damaged";
/// Marks backups that can't be restored completely, so that keep rules do not count them.
pub(crate) const BROKEN: &str = "isthmus/broken";

impl Repository {
    /// Sorted.
    pub(crate) async fn marks(&self, folder: &str) -> Result<Vec<Id>, Error> {
        let files = self.store.list_files(folder).await?;
        Ok(files
            .iter()
            .filter(|it| it.bytes > 0)
            .map(|it| it.id)
            .collect())
    }

    /// A read-only store gets no marks, and no later backups either.
    pub(crate) async fn mark(&self, folder: &str, id: Id) -> Result<(), Error> {
        match self
            .store
            .put(&format!("{folder}/{id}"), Bytes::from_static(b"damaged"))
            .await
        {
            Err(Error::ReadOnly(_) | Error::Refused(_) | Error::Unsupported(_)) => Ok(()),
            written => written,
        }
    }

    pub(crate) async fn unmark(&self, folder: &str, id: Id) -> Result<(), Error> {
        match self.store.discard(&format!("{folder}/{id}")).await {
            Err(error) if error.forbids_writing() => Ok(()),
            discarded => discarded,
        }
    }
}
