//! Space that a repository in a folder sets aside. Deleting backups and pruning must write a lock and an index before they free anything.

use crate::error::Error;
use crate::repository::Repository;
use crate::task::blocking;
use isthmus_runtime::random;

const RESERVE: &str = "isthmus/reserve";
/// Holds the index of some 150,000 blobs.
const RESERVE_BYTES: usize = 8 << 20;

impl Repository {
    /// Writes the reserve if it is missing.
    pub(crate) async fn keep_reserve(&self) -> Result<(), Error> {
        if !self.store.is_folder() || !self.store.get_range(RESERVE, 0..1).await?.is_empty() {
            return Ok(());
        }
        // Random, because a file server may compress.
        let pieces = || (0..RESERVE_BYTES / 4096).flat_map(|_| random::<4096>());
        let data = blocking(move || Ok(Vec::from_iter(pieces()))).await?;
        self.store.put(RESERVE, data.into()).await
    }

    /// Runs work that frees space. If the store is too full for that, gives up the reserve and runs it again.
    pub(crate) async fn with_reserve<T, F>(&self, work: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        match work().await {
            Err(Error::Full(_)) => self.store.delete(RESERVE).await?,
            outcome => return outcome,
        }
        work().await.map_err(|error| match error {
            Error::Full(why) => Error::Invalid(format!(
                "the store is too full even to delete from it ({why}). Free some space beside the repository first"
            )),
            error => error,
        })
    }
}
