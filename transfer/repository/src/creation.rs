//! Creating and opening a repository.

use crate::access::Access;
use crate::cache::Cache;
use crate::error::Error;
use crate::id::Id;
use crate::object::within;
use crate::probe::PROBES;
use crate::repository::Repository;
use crate::store::Store;
use crate::task::blocking;
use bytes::Bytes;
use isthmus_repository_key::Key;
use isthmus_runtime::random;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const FILE_BYTES_MAX: u64 = 64 << 10;
/// restic tries as many.
const KEYS_MAX: usize = 20;
const FIRST_ANSWER_TIME_MAX: Duration = Duration::from_secs(7);
/// Racing creators agree on one key and configuration through this object. A second key file would confuse restic.
const DRAFT: &str = "isthmus/draft";

/// It stays, so that a test of conditional writes takes one request.
const CONDITIONS: &str = "isthmus/conditions";

#[derive(Serialize, Deserialize)]
struct Config {
    version: u32,
    id: Id,
    chunker_polynomial: String,
}

#[derive(Serialize, Deserialize)]
struct Draft {
    key_file: String,
    config: Vec<u8>,
}

impl Repository {
    /// Opens the repository, or initialises it if there is none. Returns whether it is new.
    ///
    /// Only a new repository needs a store that takes writes.
    pub async fn create(access: &Access, cache_dir: &Path) -> Result<(Self, bool), Error> {
        let store = Store::connect(access).await?;
        if let Some(config) = read_config(&store).await? {
            let repository = unlock(&store, config, access, cache_dir).await?;
            // A creator that crashed may have left its draft, with a copy of the key file.
            if store
                .get_range(DRAFT, 0..1)
                .await
                .is_ok_and(|it| !it.is_empty())
            {
                let _ = store.discard(DRAFT).await;
            }
            return Ok((repository, false));
        }
        let is_new = initialise(&store, access).await?;
        let config = read_config(&store).await?;
        let config = config.ok_or_else(|| Error::NoRepository(access.url.clone()))?;
        Ok((unlock(&store, config, access, cache_dir).await?, is_new))
    }

    /// Opens the repository with that id. Writes nothing, and does not load the index.
    pub async fn open(access: &Access, expected_id: &str, cache_dir: &Path) -> Result<Self, Error> {
        let store = Store::connect(access).await?;
        let config = read_config(&store).await?;
        let config = config.ok_or_else(|| Error::NoRepository(access.url.clone()))?;
        let repository = unlock(&store, config, access, cache_dir).await?;
        if repository.id() != expected_id {
            return Err(Error::OtherRepository {
                expected: expected_id.into(),
                found: repository.id().into(),
            });
        }
        Ok(repository)
    }

    /// Fails unless the store takes writes, and honours their conditions.
    pub async fn check_conditions(&self) -> Result<(), Error> {
        self.store.check_conditions(CONDITIONS).await
    }
}

async fn read_config(store: &Store) -> Result<Option<Bytes>, Error> {
    let read = async {
        let config = store.get("config", FILE_BYTES_MAX).await?;
        if config.is_none() {
            // Some stores report a missing bucket only in listings.
            store.list("keys").await?;
        }
        Ok(config)
    };
    within(FIRST_ANSWER_TIME_MAX, read).await?
}

async fn unlock(
    store: &Store,
    config: Bytes,
    access: &Access,
    cache_dir: &Path,
) -> Result<Repository, Error> {
    let (key, config) = find_key(store, &config, &access.password).await?;
    let config: Config =
        serde_json::from_slice(&config).map_err(|why| Error::unreadable("config", why))?;
    match config.version {
        2 => Ok(Repository {
            id: config.id.to_string().into(),
            store: store.clone().established(),
            key: Arc::new(key),
            cache: Arc::new(Cache(cache_dir.join(config.id.to_string()))),
            owner: None,
            unwritten_marks: Arc::default(),
        }),
        1 => Err(Error::Unsupported(
            "the repository has format version 1. Upgrade it with `restic migrate upgrade_repo_v2`"
                .into(),
        )),
        version => Err(Error::Unsupported(format!(
            "the repository has format version {version}, and this release knows only version 2. Use another repository"
        ))),
    }
}

/// The key that the password opens, and the decrypted configuration.
async fn find_key(store: &Store, config: &[u8], password: &str) -> Result<(Key, Vec<u8>), Error> {
    let mut failure = None;
    for id in store.list_ids("keys").await?.into_iter().take(KEYS_MAX) {
        let (path, password) = (format!("keys/{id}"), password.to_owned());
        let file = store.get_range(&path, 0..FILE_BYTES_MAX).await?;
        match blocking(move || Ok(Key::from_file(&file, &password))).await? {
            Ok(Some(key)) => match key.open(config) {
                Some(config) => return Ok((key, config)),
                None => failure = Some(Error::unreadable("config", "its MAC is wrong")),
            },
            Ok(None) => failure = failure.or(Some(Error::WrongPassword)),
            Err(why) => failure = failure.or(Some(Error::unreadable(path, why))),
        }
    }
    Err(failure.unwrap_or_else(|| Error::unreadable("keys", "there is no key file")))
}

/// Returns whether our draft became the repository. Finishes the draft of a creator that was faster, or that crashed.
async fn initialise(store: &Store, access: &Access) -> Result<bool, Error> {
    let has_backups = !store.list_ids("snapshots").await?.is_empty();
    if has_backups && read_config(store).await?.is_none() {
        return Err(Error::unreadable(
            "config",
            "it is missing, but snapshots exist",
        ));
    }
    let (outer, last) = access
        .url
        .trim_end_matches('/')
        .rsplit_once('/')
        .unwrap_or_default();
    if ["data", "index", "keys", "locks", "snapshots", "isthmus"].contains(&last) {
        let url = outer.to_owned();
        let outer = Store::connect(&Access {
            url,
            ..access.clone()
        })
        .await;
        if let Ok(outer) = outer
            && let Ok(Some(_)) = outer.get("config", FILE_BYTES_MAX).await
        {
            return Err(Error::Invalid(
                "this URL is inside another repository. Choose one beside it".into(),
            ));
        }
    }
    store.prepare().await?;
    probe_conditions(store).await?;
    let password = access.password.clone();
    let ours = blocking(move || Ok(draft(&password))).await?;
    let mut is_ours = store.create(DRAFT, ours).await?;
    let agreed = store.get(DRAFT, FILE_BYTES_MAX).await?;
    // A draft is removed only after `config` is written. So if that is still missing, this draft is the first.
    match (agreed, read_config(store).await?) {
        (Some(agreed), None) => {
            let draft: Draft =
                serde_json::from_slice(&agreed).map_err(|why| Error::unreadable(DRAFT, why))?;
            let path = format!("keys/{}", Id::of(draft.key_file.as_bytes()));
            store.put(&path, draft.key_file.into()).await?;
            if !store.create("config", draft.config.into()).await? {
                // restic initialised the repository meanwhile.
                store.delete(&path).await?;
                is_ours = false;
            }
        }
        (agreed, config) => {
            let draft = agreed.and_then(|it| serde_json::from_slice::<Draft>(&it).ok());
            is_ours &= draft.is_none_or(|draft| config.is_some_and(|it| it == draft.config));
        }
    }
    store.discard(DRAFT).await?;
    Ok(is_ours)
}

fn draft(password: &str) -> Bytes {
    let key = Key::random();
    let config = Config {
        version: 2,
        id: Id::random(),
        chunker_polynomial: format!("{:x}", polynomial()),
    };
    let config = key.seal(&serde_json::to_vec(&config).expect("it has a JSON form"));
    let draft = Draft {
        key_file: key.to_file(password),
        config,
    };
    serde_json::to_vec(&draft)
        .expect("it has a JSON form")
        .into()
}

async fn probe_conditions(store: &Store) -> Result<(), Error> {
    let path = format!("{PROBES}/{}", Id::random());
    let checked = store.check_conditions(&path).await;
    checked.and(store.discard(&path).await)
}

/// A random irreducible polynomial of degree 53 over GF(2). restic needs one to cut its own backups into chunks.
fn polynomial() -> u64 {
    // Rabin's test for a prime degree: no root, and x^(2^53) = x. One in 13 candidates with a constant term and odd weight passes.
    loop {
        let candidate = u64::from_ne_bytes(random()) >> 11 | 1 << 53 | 1;
        let square = |value: u64| {
            (0..53).rev().fold(0, |sum: u64, bit| {
                let shifted = (sum << 1) ^ ((sum >> 52) * candidate);
                shifted ^ (((value >> bit) & 1) * value)
            })
        };
        if candidate.count_ones() % 2 == 1 && (0..53).fold(2, |power, _| square(power)) == 2 {
            return candidate;
        }
    }
}
