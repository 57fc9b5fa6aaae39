//! How far work in the background is.

use crate::{size, timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The progress of background work on a volume's data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Progress {
    /// Bytes that are done.
    pub done_bytes: u64,
    /// Total bytes.
    pub total_bytes: u64,
    /// The current rate; 0 if not known yet.
    pub bytes_per_second: u64,
    /// The time left at that rate; null if not known yet.
    pub seconds_left: Option<u64>,
}

impl Progress {
    /// The progress of work that has done `recent_bytes` in the last `ms`.
    #[must_use]
    pub fn after(done_bytes: u64, total_bytes: u64, recent_bytes: u64, ms: u64) -> Progress {
        let rate = (u128::from(recent_bytes) * 1000).checked_div(u128::from(ms));
        let bytes_per_second = u64::try_from(rate.unwrap_or(0)).unwrap_or(u64::MAX);
        Progress {
            done_bytes,
            total_bytes,
            bytes_per_second,
            seconds_left: total_bytes
                .saturating_sub(done_bytes)
                .checked_div(bytes_per_second),
        }
    }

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
