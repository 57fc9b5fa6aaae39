//! What a node needs of each limit: to start, and to take something new.

use super::{open_files, threads};
use crate::diagnosis;
use crate::memory::{self, Memory};
use crate::store::space::Space;
use isthmus_api::NodeProblem;
use isthmus_config::{Config, NodeRole};
use rustix::process::{Resource, getrlimit};
use std::sync::atomic::{AtomicBool, Ordering};

/// A segment of kvdb's journal.
pub const KVDB_SEGMENT_BYTES: u64 = 8 << 20;
/// Open files beside the volumes' journal: kvdb's, sockets, event queues.
const FILES_FIXED: u64 = 64;
/// Free memory with which a node starts: one with clients, and a witness.
const MEMORY_BYTES_MIN: u64 = 96 << 20;
const WITNESS_MEMORY_BYTES_MIN: u64 = 32 << 20;
/// A thread's stack, and as much again for what else is mapped and not touched.
const THREAD_VIRTUAL_BYTES: u64 = 4 << 20;

/// What this node needs.
pub struct Needs {
    node: String,
    /// Open files without any volume or client.
    pub files: u64,
    /// The largest file of a journal.
    file_bytes: u64,
    memory_bytes: u64,
    lacks_threads: AtomicBool,
    met_file_size: AtomicBool,
}

impl Needs {
    /// Those of the node with this configuration.
    pub fn of(config: &Config) -> Needs {
        let role = config.role_of(config.this_member());
        let (segments, segment_mib) = match role {
            NodeRole::Data => (config.journal.segments, config.journal.segment_mib),
            NodeRole::Witness | NodeRole::Diskless => (0, 0),
        };
        Needs {
            node: config.node.clone(),
            files: FILES_FIXED + 2 * u64::from(segments),
            file_bytes: KVDB_SEGMENT_BYTES.max(u64::from(segment_mib) << 20),
            memory_bytes: match role {
                NodeRole::Data | NodeRole::Diskless => MEMORY_BYTES_MIN,
                NodeRole::Witness => WITNESS_MEMORY_BYTES_MIN,
            },
            lacks_threads: AtomicBool::new(false),
            met_file_size: AtomicBool::new(false),
        }
    }

    /// Checks the limits before anything is opened.
    ///
    /// # Errors
    /// Names one that is too low to start with.
    pub fn check_start(&self) -> anyhow::Result<()> {
        let (node, files) = (&self.node, self.files + open_files::FREE_MIN);
        if let Some(limit) = open_files::limit().filter(|limit| *limit < files) {
            anyhow::bail!(
                "{node} can't start at its limit of {limit} open files: it needs {files}; raise the limit (LimitNOFILE, ulimit -Hn)"
            );
        }
        if let Some(problem) = self.file_size() {
            anyhow::bail!("{node} can't start: {}; {}", problem.reason, problem.next);
        }
        memory::measure();
        let wanted = threads::needed();
        if let Some(memory) = memory::tightest() {
            let untouched = u64::from(memory.is_virtual) * wanted as u64 * THREAD_VIRTUAL_BYTES;
            let needed = memory.used_bytes + self.memory_bytes + untouched;
            anyhow::ensure!(
                needed <= memory.limit_bytes,
                "{node} can't start at its memory limit of {} MiB: it needs {} MiB; raise the limit ({})",
                memory.limit_bytes >> 20,
                needed.div_ceil(1 << 20),
                memory.name
            );
        }
        let available = threads::available(wanted);
        anyhow::ensure!(
            available == wanted,
            "{node} can't start at its limit of processes and threads: it needs {wanted} threads and gets {available}; raise the limit (TasksMax, LimitNPROC, ulimit -u)"
        );
        Ok(())
    }

    /// Measures what takes too long to be measured at each question: memory and threads.
    pub fn measure(&self) {
        memory::measure();
        if memory::tightest().is_some_and(|memory| memory.is_short()) {
            memory::give_back();
            // A thread that finds no memory as it starts ends the process.
            return memory::measure();
        }
        self.lacks_threads
            .store(threads::available(1) == 0, Ordering::Relaxed);
    }

    /// The limits at which the node is.
    pub fn shortages(&self, space: Option<Space>) -> Vec<NodeProblem> {
        let node = &self.node;
        let all = [
            space.and_then(|space| diagnosis::inodes(node, space.free_inodes?)),
            space.and_then(|space| diagnosis::space(node, space.free_bytes)),
            self.file_size(),
            open_files::limit_reached().map(|limit| diagnosis::open_files(node, limit)),
            memory::tightest()
                .filter(Memory::is_short)
                .map(|it| diagnosis::memory(node, it)),
            self.lacks_threads
                .load(Ordering::Relaxed)
                .then(|| diagnosis::threads(node)),
        ];
        all.into_iter().flatten().collect()
    }

    /// Notes that a write may have failed for the limit of file size.
    pub fn note_file_size_met(&self) {
        self.met_file_size.store(true, Ordering::Relaxed);
    }

    /// Whether one may have, since the start.
    pub fn has_met_file_size(&self) -> bool {
        self.met_file_size.load(Ordering::Relaxed)
    }

    /// Says so if the journals can't be written to their ends.
    fn file_size(&self) -> Option<NodeProblem> {
        let limit = getrlimit(Resource::Fsize).current?;
        (limit < self.file_bytes).then(|| {
            // A write that fails in a worker of io_uring raises no signal here.
            self.note_file_size_met();
            diagnosis::file_size(&self.node, limit, self.file_bytes)
        })
    }
}
