//! Where a test's cluster keeps its data.
//!
//! A new cluster writes 700 MiB of empty journals, which takes longer than most tests. So the short form of `./test` names a folder in memory, and
//! its clusters get small journals. Benchmarks and `./test --long` use the disk and the default size.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tempfile::TempDir;

const VARIABLE: &str = "ISTHMUS_LIGHT_CLUSTERS";

/// Whether clusters are to be cheap.
#[must_use]
pub fn is_light() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

/// A new folder. One that `needs_disk` is always in the temporary folder.
///
/// # Panics
/// When it can't be made.
#[must_use]
pub fn folder(needs_disk: bool) -> TempDir {
    let light = std::env::var_os(VARIABLE).filter(|_| !needs_disk);
    tempfile::Builder::new()
        .prefix("isthmus-test-")
        .tempdir_in(light.map_or_else(std::env::temp_dir, Into::into))
        .expect("a temporary folder")
}

/// What a file, or all files below a folder, take on the disk. What goes away meanwhile counts as nothing.
#[must_use]
pub fn allocated_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => (entries.flatten().map(|it| allocated_bytes(&it.path()))).sum(),
        Err(_) => fs::metadata(path).map_or(0, |it| it.blocks() * 512),
    }
}
