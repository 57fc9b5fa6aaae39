//! The name by which a device is found again.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const HASH_DIGITS: usize = 48;

/// Names an attachment's file in what the kernel keeps of its device.
pub fn mark(file: &Path) -> String {
    let hash = blake3::hash(file.as_os_str().as_bytes()).to_hex();
    format!("isthmus:{}", &hash[..HASH_DIGITS])
}
