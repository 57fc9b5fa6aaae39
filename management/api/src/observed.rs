//! How far an answer can be trusted.

use serde::{Deserialize, Serialize};

/// When an answer was produced, and whether a majority of kvdb's voters confirmed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Observed {
    /// When the answer was produced, in ms since 1970 by the answering node's clock.
    pub at_ms: u64,
    /// Whether a majority confirmed it. If not, it is the answering node's last known state, and may be stale.
    pub confirmed: bool,
}
