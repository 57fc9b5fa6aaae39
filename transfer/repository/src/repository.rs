//! An open repository, and its small files of encrypted JSON.

use crate::cache::Cache;
use crate::error::Error;
use crate::id::Id;
use crate::object::Part;
use crate::pack::{compress, decompressor};
use crate::store::Store;
use crate::store::listed::reread;
use crate::task::blocking;
use bytes::Bytes;
use isthmus_repository_key::Key;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::fmt;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

/// An open repository. It is cheap to clone, and several tasks may use it at once.
#[derive(Clone)]
pub struct Repository {
    pub(crate) id: Arc<str>,
    pub(crate) store: Store,
    pub(crate) key: Arc<Key>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) owner: Option<LockOwner>,
    pub(crate) unwritten_marks: Arc<Mutex<BTreeSet<String>>>,
}

/// Who takes locks, so that the locks of a killed process need not expire first.
#[derive(Clone)]
pub struct LockOwner {
    /// Unique for a job among all clusters. Locks that another process left under this name are removed.
    pub name: String,
    /// Whether the job with that name is known to have ended. Its locks are removed. Must be false for other clusters' jobs.
    pub is_finished: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    /// Shared by the job's attempts, so that one with valid keys removes the locks that earlier ones had to leave.
    pub released: ReleasedLocks,
}

/// Locks that are no longer held, and whose files may still exist.
#[derive(Clone, Default)]
pub struct ReleasedLocks(pub(crate) Arc<Mutex<BTreeSet<Id>>>);

/// The first byte of a compressed file. Plain JSON begins with a bracket.
const COMPRESSED: u8 = 2;

impl Repository {
    /// restic's id of the repository: 64 hex digits.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The same repository, whose operations take their locks as `owner`.
    pub fn with_owner(&self, owner: LockOwner) -> Self {
        Self {
            owner: Some(owner),
            ..self.clone()
        }
    }

    pub(crate) fn encode(&self, value: &impl Serialize) -> Bytes {
        self.seal(&serde_json::to_vec(value).expect("our types have a JSON form"))
    }

    pub(crate) fn seal(&self, json: &[u8]) -> Bytes {
        match compress(json) {
            Some(packed) => self.key.seal(&[&[COMPRESSED], &packed[..]].concat()).into(),
            None => self.key.seal(json).into(),
        }
    }

    pub(crate) fn unseal(&self, sealed: &[u8], bytes_max: u64) -> Result<Vec<u8>, String> {
        let json = self.key.open(sealed).ok_or("its MAC is wrong")?;
        let Some((&COMPRESSED, packed)) = json.split_first() else {
            return Ok(json);
        };
        let mut plain = Vec::new();
        let read = decompressor(packed).and_then(|it| it.take(bytes_max).read_to_end(&mut plain));
        read.map_err(|error| error.to_string())?;
        Ok(plain)
    }

    /// Reads a file that [`Repository::encode`] or restic wrote. None if it is missing.
    pub(crate) async fn load<T>(&self, path: String, bytes_max: u64) -> Result<Option<T>, Error>
    where
        T: DeserializeOwned + Send + 'static,
    {
        let sealed = self.store.get(&path, bytes_max).await?;
        self.decode(path, sealed, bytes_max).await
    }

    /// The same for a file that was listed, and so is asked for again if it is missing or wrong.
    pub(crate) async fn load_listed<T>(
        &self,
        path: String,
        bytes_max: u64,
    ) -> Result<Option<T>, Error>
    where
        T: DeserializeOwned + Send + 'static,
    {
        /// Short enough for a listing that a person waits for.
        const PATIENCE: Duration = Duration::from_secs(3);
        let others = ["config".to_owned()];
        let read = || async {
            let sealed = self
                .store
                .get_listed(&path, Part::Whole { bytes_max }, &others, PATIENCE)
                .await?;
            Ok(self.decode(path.clone(), sealed, bytes_max).await)
        };
        reread(read, |it| matches!(it, Ok(Some(_)))).await?
    }

    async fn decode<T>(
        &self,
        path: String,
        sealed: Option<Bytes>,
        bytes_max: u64,
    ) -> Result<Option<T>, Error>
    where
        T: DeserializeOwned + Send + 'static,
    {
        let Some(sealed) = sealed else {
            return Ok(None);
        };
        let this = self.clone();
        blocking(move || {
            let name = path.rsplit('/').next().and_then(Id::parse);
            if name.is_some_and(|name| name != Id::of(&sealed)) {
                return Err(Error::unreadable(
                    path,
                    "its content does not match its name",
                ));
            }
            let json = this
                .unseal(&sealed, bytes_max)
                .map_err(|why| Error::unreadable(&path, why))?;
            serde_json::from_slice(&json)
                .map(Some)
                .map_err(|why| Error::unreadable(path, why))
        })
        .await
    }
}

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Repository({})", self.id)
    }
}
