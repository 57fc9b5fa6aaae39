//! The limits on a volume's I/O.

use crate::size;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The limits on the I/O of all of a volume's clients together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct IoLimits {
    /// Requests a second; 0 is unlimited.
    pub iops: u64,
    /// Bytes a second, read and written; 0 is unlimited.
    pub bytes_per_second: u64,
    /// Unused allowance is saved for up to this long, and can be spent at full speed.
    pub burst_seconds: u64,
}

impl fmt::Display for IoLimits {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (self.iops > 0).then(|| format!("{} IOPS", self.iops)),
            (self.bytes_per_second > 0)
                .then(|| format!("{}/s", size::format(self.bytes_per_second))),
            (self.burst_seconds > 0).then(|| format!("burst {} s", self.burst_seconds)),
        ];
        out.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(", "))
    }
}

/// Changes the given limits of a volume. 0 removes one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct LimitVolume {
    /// Requests a second: 10 to 10,000,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub iops: Option<u64>,
    /// Bytes a second: 1 MiB to 1 TiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// For how long unused allowance is saved: at most 3600.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub burst_seconds: Option<u64>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

impl LimitVolume {
    /// Whether it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.iops
            .or(self.bytes_per_second)
            .or(self.burst_seconds)
            .is_none()
    }

    /// The limits that it gives a volume that has these.
    #[must_use]
    pub fn applied_to(&self, limits: IoLimits) -> IoLimits {
        IoLimits {
            iops: self.iops.unwrap_or(limits.iops),
            bytes_per_second: self.bytes_per_second.unwrap_or(limits.bytes_per_second),
            burst_seconds: self.burst_seconds.unwrap_or(limits.burst_seconds),
        }
    }

    /// Whether it asks for a burst without a rate, for a volume that has these limits.
    #[must_use]
    pub fn lacks_rate(&self, limits: IoLimits) -> bool {
        let after = self.applied_to(limits);
        self.burst_seconds > Some(0) && after.iops == 0 && after.bytes_per_second == 0
    }
}

/// One of the three settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoLimit {
    /// Requests a second.
    Iops,
    /// Bytes a second.
    Bandwidth,
    /// Seconds of saved allowance.
    Burst,
}

impl IoLimit {
    /// Checks a value. At the lowest rates, a device still gets a reply about every second.
    ///
    /// # Errors
    /// The values that are expected instead.
    pub fn check(self, value: u64) -> Result<u64, &'static str> {
        let (range, expected) = match self {
            IoLimit::Iops => (10..=10_000_000, "10 to 10000000 requests a second"),
            IoLimit::Bandwidth => (1 << 20..=1 << 40, "1MiB/s to 1TiB/s"),
            IoLimit::Burst => (1..=3600, "1 to 3600 seconds"),
        };
        (value == 0 || range.contains(&value))
            .then_some(value)
            .ok_or(expected)
    }

    /// Parses a text such as `500`, `50MiB/s` or `none`, which gives 0.
    ///
    /// # Errors
    /// The values that are expected instead.
    pub fn parse(self, text: &str) -> Result<u64, String> {
        let value = match self {
            _ if matches!(text, "none" | "0") => Some(0),
            IoLimit::Bandwidth => size::parse(text.strip_suffix("/s").unwrap_or(text)).ok(),
            IoLimit::Iops | IoLimit::Burst => text.parse().ok(),
        };
        self.check(value.unwrap_or(u64::MAX))
            .map_err(|it| format!("expected {it}, or none"))
    }
}
