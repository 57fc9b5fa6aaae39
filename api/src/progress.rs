//! How far work in the background is.

use crate::{size, timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// How far work on a volume's data is. Shown, it reads `10 MiB of 40 MiB, 5 MiB/s, 6s left`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Bytes that need no more work.
    pub done_bytes: u64,
    /// Bytes in all.
    pub total_bytes: u64,
    /// How fast; 0 when not known yet.
    pub bytes_per_second: u64,
    /// At that speed; none when not known yet.
    pub seconds_left: Option<u64>,
}

impl Progress {
    /// Bytes that still need work.
    #[must_use]
    pub fn left_bytes(&self) -> u64 {
        self.total_bytes.saturating_sub(self.done_bytes)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (done, total) = (self.done_bytes, self.total_bytes);
        write!(out, "{} of {}", size::format(done), size::format(total))?;
        if self.bytes_per_second > 0 {
            write!(out, ", {}/s", size::format(self.bytes_per_second))?;
        }
        if let Some(seconds) = self.seconds_left {
            let time = timestamp::age(seconds.saturating_mul(1000), 0);
            write!(out, ", {time} left")?;
        }
        Ok(())
    }
}
