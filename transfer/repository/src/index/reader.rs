//! Reads from packs, and remembers the ones that turn out to be bad.

use crate::error::Error;
use crate::id::Id;
use crate::object::Part;
use crate::pack;
use crate::store::Store;
use crate::store::listed::{Listed, reread};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// A pack that fails for this long, while other packs work, is damaged.
const PATIENCE: Duration = Duration::from_secs(20);
const OTHERS_MAX: usize = 4;

pub(crate) struct PackReader {
    store: Store,
    /// Some packs, which show whether the store works.
    others: Vec<String>,
    /// Each with the reason, for people.
    bad: Mutex<BTreeMap<Id, String>>,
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
        match self
            .store
            .get_listed(
                &pack::path(pack),
                Part::Range(range),
                &self.others,
                patience,
            )
            .await
        {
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
