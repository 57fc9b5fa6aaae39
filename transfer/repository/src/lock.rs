//! restic's locks. Their age is judged by the store's clock alone.

use crate::error::Error;
use crate::id::Id;
use crate::object::Object;
use crate::repository::Repository;
use crate::task::detached;
use bytes::Bytes;
use isthmus_runtime::{Task, now_ms, process};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Mutex;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(4 * 60);
const STALE_MS: i64 = 30 * 60_000;
/// We stop trusting our own lock before others may ignore it.
const TRUSTED_MS: i64 = 25 * 60_000;
const FILE_BYTES_MAX: u64 = 64 << 10;
const LISTINGS_MAX: usize = 10;

/// restic removes a lock with its own host name if it sees no such process. So ours is a name that nobody else has.
fn hostname() -> String {
    format!("isthmus-{:012x}", process().token >> 16)
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct LockFile {
    time: String,
    exclusive: bool,
    hostname: String,
    username: String,
    pid: i64,
    isthmus_owner: Option<String>,
}

/// A lock that is renewed until it is released, or its last clone is dropped.
#[derive(Clone)]
pub(crate) struct Lock(Arc<Held>);

struct Held {
    repository: Repository,
    is_exclusive: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The file that holds the lock. None once the lock is lost or released.
    current: Option<Id>,
    /// All our files that may exist.
    written: Vec<Id>,
}

impl Lock {
    pub async fn shared(repository: &Repository) -> Result<Self, Error> {
        detached(Self::acquire(repository.clone(), false)).await
    }

    pub async fn exclusive(repository: &Repository) -> Result<Self, Error> {
        detached(Self::acquire(repository.clone(), true)).await
    }

    /// Renews the lock, and fails unless it has been held without a gap. Returns the store's time in ms.
    pub async fn confirm(&self) -> Result<i64, Error> {
        let held = self.0.clone();
        detached(async move { held.renew().await }).await
    }

    /// Writes an object. If the caller is dropped, the lock stays until the write has ended.
    pub async fn put(&self, path: String, data: Bytes) -> Result<(), Error> {
        let held = self.0.clone();
        detached(async move { held.repository.store.put(&path, data).await }).await
    }

    /// Releases the lock after the work that it covered.
    pub async fn release<T>(self, outcome: Result<T, Error>) -> Result<T, Error> {
        const WAIT_MAX: Duration = Duration::from_secs(3);
        let removal = Task::detached(async move {
            let mut state = self.0.state.lock().await;
            state.current = None;
            remove(
                self.0.repository.clone(),
                std::mem::take(&mut state.written),
            )
            .await;
        });
        let _ = isthmus_runtime::timeout(WAIT_MAX, removal).await;
        outcome
    }

    async fn acquire(repository: Repository, is_exclusive: bool) -> Result<Self, Error> {
        let lock = Self(Arc::new(Held {
            repository,
            is_exclusive,
            state: Mutex::default(),
        }));
        if let Err(error) = lock.0.take().await {
            return lock.release(Err(error)).await;
        }
        isthmus_runtime::detach(keep(Arc::downgrade(&lock.0)));
        Ok(lock)
    }
}

impl Repository {
    /// Removes the locks of the jobs that `is_finished` names, as [`crate::LockOwner::is_finished`] does. Takes no lock.
    ///
    /// # Errors
    /// If the store can't be used.
    pub async fn remove_locks(&self, is_finished: impl Fn(&str) -> bool) -> Result<(), Error> {
        for lock in self.store.list("locks").await? {
            if lock.bytes == 0 || Id::parse(&lock.name).is_none() {
                continue;
            }
            let path = format!("locks/{}", lock.name);
            let owner = match self.load::<LockFile>(path.clone(), FILE_BYTES_MAX).await {
                Ok(file) => file.and_then(|it| it.isthmus_owner),
                Err(Error::Unreadable { .. }) => None,
                Err(error) => return Err(error),
            };
            if owner.is_some_and(|it| is_finished(&it)) {
                self.store.discard(&path).await?;
            }
        }
        Ok(())
    }
}

impl Held {
    /// Of two clients that each write and then list, at least one sees the other.
    async fn take(&self) -> Result<(), Error> {
        let mut state = self.state.lock().await;
        let ours = self.write(&mut state).await?;
        for _ in 0..LISTINGS_MAX {
            let locks = self.repository.store.list("locks").await?;
            let now_ms = modified_ms(&locks, ours).ok_or(Error::LockLost)?;
            let mut is_complete = true;
            // An empty file is a failed upload, or a released lock. restic ignores those too.
            for lock in &locks {
                if Id::parse(&lock.name).is_some_and(|id| id != ours) && lock.bytes > 0 {
                    is_complete &= self.examine(lock, now_ms).await?;
                }
            }
            if is_complete {
                state.current = Some(ours);
                return Ok(());
            }
        }
        Err(Error::LockLost)
    }

    /// Fails if another lock conflicts with ours, and removes it if it is abandoned. False if it vanished: it may have a successor.
    async fn examine(&self, lock: &Object, now_ms: i64) -> Result<bool, Error> {
        let (store, path) = (&self.repository.store, format!("locks/{}", lock.name));
        let released = self.repository.owner.as_ref().map(|it| &it.released.0);
        let is_released = (released.zip(Id::parse(&lock.name)))
            .is_some_and(|(released, id)| released.lock().contains(&id));
        if is_released || now_ms.saturating_sub(lock.modified_ms) > STALE_MS {
            // If its holder still lives, it learns of the loss this way.
            return store.discard(&path).await.map(|()| true);
        }
        let theirs = match self
            .repository
            .load::<LockFile>(path.clone(), FILE_BYTES_MAX)
            .await
        {
            Ok(Some(theirs)) => theirs,
            Ok(None) => return Ok(false),
            Err(Error::Unreadable { .. }) => LockFile {
                exclusive: true,
                isthmus_owner: Some(format!("the unreadable file {path}")),
                ..LockFile::default()
            },
            Err(error) => return Err(error),
        };
        let conflicts = self.is_exclusive || theirs.exclusive;
        if let (Some(us), Some(them)) = (&self.repository.owner, &theirs.isthmus_owner) {
            let is_earlier_attempt =
                us.name == *them && (conflicts || theirs.hostname != hostname());
            if is_earlier_attempt || (us.is_finished)(them) {
                return store.discard(&path).await.map(|()| true);
            }
        }
        if !conflicts {
            return Ok(true);
        }
        let process = format!(
            "{}@{} (process {})",
            theirs.username, theirs.hostname, theirs.pid
        );
        let since = jiff::Timestamp::from_second(lock.modified_ms / 1000).unwrap_or_default();
        Err(Error::Locked {
            by: theirs.isthmus_owner.unwrap_or(process),
            since: since.to_string(),
        })
    }

    async fn renew(&self) -> Result<i64, Error> {
        let mut state = self.state.lock().await;
        let old = state.current.ok_or(Error::LockLost)?;
        let new = self.write(&mut state).await?;
        let locks = self.repository.store.list("locks").await?;
        let times = modified_ms(&locks, old).zip(modified_ms(&locks, new));
        let times = times.filter(|(then, now)| now.saturating_sub(*then) < TRUSTED_MS);
        state.current = times.map(|_| new);
        let (_, now_ms) = times.ok_or(Error::LockLost)?;
        for id in state.written.clone().into_iter().filter(|id| *id != new) {
            self.repository
                .store
                .discard(&format!("locks/{id}"))
                .await?;
        }
        state.written = vec![new];
        Ok(now_ms)
    }

    async fn write(&self, state: &mut State) -> Result<Id, Error> {
        let file = self.repository.encode(&LockFile {
            time: jiff::Timestamp::from_millisecond(now_ms() as i64)
                .unwrap_or_default()
                .to_string(),
            exclusive: self.is_exclusive,
            hostname: hostname(),
            username: "isthmus".into(),
            pid: process().id.into(),
            isthmus_owner: self.repository.owner.as_ref().map(|it| it.name.clone()),
        });
        let id = Id::of(&file);
        state.written.push(id);
        self.repository
            .store
            .put(&format!("locks/{id}"), file)
            .await?;
        Ok(id)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let written = std::mem::take(&mut self.state.get_mut().written);
        isthmus_runtime::detach(remove(self.repository.clone(), written));
    }
}

async fn keep(held: Weak<Held>) {
    loop {
        isthmus_runtime::sleep(RENEWAL_INTERVAL).await;
        let Some(held) = held.upgrade() else { return };
        match held.renew().await {
            Ok(_) => {}
            Err(Error::LockLost) => return,
            Err(error) => tracing::warn!(%error, "can't renew the lock on a repository"),
        }
    }
}

/// Outlasts an outage of the store, because restic never ignores a lock by itself.
async fn remove(repository: Repository, files: Vec<Id>) {
    const PAUSE: Duration = Duration::from_secs(2);
    let mut tries = STALE_MS as u64 / 1000 / PAUSE.as_secs();
    for id in files {
        while let Err(error) = repository.store.discard(&format!("locks/{id}")).await {
            tracing::debug!(%error, "can't remove a lock from a repository");
            if let Some(owner) = &repository.owner {
                owner.released.0.lock().insert(id);
            }
            if tries == 0 || !error.is_transient() {
                break;
            }
            tries -= 1;
            isthmus_runtime::sleep(PAUSE).await;
        }
    }
}

fn modified_ms(locks: &[Object], id: Id) -> Option<i64> {
    let lock = locks
        .iter()
        .find(|it| Id::parse(&it.name) == Some(id) && it.bytes > 0);
    lock.map(|it| it.modified_ms)
}
