//! The backups that clients read in ranges. Opening one loads the repository's index, so it stays open between requests.

use isthmus_catalog::RepositorySettings;
use isthmus_repository::{Error, RangeReader};
use isthmus_runtime::{Instant, Task};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Each keeps 16 MiB of chunks and a scratch file.
const OPEN_MAX: usize = 8;
const IDLE_MAX: Duration = Duration::from_secs(600);

/// None until the backup is open, or has failed to open.
pub type Opening = watch::Receiver<Option<Result<Arc<RangeReader>, Error>>>;

/// A volume in a backup.
#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    /// New credentials open the backup anew.
    pub settings: RepositorySettings,
    pub backup: String,
    pub volume: String,
}

/// The most recently used last.
#[derive(Default)]
pub struct OpenBackups(Mutex<VecDeque<Entry>>);

struct Entry {
    key: Key,
    used_at: Instant,
    opening: Opening,
    /// Dropping it stops the opening.
    _task: Task<()>,
}

impl OpenBackups {
    /// The known opening, or else the one that `begin` starts.
    pub fn get_or_begin(
        &self,
        key: Key,
        begin: impl FnOnce(Key) -> Result<(Opening, Task<()>), Error>,
    ) -> Result<Opening, Error> {
        let mut all = self.0.lock();
        let known = all.iter().position(|it| it.key == key);
        let (opening, _task) = match known.and_then(|at| all.remove(at)) {
            Some(Entry { opening, _task, .. }) => (opening, _task),
            None => begin(key.clone())?,
        };
        all.push_back(Entry {
            key,
            used_at: Instant::now(),
            opening: opening.clone(),
            _task,
        });
        if all.len() > OPEN_MAX {
            all.pop_front();
        }
        Ok(opening)
    }

    /// The next request opens it anew.
    pub fn close(&self, opening: &Opening) {
        self.0.lock().retain(|it| !it.opening.same_channel(opening));
    }

    /// Closes those that nobody has read for a while.
    pub fn close_idle(&self) {
        self.0.lock().retain(|it| it.used_at.elapsed() < IDLE_MAX);
    }
}
