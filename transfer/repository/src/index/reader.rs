//! Reads from packs, and remembers the ones that turn out to be bad.

use crate::error::Error;
use crate::id::Id;
use crate::object::Part;
use crate::pack;
use crate::store::Store;
use crate::store::listed::{Listed, reread};
use bytes::Bytes;
use isthmus_runtime::{Instant, sleep};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// A pack that fails for this long, while other packs work, is damaged.
const PATIENCE: Duration = Duration::from_secs(20);
/// A listed pack that is not found is waited for so long.
const ABSENCE_MAX: Duration = Duration::from_secs(10);
const OTHERS_MAX: usize = 4;

pub(crate) struct PackReader {
    store: Store,
    /// Some packs, which show whether the store works.
    others: Vec<String>,
    /// Each with the reason, for people.
    bad: Mutex<BTreeMap<Id, String>>,
    /// Whether a pack was waited for in vain. Then no other is, so that a job ends in time.
    has_lost_one: AtomicBool,
}

impl PackReader {
    pub(super) fn new(store: &Store, packs: &[Listed]) -> Self {
        Self {
            store: store.clone(),
            others: packs
                .iter()
                .take(OTHERS_MAX)
                .map(|it| pack::path(it.id))
                .collect(),
            bad: Mutex::default(),
            has_lost_one: false.into(),
        }
    }

    /// The result is short or empty if the pack is short, missing or unreadable.
    pub async fn read(&self, pack: Id, range: Range<u64>) -> Result<Bytes, Error> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let patience = if self.is_bad(pack) {
            Duration::ZERO
        } else {
            PATIENCE
        };
        let (path, begun) = (pack::path(pack), Instant::now());
        let get = || {
            self.store
                .get_listed(&path, Part::Range(range.clone()), &self.others, patience)
        };
        let mut read = get().await;
        while matches!(read, Ok(None))
            && !self
                .has_lost_one
                .fetch_or(begun.elapsed() >= ABSENCE_MAX, Relaxed)
        {
            sleep(Duration::from_millis(250)).await;
            read = get().await;
        }
        match read {
            Err(Error::Unreadable { why, .. }) => {
                self.bad
                    .lock()
                    .insert(pack, format!("pack {pack:.8} is unreadable: {why}"));
                Ok(Bytes::new())
            }
            read => Ok(read?.unwrap_or_default()),
        }
    }

    /// Repeats a read of the pack until its result is good, and otherwise records the pack as bad.
    pub async fn insist<T, F>(
        &self,
        pack: Id,
        read: impl Fn() -> F,
        is_good: impl Fn(&T) -> bool,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let result = reread(read, |it| is_good(it) || self.is_bad(pack)).await?;
        if !is_good(&result) {
            self.bad
                .lock()
                .entry(pack)
                .or_insert_with(|| format!("pack {pack:.8} is damaged"));
        }
        Ok(result)
    }

    pub fn bad_packs(&self) -> Vec<Id> {
        self.bad.lock().keys().copied().collect()
    }

    /// A bad pack's fault, for people.
    pub fn describe(&self, pack: Id) -> String {
        let known = self.bad.lock().get(&pack).cloned();
        known.unwrap_or_else(|| format!("pack {pack:.8} is damaged or missing"))
    }

    fn is_bad(&self, pack: Id) -> bool {
        self.bad.lock().contains_key(&pack)
    }
}
