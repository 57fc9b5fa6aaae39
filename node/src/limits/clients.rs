//! What NBD clients get of open files and memory. A want of threads or space turns no client away: it needs none to read, overwrite or trim.

use super::needs::Needs;
use super::open_files;
use crate::diagnosis;
use crate::memory;
use isthmus_api::NodeProblem;
use isthmus_config::{Config, NodeRole};
use isthmus_nbd::Room;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// So many are taken under any limit, while something is free.
const CLIENTS_MIN: u64 = 8;
/// The buffers of a connection, with those of its tunnel.
const CLIENT_BYTES: u64 = 512 << 10;
/// Payload of all connections together: an eighth of the free memory, since the host copies it, and at most this.
const PAYLOAD_BYTES_MAX: usize = 512 << 20;

static PAYLOAD_BYTES: AtomicUsize = AtomicUsize::new(PAYLOAD_BYTES_MAX);

/// The room for this node's clients.
pub fn room(config: &Config) -> Arc<dyn Room> {
    fit_payload();
    Arc::new(ClientRoom {
        node: config.node.clone(),
        own_files: Needs::of(config).files,
        has_volumes: config.role_of(config.this_member()) == NodeRole::Data,
    })
}

/// Fits the budget for payload to the memory that is free.
pub fn fit_payload() {
    let share = memory::tightest().and_then(|it| usize::try_from(it.free_bytes() / 8).ok());
    PAYLOAD_BYTES.store(
        share.unwrap_or(usize::MAX).min(PAYLOAD_BYTES_MAX),
        Ordering::Relaxed,
    );
}

struct ClientRoom {
    node: String,
    own_files: u64,
    has_volumes: bool,
}

impl ClientRoom {
    /// HTTP has an eighth of the open files, and volumes have half. A client takes two, and a third if it is forwarded.
    fn clients_max(&self, limit: u64) -> u64 {
        let (eighths, each) = if self.has_volumes { (3, 2) } else { (7, 3) };
        ((limit / 8 * eighths).saturating_sub(self.own_files) / each).max(CLIENTS_MIN)
    }

    fn shortage(&self, clients: u64) -> Option<NodeProblem> {
        let node = &self.node;
        let share = |limit: String, problem| NodeProblem {
            reason: format!("it has {clients} clients, and its {limit} allows no more"),
            ..problem
        };
        if let Some(limit) = open_files::limit().filter(|it| clients >= self.clients_max(*it)) {
            return Some(share(
                format!("limit of {limit} open files"),
                diagnosis::open_files(node, limit),
            ));
        }
        if let Some(limit) = open_files::limit_reached() {
            return Some(diagnosis::open_files(node, limit));
        }
        let memory = memory::tightest()?;
        if memory.is_short() {
            return Some(diagnosis::memory(node, memory));
        }
        let limit = format!("memory limit of {} MiB", memory.limit_bytes >> 20);
        (clients * CLIENT_BYTES > memory.free_bytes() / 2)
            .then(|| share(limit, diagnosis::memory(node, memory)))
    }
}

impl Room for ClientRoom {
    fn refusal(&self, clients: usize) -> Option<String> {
        let NodeProblem {
            node, reason, next, ..
        } = self.shortage(clients as u64)?;
        Some(format!(
            "node {node} is not accepting new clients: {reason}; {next}"
        ))
    }

    fn payload_bytes(&self) -> usize {
        PAYLOAD_BYTES.load(Ordering::Relaxed)
    }
}
