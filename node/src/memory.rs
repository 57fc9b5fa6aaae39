//! The limits of this process's memory, and how much of each is used.

use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::fs::read_to_string;
use std::path::Path;

/// Kept for the node's own work: a quarter of a limit, and at most this.
const RESERVE_BYTES_MAX: u64 = 128 << 20;
/// The first version of cgroups writes a larger number for "no limit".
const LIMIT_BYTES_MAX: u64 = 1 << 60;
/// Larger allocations come straight from the kernel. The longest frame is smaller.
const MAPPED_BYTES_MIN: i32 = 4 << 20;
/// Freed memory that an arena keeps: more than the journal lets a peer have in flight.
const KEPT_BYTES_MAX: i32 = 32 << 20;

/// What [`measure`] found last. There is one process, so there is one of these.
static MEASURED: Mutex<Measured> = Mutex::new(Measured {
    mapped_bytes: 0,
    data_bytes: 0,
    cgroup: None,
});

#[derive(Clone, Copy)]
struct Measured {
    mapped_bytes: u64,
    data_bytes: u64,
    cgroup: Option<Memory>,
}

/// One limit.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// As an operator knows it.
    pub name: &'static str,
    /// Whether memory counts that was never touched, such as the stacks of threads.
    pub is_virtual: bool,
    /// The limit.
    pub limit_bytes: u64,
    /// What counts against it, without caches that the kernel can drop.
    pub used_bytes: u64,
}

impl Memory {
    /// What is left.
    pub fn free_bytes(&self) -> u64 {
        self.limit_bytes.saturating_sub(self.used_bytes)
    }

    /// Whether only the reserve is left.
    pub fn is_short(&self) -> bool {
        self.free_bytes() < RESERVE_BYTES_MAX.min(self.limit_bytes / 4)
    }
}

/// The limit of which least is left, by the use that was measured last. Opens no file.
pub fn tightest() -> Option<Memory> {
    let measured = *MEASURED.lock();
    let own = |resource, name, used_bytes| {
        Some(Memory {
            name,
            is_virtual: true,
            limit_bytes: getrlimit(resource).current?,
            used_bytes,
        })
    };
    let all = [
        own(
            Resource::As,
            "address space: LimitAS, ulimit -v",
            measured.mapped_bytes,
        ),
        own(
            Resource::Data,
            "data: LimitDATA, ulimit -d",
            measured.data_bytes,
        ),
        measured.cgroup,
    ];
    all.into_iter().flatten().min_by_key(Memory::free_bytes)
}

/// The machine's memory, or the tightest limit if that is less.
pub fn total_bytes() -> u64 {
    let machine = figure(
        &read_to_string("/proc/meminfo").unwrap_or_default(),
        "MemTotal:",
    ) << 10;
    tightest().map_or(machine, |limit| limit.limit_bytes.min(machine))
}

/// Reads how much is used. While no file can be opened, the last figures stay.
pub fn measure() {
    let Ok(status) = read_to_string("/proc/self/status") else {
        return;
    };
    let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    let measured = Measured {
        mapped_bytes: figure(&status, "VmSize:") << 10,
        data_bytes: figure(&status, "VmData:") << 10,
        cgroup: cgroup(Path::new("/sys/fs/cgroup"), &groups),
    };
    *MEASURED.lock() = measured;
}

/// glibc takes 64 MiB of address space for each of up to eight arenas a core. Under a limit it gets one for each GiB. Call it before any thread starts.
pub fn spare_address_space() {
    #[cfg(target_env = "gnu")]
    if let Some(limit) = getrlimit(Resource::As).current {
        let arenas = i32::try_from(limit >> 30).unwrap_or(i32::MAX).max(1);
        // SAFETY: it only sets a number of the allocator.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, arenas) };
    }
}

/// Makes glibc reuse the buffers of long writes. By default it returns them to the kernel at once, and each of their pages faults again.
pub fn keep_freed_buffers(threads: usize) {
    if let Some(kept) = kept_bytes(total_bytes(), threads) {
        #[cfg(target_env = "gnu")]
        // SAFETY: they only set numbers of the allocator.
        unsafe {
            libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
            libc::mallopt(libc::M_TRIM_THRESHOLD, kept);
        }
    }
}

/// How much freed memory an arena may keep; none if the node has too little for that to help.
///
/// Each thread may have an arena, and [`give_back`] does not reach the free end of one. So together they keep at most an eighth.
fn kept_bytes(total_bytes: u64, threads: usize) -> Option<i32> {
    let share = total_bytes / 8 / threads.max(1) as u64;
    let kept = i32::try_from(share).unwrap_or(i32::MAX).min(KEPT_BYTES_MAX);
    (kept >= MAPPED_BYTES_MIN).then_some(kept)
}

/// Has the allocator give back what was freed: that would count as used for good.
pub fn give_back() {
    #[cfg(target_env = "gnu")]
    // SAFETY: it touches only free memory, under the allocator's locks.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// The tightest limit of these cgroups and those above them.
fn cgroup(root: &Path, groups: &str) -> Option<Memory> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (limit, used) = match controllers {
            "" => ("memory.max", ["anon", "shmem"]),
            "memory" => ("memory.limit_in_bytes", ["total_rss", "total_shmem"]),
            _ => return None,
        };
        let limits = Path::new(path).ancestors().filter_map(|group| {
            let read = |file| read_to_string(root.join(controllers).join(group).join(file)).ok();
            let limit_bytes = read(limit)?
                .trim()
                .parse()
                .ok()
                .filter(|bytes| *bytes < LIMIT_BYTES_MAX)?;
            let figures = read("memory.stat")?;
            Some(Memory {
                name: "cgroup: MemoryMax",
                is_virtual: false,
                limit_bytes,
                used_bytes: used.iter().map(|key| figure(&figures, key)).sum(),
            })
        });
        limits.min_by_key(Memory::free_bytes)
    };
    groups
        .lines()
        .filter_map(of_line)
        .min_by_key(Memory::free_bytes)
}

/// The number behind a word; 0 where there is none.
fn figure(text: &str, key: &str) -> u64 {
    let mut words = text.split_whitespace().skip_while(|word| *word != key);
    words.nth(1).and_then(|word| word.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn all_arenas_together_keep_a_small_part_of_the_memory() {
        assert_eq!(kept_bytes(64 << 30, 32), Some(32 << 20));
        assert_eq!(kept_bytes(2 << 30, 32), Some(8 << 20));
        assert_eq!(kept_bytes(512 << 20, 32), None);
        assert_eq!(kept_bytes(0, 32), None);
    }

    #[test]
    fn a_cgroup_above_counts_and_its_page_cache_does_not() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("a/b/memory.max", "max\n"),
            ("a/memory.max", "1000\n"),
            ("a/memory.stat", "anon 100\nfile 900\nshmem 10\n"),
            ("memory/c/memory.limit_in_bytes", "500\n"),
            ("memory/c/memory.stat", "rss 1\ntotal_rss 400\n"),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let free = |groups| cgroup(root.path(), groups).map(|it| it.free_bytes());
        assert_eq!(free("0::/a/b\n"), Some(890));
        assert_eq!(free("4:memory:/c\n1:cpu:/\n0::/\n"), Some(100));
        assert_eq!(free("0::/\n"), None);
    }
}
