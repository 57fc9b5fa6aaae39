//! Small clusters that a release records, and that later versions resume at the recorded time.
//!
//! The nodes' wall clocks go on from the recording. So no certificate expires, and no schedule or keep rule depends on today's date.

use crate::cluster::config::Timing;
use crate::cluster::{Cluster, Options};
use crate::{Node, scratch, tool};
use std::fs;
use std::path::Path;
use std::time::UNIX_EPOCH;
use tempfile::TempDir;

/// The file with the time of the recording, in seconds since 1970.
const TIME: &str = "recorded-at";

/// The options of a cluster to record, with a first volume of this size.
#[must_use]
pub fn options(bytes: u64) -> Options {
    let options = Options {
        timing: Timing::USUAL,
        ..Options::with_volume(bytes)
    };
    options
        .as_in_production()
        .with_configuration("[journal]\nsegment_mib = 8\nsegments = 4\n")
}

/// Kills the nodes, and packs their data directories with `more` paths of the cluster's folder.
pub fn pack(cluster: &mut Cluster, file: &Path, more: &[&str]) {
    cluster.kill_at_once(&Node::ALL);
    fs::write(cluster.folder().join(TIME), now_seconds().to_string()).expect("it is writable");
    // A repository's reserve is 8 MiB of random bytes, which the next backup writes again.
    let more = [&[TIME, "--exclude=isthmus/reserve"], more].concat();
    super::pack(cluster, file, &more);
}

/// An unpacked archive.
pub struct Archive(TempDir);

impl Archive {
    /// Unpacks a file from [`pack`].
    #[must_use]
    pub fn unpack(file: &Path) -> Archive {
        let folder = scratch::folder(false);
        tool::run(
            "tar",
            &[
                "-C",
                &folder.path().to_string_lossy(),
                "-xJf",
                &file.to_string_lossy(),
            ],
        );
        Archive(folder)
    }

    /// The folder with its content.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.0.path()
    }

    /// The options of a cluster that takes its data directories.
    #[must_use]
    pub fn options(&self) -> Options {
        Options {
            as_in_production: false,
            timing: Timing::USUAL,
            ..Options::with_data(self.folder()).with_wall_clocks()
        }
    }

    /// Starts the nodes, and does not wait for them.
    #[must_use]
    pub fn launch(&self, options: &Options) -> Cluster {
        let recorded = fs::read_to_string(self.folder().join(TIME)).expect("it was packed");
        let ahead = recorded.parse::<i64>().expect("it is a number") + 60 - now_seconds();
        let mut cluster = Cluster::lay_out(options);
        for node in Node::ALL {
            cluster.set_wall_clock(node, ahead);
            cluster.start_node(node);
        }
        cluster
    }

    /// Starts the nodes, and waits until the volumes are in sync.
    #[must_use]
    pub fn start(&self) -> Cluster {
        let cluster = self.launch(&self.options());
        cluster.until_ready(&self.options());
        cluster
    }
}

fn now_seconds() -> i64 {
    UNIX_EPOCH
        .elapsed()
        .expect("it is after 1970")
        .as_secs()
        .cast_signed()
}
