//! What is left of a file system whose first superblock is gone: copies of it, or what stands behind it. For the operator, who can
//! have it repaired; never a reason to do anything.

use std::fs::File;
use std::os::unix::fs::FileExt;

/// The smallest block of ext4; each larger one is twice as large.
const EXT4_BLOCK_BYTES_MIN: u64 = 1024;
/// Block sizes of ext4 by their logarithm, up to 4096 bytes.
const EXT4_BLOCK_SIZES: u32 = 3;
/// In a superblock of ext4: the logarithm of the block size, the magic number, the number of the group that this copy is in.
const EXT4_FIELDS: [(usize, usize); 3] = [(24, 4), (56, 2), (90, 2)];
const EXT4_MAGIC: u16 = 0xef53;
const SUPERBLOCK_BYTES: usize = 1024;
/// Headers of the first allocation group of xfs, which follow its superblock: by sector, and by block.
const XFS_MAGICS: [(u64, &[u8; 4]); 5] = [
    (512, b"XAGF"),
    (4096, b"XAGF"),
    (4096, b"AB3B"),
    (4096, b"ABTB"),
    (8192, b"XAGI"),
];
const XFS_MAGIC: &[u8; 4] = b"XFSB";
const XFS_BLOCK_BYTES: u64 = 4096;
/// Allocation groups that `mkfs.xfs` makes where it knows nothing of the disk.
const XFS_GROUPS: u64 = 4;

/// Looks where copies are known to be. What can't be read there tells nothing.
pub fn find(device: &File, bytes: u64) -> Option<String> {
    if let Some((block, block_bytes)) = ext4_copy(device) {
        return Some(format!(
            "ext4, whose first superblock is damaged: a copy is in block {block} (e2fsck -b {block} -B {block_bytes})"
        ));
    }
    is_xfs(device, bytes)
        .then(|| "xfs, whose first superblock is damaged: xfs_repair looks for a copy".to_owned())
}

/// The copy in the second group: its block, and how large blocks are.
fn ext4_copy(device: &File) -> Option<(u64, u64)> {
    (0..EXT4_BLOCK_SIZES).find_map(|logarithm| {
        let block_bytes = EXT4_BLOCK_BYTES_MIN << logarithm;
        // A group has as many blocks as one block has bits; blocks of 1 KiB are counted from the second on.
        let block = block_bytes * 8 + u64::from(logarithm == 0);
        let mut copy = [0; SUPERBLOCK_BYTES];
        device.read_exact_at(&mut copy, block * block_bytes).ok()?;
        let [size, magic, group] = EXT4_FIELDS.map(|(at, length)| {
            let field = copy[at..at + length].iter().rev();
            field.fold(0, |value, byte| value << 8 | u32::from(*byte))
        });
        (size == logarithm && magic == u32::from(EXT4_MAGIC) && group == 1)
            .then_some((block, block_bytes))
    })
}

fn is_xfs(device: &File, bytes: u64) -> bool {
    let second_group = (bytes / XFS_BLOCK_BYTES).div_ceil(XFS_GROUPS) * XFS_BLOCK_BYTES;
    let copy = (second_group, XFS_MAGIC);
    XFS_MAGICS.into_iter().chain([copy]).any(|(at, magic)| {
        let mut found = [0; 4];
        device.read_exact_at(&mut found, at).is_ok() && found == *magic
    })
}
