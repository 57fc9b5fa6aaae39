//! Marks tell all nodes and clusters of the damage that one of them has found. Each is a small object with the name of the damaged one.
//!
//! A mark that the store does not take is *unwritten*. It counts like the others, and the caller keeps it for later operations.

use crate::error::Error;
use crate::id::Id;
use crate::meter::Meter;
use crate::repository::Repository;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Marks packs and index files, so that later backups do not rely on them.
pub(crate) const DAMAGED: &str = "isthmus/damaged";
/// Marks backups that can't be restored completely, so that keep rules do not count them.
pub(crate) const BROKEN: &str = "isthmus/broken";

impl Repository {
    /// The same repository, with the [`Repository::unwritten_marks`] of earlier operations.
    pub fn with_unwritten_marks(&self, paths: BTreeSet<String>) -> Self {
        Self {
            unwritten_marks: Arc::new(Mutex::new(paths)),
            ..self.clone()
        }
    }

    /// The paths of the marks that the store has not taken. A check replaces them by its own; if it fails, the earlier ones still hold.
    pub fn unwritten_marks(&self) -> BTreeSet<String> {
        self.unwritten_marks.lock().clone()
    }

    /// Sorted.
    pub(crate) async fn marks(&self, folder: &str) -> Result<Vec<Id>, Error> {
        let files = self.store.list_files(folder).await?;
        let mut ids = self.unwritten_marks_in(folder);
        ids.extend(files.iter().filter(|it| it.bytes > 0).map(|it| it.id));
        Ok(Vec::from_iter(ids))
    }

    pub(crate) fn unwritten_marks_in(&self, folder: &str) -> BTreeSet<Id> {
        let id = |path: &String| Id::parse(path.strip_prefix(folder)?.strip_prefix('/')?);
        self.unwritten_marks.lock().iter().filter_map(id).collect()
    }

    /// Returns their paths.
    pub(crate) fn keep_unwritten(
        &self,
        folder: &str,
        ids: impl IntoIterator<Item = Id>,
    ) -> Vec<String> {
        let paths = Vec::from_iter(ids.into_iter().map(|id| format!("{folder}/{id}")));
        self.unwritten_marks.lock().extend(paths.iter().cloned());
        paths
    }

    /// After an error or a refused write, the remaining marks are unwritten. A refusal is no error.
    pub(crate) async fn mark(
        &self,
        folder: &str,
        ids: impl IntoIterator<Item = Id>,
        meter: &Meter,
    ) -> Result<(), Error> {
        for path in self.keep_unwritten(folder, ids) {
            match self.store.put(&path, Bytes::from_static(b"damaged")).await {
                Err(error) if error.forbids_writing() => break,
                written => written?,
            }
            self.unwritten_marks.lock().remove(&path);
            meter.tick();
        }
        Ok(())
    }

    pub(crate) async fn unmark(&self, folder: &str, id: Id) -> Result<(), Error> {
        match self.store.discard(&format!("{folder}/{id}")).await {
            Err(error) if error.forbids_writing() => Ok(()),
            discarded => discarded,
        }
    }
}
