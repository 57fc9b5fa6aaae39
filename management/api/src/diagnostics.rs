//! What a node contributes to a support bundle.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A node's part of a support bundle. It contains no keys, tokens or volume data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Diagnostics {
    /// The node's name.
    pub node: String,
    /// Texts by file name, such as `log.txt`; each at most 1 MiB.
    pub files: BTreeMap<String, String>,
}
