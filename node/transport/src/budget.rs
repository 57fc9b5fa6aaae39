//! The bound on what a peer has announced and not yet sent in full.

use crate::wire::Violation;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A buffer in which frames arrive; frames up to it are cut out of it without a copy.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

/// Announced bytes of unfinished frames and calls (those beyond [`BUFFER_BYTES`]) that a session may have.
const UNFINISHED_BYTES_MAX: usize = 512 << 20;

/// Counts what a peer has announced and not yet sent in full.
pub(crate) struct Budget {
    left: AtomicUsize,
}

/// A part of a budget, given back when dropped.
pub(crate) struct Share<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl Budget {
    pub(crate) fn new() -> Budget {
        Budget {
            left: AtomicUsize::new(UNFINISHED_BYTES_MAX),
        }
    }

    /// Takes so many bytes; those up to [`BUFFER_BYTES`] are free, being bounded by the number of streams.
    pub(crate) fn take(&self, bytes: usize) -> Result<Share<'_>, Violation> {
        let bytes = bytes.saturating_sub(BUFFER_BYTES);
        self.left
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
                left.checked_sub(bytes)
            })
            .map_err(|_| Violation::TooMuchUnfinished)?;
        Ok(Share {
            budget: self,
            bytes,
        })
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.budget.left.fetch_add(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_unfinished_is_bounded_and_given_back() {
        let budget = Budget::new();
        let large = UNFINISHED_BYTES_MAX / 2 + BUFFER_BYTES;
        let first = budget.take(large).unwrap();
        let _second = budget.take(large).unwrap();
        assert!(
            budget.take(BUFFER_BYTES).is_ok(),
            "what fits a buffer is free"
        );
        assert_eq!(
            budget.take(BUFFER_BYTES + 1).err(),
            Some(Violation::TooMuchUnfinished)
        );
        drop(first);
        assert!(budget.take(large).is_ok());
    }
}
