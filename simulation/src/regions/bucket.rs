//! An object store that loses, delays, corrupts and refuses. Both clusters use it for one repository.

use super::plan::Damage;
use super::process::now;
use crate::clock::wall_ms;
use crate::timeline::{Recording, Timeline};
use async_trait::async_trait;
use bytes::Bytes;
use isthmus_repository::{Access, Connector, Credentials, Error, Object, ObjectStore, Part};
use isthmus_runtime::sleep;
use isthmus_simulated_disk::Random;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

/// Clones share the store.
#[derive(Clone)]
pub struct Bucket(Arc<Mutex<State>>);

pub struct State {
    /// The true times at which these faults end.
    pub down_until: u64,
    pub flaky_until: u64,
    /// Keys are numbered. Those below this one have expired.
    pub oldest_key: u64,
    /// The lasting harm so far.
    pub damage: BTreeSet<Damage>,
    /// The objects that a client has deleted.
    pub deleted: BTreeSet<String>,
    /// Each with the time at which it was written.
    objects: BTreeMap<String, (Bytes, i64)>,
    hidden: BTreeMap<String, (Bytes, i64)>,
    unreadable: BTreeSet<String>,
    bytes_per_second: u64,
    random: Random,
    timeline: Timeline,
}

/// The store, for a client with this key.
struct Client {
    bucket: Bucket,
    key: u64,
}

impl Bucket {
    pub fn new(seed: u64, bytes_per_second: u64) -> Bucket {
        Bucket(Arc::new(Mutex::new(State {
            down_until: 0,
            flaky_until: 0,
            oldest_key: 0,
            damage: BTreeSet::new(),
            deleted: BTreeSet::new(),
            objects: BTreeMap::new(),
            hidden: BTreeMap::new(),
            unreadable: BTreeSet::new(),
            bytes_per_second,
            random: Random::new(seed),
            timeline: Timeline::new(Recording::Off),
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// The hash of all that was written.
    pub fn hash(&self) -> u64 {
        self.state().timeline.hash()
    }

    pub fn connector(&self) -> Connector {
        let bucket = self.clone();
        Arc::new(move |access: &Access| {
            let Credentials::Keys { id, .. } = &access.credentials else {
                unreachable!("the operator enters keys");
            };
            let key = id.parse().expect("keys are numbered");
            Arc::new(Client {
                bucket: bucket.clone(),
                key,
            })
        })
    }
}

impl State {
    pub fn has(&self, path: &str) -> bool {
        self.objects.contains_key(path)
    }

    /// Harms one object of the folder, and returns its path.
    pub fn harm(&mut self, damage: Damage) -> Option<String> {
        let folder = format!("{:?}", damage.folder()).to_lowercase();
        let mut paths = Vec::from_iter(self.below(&folder).map(|it| it.0.clone()));
        let at = self.random.below(paths.len().max(1) as u64) as usize;
        let path = (!paths.is_empty()).then(|| paths.swap_remove(at))?;
        match damage {
            Damage::Lost(_) => drop(self.objects.remove(&path)),
            Damage::Unreadable(_) => drop(self.unreadable.insert(path.clone())),
            Damage::Corrupt(_) => {
                let (data, _) = self.objects.get_mut(&path)?;
                let mut bytes = data.to_vec();
                bytes[self.random.below(data.len() as u64) as usize] ^= 1;
                *data = bytes.into();
            }
        }
        self.damage.insert(damage);
        Some(path)
    }

    /// Hides the two newest backups.
    pub fn hide_backups(&mut self) {
        let mut backups = Vec::from_iter(
            self.below("snapshots")
                .map(|(path, it)| (it.1, path.clone())),
        );
        backups.sort();
        for (_, path) in backups.iter().rev().take(2) {
            self.hidden.extend(self.objects.remove_entry(path));
        }
    }

    /// Makes the locks that were written before this true time an hour older, which is far longer than a run.
    pub fn age_locks(&mut self, before: u64) {
        for (path, (_, written_ms)) in &mut self.objects {
            if path.starts_with("locks/") && *written_ms < wall_ms(before).cast_signed() {
                *written_ms -= 3_600_000;
            }
        }
    }

    pub fn show_backups(&mut self) {
        self.objects.append(&mut self.hidden);
    }

    /// A flaky store sometimes denies an object, or cuts it short.
    fn answer(&mut self, path: &str) -> Option<Bytes> {
        let data = self.objects.get(path)?.0.clone();
        let is_flaky = now() < self.flaky_until
            && ["data/", "index/", "snapshots/"]
                .iter()
                .any(|it| path.starts_with(it));
        match is_flaky.then(|| self.random.below(64)) {
            Some(0) => None,
            Some(1) => Some(data.slice(..data.len() / 2)),
            _ => Some(data),
        }
    }

    fn below(&self, folder: &str) -> impl Iterator<Item = (&String, &(Bytes, i64))> {
        // `0` follows `/`.
        self.objects
            .range(format!("{folder}/")..format!("{folder}0"))
    }
}

impl Client {
    /// One request. If it fails, it may have taken effect all the same.
    async fn request<T>(
        &self,
        act: impl FnOnce(&mut State) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (delay_ms, fate) = {
            let mut state = self.bucket.state();
            let fate = (now() < state.flaky_until).then(|| state.random.below(16));
            (
                1 + state.random.below(if fate == Some(0) { 8_000 } else { 10 }),
                fate,
            )
        };
        sleep(Duration::from_millis(delay_ms)).await;
        let mut state = self.bucket.state();
        let unreachable = |why: &str| Err(Error::Unreachable(why.to_owned()));
        match fate {
            _ if now() < state.down_until => unreachable("connection refused"),
            _ if self.key < state.oldest_key => Err(Error::ExpiredKeys),
            Some(1) => unreachable("HTTP 500"),
            Some(2) => Err(Error::Throttled("HTTP 503 SlowDown".to_owned())),
            Some(3) => act(&mut state).and(unreachable("connection reset")),
            _ => act(&mut state),
        }
    }

    async fn carry(&self, bytes: usize) {
        let rate = self.bucket.state().bytes_per_second;
        sleep(Duration::from_secs_f64(bytes as f64 / rate as f64)).await;
    }
}

#[async_trait]
impl ObjectStore for Client {
    async fn get(&self, path: &str, part: &Part) -> Result<Option<Bytes>, Error> {
        let found = self.request(|state| match state.unreadable.contains(path) {
            true => Err(Error::Unreachable("HTTP 503".to_owned())),
            false => Ok(state.answer(path)),
        });
        let Some(mut data) = found.await? else {
            return Ok(None);
        };
        if let Part::Range(range) = part {
            let within = |offset: u64| data.len().min(offset as usize);
            data = data.slice(within(range.start)..within(range.end));
        }
        self.carry(data.len()).await;
        Ok(Some(data))
    }

    async fn put(&self, path: &str, data: Bytes, if_absent: bool) -> Result<bool, Error> {
        self.carry(data.len()).await;
        let written = self.request(|state| {
            if if_absent && state.has(path) {
                return Ok(false);
            }
            path.bytes().for_each(|it| state.timeline.mix(it.into()));
            state.unreadable.remove(path);
            (state.objects).insert(path.to_owned(), (data, wall_ms(now()).cast_signed()));
            Ok(true)
        });
        written.await
    }

    async fn put_file(&self, path: &str, file: &Arc<File>, bytes: u64) -> Result<(), Error> {
        let mut data = vec![0; bytes as usize];
        (file.read_exact_at(&mut data, 0)).map_err(|it| Error::Cache(it.to_string()))?;
        self.put(path, data.into(), false).await.map(drop)
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        let deleted = self.request(|state| {
            state.unreadable.remove(path);
            (state.deleted).extend(state.objects.remove_entry(path).map(|it| it.0));
            // A sound store does not bring back what it has deleted.
            (state.deleted).extend(state.hidden.remove_entry(path).map(|it| it.0));
            Ok(())
        });
        deleted.await
    }

    async fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        let object = |(path, (data, modified_ms)): (&String, &(Bytes, i64))| Object {
            name: path.rsplit('/').next().unwrap_or_default().to_owned(),
            bytes: data.len() as u64,
            modified_ms: *modified_ms,
        };
        (self.request(|state| Ok(state.below(folder).map(object).collect()))).await
    }
}
