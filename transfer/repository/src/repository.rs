//! An open repository, and its small files of encrypted JSON.

use crate::cache::Cache;
use crate::error::Error;
use crate::id::Id;
use crate::pack::{compress, decompressor};
use crate::store::Store;
use crate::task::blocking;
use bytes::Bytes;
use isthmus_repository_key::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::io::Read;
use std::sync::Arc;

/// An open repository. It is cheap to clone, and several tasks may use it at once.
#[derive(Clone)]
pub struct Repository {
    pub(crate) id: Arc<str>,
    pub(crate) store: Store,
    pub(crate) key: Arc<Key>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) owner: Option<LockOwner>,
}

/// Who takes locks, so that the locks of a killed process need not expire first.
#[derive(Clone)]
pub struct LockOwner {
    /// Unique for a job among all clusters. Locks that another process left under this name are removed.
    pub name: String,
    /// Whether the job with that name is known to have ended. Its locks are removed. Must be false for other clusters' jobs.
    pub is_finished: Arc<dyn Fn(&str) -> bool + Send + Sync>,
}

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
        let json = serde_json::to_vec(value).expect("our types have a JSON form");
        match compress(&json) {
            Some(packed) => self.key.seal(&[&[COMPRESSED], &packed[..]].concat()).into(),
            None => self.key.seal(&json).into(),
        }
    }

    pub(crate) fn decode<T: DeserializeOwned>(
        &self,
        sealed: &[u8],
        bytes_max: u64,
    ) -> Result<T, String> {
        let mut json = self.key.open(sealed).ok_or("its MAC is wrong")?;
        if let Some((&COMPRESSED, packed)) = json.split_first() {
            let mut plain = Vec::new();
            let read =
                decompressor(packed).and_then(|it| it.take(bytes_max).read_to_end(&mut plain));
            read.map_err(|error| error.to_string())?;
            json = plain;
        }
        serde_json::from_slice(&json).map_err(|error| error.to_string())
    }

    /// Reads a file that [`Repository::encode`] or restic wrote. None if it is missing.
    pub(crate) async fn load<T>(&self, path: String, bytes_max: u64) -> Result<Option<T>, Error>
    where
        T: DeserializeOwned + Send + 'static,
    {
        let Some(sealed) = self.store.get(&path, bytes_max).await? else {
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
            let decoded = this.decode(&sealed, bytes_max);
            decoded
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
