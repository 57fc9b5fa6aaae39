//! What a node contributes to a support bundle.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What only a node itself knows. It holds no key, no token and no data of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnostics {
    /// The node's name.
    pub node: String,
    /// Texts by the name of the file that they go to, such as `log.txt`.
    pub files: BTreeMap<String, String>,
}
