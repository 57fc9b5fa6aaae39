//! Where this kernel, or the file system of a data directory, does not hold all that is promised. None of it stops a node: the first release ran there.

use std::path::Path;

/// From here on a failed write-back is also reported to a process that opens the file afterwards.
const KERNEL_MIN: (u32, u32) = (4, 18);

// What statfs(2) says as `f_type`.
const EXT4: u32 = 0xef53;
const XFS: u32 = 0x5846_5342;
const BTRFS: u32 = 0x9123_683e;
const ZFS: u32 = 0x2fc1_2fc1;
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58f6;

/// One line each, with what to do. The directory need not be there yet.
#[must_use]
pub fn weaknesses(data_dir: &Path) -> Vec<String> {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut folders = data_dir.ancestors().chain([Path::new(".")]);
    let found = folders.find_map(|folder| rustix::fs::statfs(folder).ok());
    let file_system = found
        .and_then(|it| of_file_system(it.f_type as u32, it.f_blocks, it.f_bsize as u64))
        .map(|weak| format!("data_dir {} is on {weak}", data_dir.display()));
    of_kernel(release.trim())
        .into_iter()
        .chain(file_system)
        .collect()
}

fn of_kernel(release: &str) -> Option<String> {
    let mut numbers = release.split(['.', '-']).map(|number| number.parse().ok());
    let (major, minor) = KERNEL_MIN;
    ((numbers.next()??, numbers.next()??) < KERNEL_MIN).then(|| {
        format!("Linux {release} may not report a write that failed: use {major}.{minor} or newer")
    })
}

fn of_file_system(kind: u32, blocks: u64, block_bytes: u64) -> Option<String> {
    let unreserved = |name| {
        format!(
            "{name}, which does not reserve space: when it is full, replicas stop instead of refusing writes. Use ext4 or XFS, or keep space free"
        )
    };
    Some(match kind {
        // It numbers the blocks of a file in 32 bits.
        EXT4 if blocks > 1 << 32 => format!(
            "ext4, where a volume holds at most {} TiB of data: further writes get ENOSPC. Use XFS for more",
            block_bytes >> 8
        ),
        EXT4 | XFS => return None,
        BTRFS => unreserved("btrfs"),
        ZFS => unreserved("ZFS"),
        TMPFS | RAMFS => {
            "a file system in memory: nothing survives a reboot. Use ext4 or XFS".to_owned()
        }
        _ => format!(
            "a file system (type {kind:#x}) that is not known to reserve space and preserve synced data. Use ext4 or XFS"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_old_kernel_is_named() {
        assert!(of_kernel("4.9.0-19-amd64").unwrap().contains("4.18"));
        for release in ["4.18.0-553.el8", "5.4.0", "6.1-rc1", ""] {
            assert_eq!(of_kernel(release), None, "{release}");
        }
    }

    #[test]
    fn each_file_system_says_what_it_lacks() {
        let said = |kind, blocks| of_file_system(kind, blocks, 4096).unwrap_or_default();
        assert_eq!(said(EXT4, 1 << 32) + &said(XFS, 1 << 40), "");
        assert!(said(EXT4, 1 << 33).contains("16 TiB"));
        assert!(said(ZFS, 1).contains("does not reserve"));
        let found = weaknesses(Path::new("/dev/shm/not/there/yet")).concat();
        assert!(found.contains("in memory"), "{found}");
    }
}
