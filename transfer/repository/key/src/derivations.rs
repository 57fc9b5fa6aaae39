//! A cache of scrypt's results, since each use of a repository opens it anew.
//!
//! Key files are still read and authenticated each time, so a changed or removed one is noticed.

use crate::Key;
use ring::digest::{Context, SHA256};
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Four key files for each of a cluster's 16 repositories.
const ENTRIES_MAX: usize = 64;

/// A hash of all inputs of a derivation, so that the cache holds no password.
type Fingerprint = [u8; 32];

/// The latest derivations, oldest first.
pub(crate) struct Derivations(Mutex<VecDeque<(Fingerprint, Key)>>);

impl Derivations {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// The cached key for these inputs, or else the result of `derive`, which runs without the lock.
    pub(crate) fn get_or_derive(
        &self,
        password: &str,
        salt: &[u8],
        parameters: [u32; 3],
        derive: impl FnOnce() -> Option<Key>,
    ) -> Option<Key> {
        let wanted = fingerprint(password, salt, parameters);
        if let Some((_, key)) = self.entries().iter().find(|it| it.0 == wanted) {
            return Some(key.clone());
        }
        let key = derive()?;
        let mut entries = self.entries();
        entries.retain(|it| it.0 != wanted);
        if entries.len() == ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back((wanted, key.clone()));
        Some(key)
    }

    fn entries(&self) -> MutexGuard<'_, VecDeque<(Fingerprint, Key)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn fingerprint(password: &str, salt: &[u8], parameters: [u32; 3]) -> Fingerprint {
    let mut hash = Context::new(&SHA256);
    hash.update(parameters.map(u32::to_le_bytes).as_flattened());
    hash.update(&(salt.len() as u64).to_le_bytes());
    hash.update(salt);
    hash.update(password.as_bytes());
    let hash = hash.finish();
    std::array::from_fn(|at| hash.as_ref()[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each derivation gives another key, so equal results come from the cache.
    fn get(cache: &Derivations, password: &str, salt: &[u8], parameters: [u32; 3]) -> [u8; 64] {
        let key = cache.get_or_derive(password, salt, parameters, || Some(Key::random()));
        key.unwrap().0
    }

    #[test]
    fn a_key_is_reused_only_for_the_same_password_salt_and_parameters() {
        let cache = Derivations::new();
        let first = get(&cache, "bc", b"a", [2, 8, 1]);
        for (password, salt, parameters) in [
            ("bd", "a", [2, 8, 1]),
            ("bc", "b", [2, 8, 1]),
            ("c", "ab", [2, 8, 1]),
            ("bc", "a", [4, 8, 1]),
            ("bc", "a", [2, 9, 1]),
            ("bc", "a", [2, 8, 2]),
        ] {
            assert_ne!(get(&cache, password, salt.as_bytes(), parameters), first);
        }
        assert_eq!(get(&cache, "bc", b"a", [2, 8, 1]), first);
    }

    #[test]
    fn a_full_cache_drops_its_oldest_key() {
        let cache = Derivations::new();
        let key = |number: usize| get(&cache, &number.to_string(), b"", [2, 8, 1]);
        let keys = Vec::from_iter((0..=ENTRIES_MAX).map(key));
        assert_eq!(key(1), keys[1]);
        assert_ne!(key(0), keys[0]);
    }
}
