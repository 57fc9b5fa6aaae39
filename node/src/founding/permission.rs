//! The file `<data>/may-found`, by which `isthmusd init` lets a node form a cluster alone, once.
//!
//! Unlike the key `bootstrap`, it is lost with the disk. So a node with an emptied disk never forms a second cluster with the same id.

use isthmus_config::Config;
use std::path::Path;

/// Its name. It holds the cluster's id.
pub const FILE: &str = "may-found";

/// Whether this node has one.
pub fn is_held(config: &Config) -> bool {
    std::fs::read_to_string(config.data_dir.join(FILE))
        .is_ok_and(|it| it == config.cluster.id.to_string())
}

/// Deletes it once the node belongs to a cluster. If that fails, the next start tries again.
pub fn give_up(data_dir: &Path) {
    let _ = std::fs::remove_file(data_dir.join(FILE));
}
