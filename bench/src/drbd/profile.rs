//! Whose instructions they were: from the plugin's addresses to functions, and from those to parts of the system. Nothing is sampled.

use super::counts::{Counter, Counts, Site};
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::path::Path;
use tests::tool;

const KERNEL_START: u64 = 1 << 63;
/// Linux 6.1 is linked folder by folder. Each of these symbols begins a stretch that lasts until the next.
const STRETCHES: [(&str, Part); 11] = [
    // arch/x86 and kernel
    ("_stext", Part::Scheduling),
    // mm
    (
        "__traceiter_mm_filemap_delete_from_page_cache",
        Part::Memory,
    ),
    // fs
    ("do_truncate", Part::Files),
    // ipc, security and crypto
    ("ipc_init_ids", Part::Other),
    // block and io_uring
    ("I_BDEV", Part::Files),
    // lib and drivers
    ("lockref_get", Part::Other),
    // net
    ("sock_show_fdinfo", Part::Network),
    // More of lib
    ("pcibios_align_resource", Part::Other),
    ("__sched_text_start", Part::Scheduling),
    // Spin locks, which every part takes
    ("__lock_text_start", Part::Other),
    // Entries and exits, softirqs; the thunks that follow are told by name
    ("__entry_text_start", Part::Scheduling),
];

/// A part of the system. From [`Part::Driver`] on, they are the kernel's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// AES-GCM, in `isthmusd` or in the kernel.
    Cipher,
    /// The rest of `isthmusd run`, with its libraries.
    Node,
    /// The process of `isthmusd attach`.
    Relay,
    /// The kernel's module `drbd` or `nbd`.
    Driver,
    /// Sockets, TCP, IP, IPsec and the network card.
    Network,
    /// System calls on files, epoll, ext4, io_uring, the block layer and the disk.
    Files,
    /// Allocators and the page cache.
    Memory,
    /// The scheduler, futexes, timers, interrupts, and entering the kernel.
    Scheduling,
    /// Spin locks, copies, checksums, virtio's rings, and the load itself.
    Other,
}

impl Part {
    /// In the order of the table.
    pub const ALL: [Part; 9] = [
        Part::Cipher,
        Part::Node,
        Part::Relay,
        Part::Driver,
        Part::Network,
        Part::Files,
        Part::Memory,
        Part::Scheduling,
        Part::Other,
    ];
}

/// The address of each block of code, and the instructions executed in it. `tests/guest/drbd/count.c` has the format.
pub struct Blocks(Vec<(u64, u64)>);

impl Blocks {
    /// As they are now.
    ///
    /// # Errors
    /// The file can't be read.
    pub fn read(path: &Path) -> anyhow::Result<Blocks> {
        let mut file = File::open(path)?;
        let mut used = [0; 8];
        file.read_exact(&mut used)?;
        let mut bytes = vec![0; 16 * usize::try_from(u64::from_ne_bytes(used))?];
        file.read_exact(&mut bytes)?;
        let (words, _) = bytes.as_chunks::<8>();
        let (pairs, _) = words.as_chunks::<2>();
        let blocks = pairs.iter().map(|pair| pair.map(u64::from_ne_bytes).into());
        Ok(Blocks(blocks.collect()))
    }

    /// The blocks that ran after `before`, each with its instructions since.
    pub fn since(&self, before: &Blocks) -> impl Iterator<Item = (u64, u64)> {
        let blocks = self.0.iter().enumerate();
        blocks.filter_map(|(index, &(address, now))| {
            let then = before.0.get(index).map_or(0, |block| block.1);
            (now > then).then(|| (address, now - then))
        })
    }
}

/// Functions by their first address.
#[derive(Clone)]
pub struct Symbols(BTreeMap<u64, String>);

impl Symbols {
    /// Those of a program's file.
    ///
    /// # Errors
    /// It has none.
    pub fn of_program(path: &Path) -> anyhow::Result<Symbols> {
        let list = tool::run("nm", &["--demangle", &path.to_string_lossy()]);
        let symbols = Symbols(functions(&list).collect());
        ensure!(!symbols.0.is_empty(), "{} is stripped", path.display());
        Ok(symbols)
    }

    fn at(&self, address: u64) -> &str {
        let before = self.0.range(..=address).next_back();
        before.map_or("", |(_, name)| name)
    }
}

/// Knows what is where in one guest.
pub struct Profiler {
    kernel: Symbols,
    stretches: BTreeMap<u64, Part>,
    program: Symbols,
    mappings: Vec<Mapping>,
}

/// A piece of a file in a process of `isthmusd`.
struct Mapping {
    addresses: Range<u64>,
    part: Part,
    file: String,
}

impl Profiler {
    /// For a guest with this `/proc/kallsyms`, and this `isthmusd`.
    ///
    /// # Errors
    /// The kernel is laid out differently.
    pub fn new(kallsyms: &str, program: Symbols) -> anyhow::Result<Profiler> {
        let kernel: Vec<(u64, String)> = functions(kallsyms).collect();
        let mut stretches = BTreeMap::new();
        for (first, part) in STRETCHES {
            let found = kernel.iter().find(|(_, name)| name == first);
            let (address, _) = found.with_context(|| format!("the kernel has no {first}"))?;
            stretches.insert(*address, part);
        }
        Ok(Profiler {
            kernel: Symbols(kernel.into_iter().collect()),
            stretches,
            program,
            mappings: Vec::new(),
        })
    }

    /// Learns where the processes of `isthmusd` are, from the lines of `site mappings`.
    ///
    /// # Errors
    /// A line is not understood.
    pub fn locate(&mut self, lines: &[String]) -> anyhow::Result<()> {
        self.mappings.clear();
        for line in lines {
            let mapping = Mapping::parse(line).with_context(|| format!("no mapping: {line}"))?;
            self.mappings.push(mapping);
        }
        Ok(())
    }

    /// Sums instructions by function.
    pub fn attribute(&self, site: Site, executed: impl Iterator<Item = (u64, u64)>) -> Counts {
        let mut counts = Counts::default();
        for (address, instructions) in executed {
            let (part, name) = match address {
                KERNEL_START.. => self.in_kernel(address),
                _ => self.in_user_space(address),
            };
            let counter = Counter::Instructions(site, part, name.to_owned());
            counts.add(counter, instructions as f64);
        }
        counts
    }

    fn in_kernel(&self, address: u64) -> (Part, &str) {
        let name = self.kernel.at(address);
        let part = match name.split_once('\t').map(|(_, module)| module) {
            Some("[aesni_intel]") => Part::Cipher,
            Some("[drbd]" | "[lru_cache]" | "[nbd]") => Part::Driver,
            Some("[virtio_net]" | "[esp4]") => Part::Network,
            Some("[virtio_blk]") => Part::Files,
            Some(_) => Part::Other,
            None if name.contains("_thunk") => Part::Other,
            None => {
                let stretch = self.stretches.range(..=address).next_back();
                stretch.map_or(Part::Other, |(_, part)| *part)
            }
        };
        (part, name)
    }

    fn in_user_space(&self, address: u64) -> (Part, &str) {
        let mappings = || self.mappings.iter();
        let Some(mapping) = mappings().find(|it| it.addresses.contains(&address)) else {
            return (Part::Other, "other user space");
        };
        if !mapping.file.ends_with("/isthmusd") {
            return (mapping.part, &mapping.file);
        }
        // The program begins at its first mapping.
        let first = mappings().find(|it| it.part == mapping.part && it.file == mapping.file);
        let start = first.unwrap_or(mapping).addresses.start;
        let name = self.program.at(address - start);
        let is_cipher = ["aes", "gcm_", "ring::aead"]
            .iter()
            .any(|word| name.contains(word));
        let part = if is_cipher {
            Part::Cipher
        } else {
            mapping.part
        };
        (part, name)
    }
}

impl Mapping {
    fn parse(line: &str) -> Option<Mapping> {
        let mut words = line.split_whitespace();
        let part = match words.next()? {
            "node" => Part::Node,
            "relay" => Part::Relay,
            _ => return None,
        };
        let (start, end) = words.next()?.split_once('-')?;
        let [start, end] = [start, end].map(|word| u64::from_str_radix(word, 16).ok());
        Some(Mapping {
            addresses: start?..end?,
            part,
            file: words.nth(4)?.to_owned(),
        })
    }
}

/// The code among the lines of `nm` or `/proc/kallsyms`.
fn functions(list: &str) -> impl Iterator<Item = (u64, String)> {
    list.lines().filter_map(|line| {
        let (address, rest) = line.split_once(' ')?;
        let name = rest.strip_prefix(['t', 'T', 'w', 'W'])?.trim_start();
        Some((u64::from_str_radix(address, 16).ok()?, name.to_owned()))
    })
}
