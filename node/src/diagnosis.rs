//! What a node can know to be wrong with itself, or on the way to a peer, in words for an operator: pure.

use crate::memory::Memory;
use isthmus_advice::problems::problem;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_api::{NodeProblem, NodeProblemKind as Kind, timestamp};
use isthmus_transport::{Obstacle, Validity};
use std::net::SocketAddr;
use std::time::Duration;

/// With fewer, a replica's folder and files may not fit beside kvdb's next snapshot.
const INODES_FREE_MIN: u64 = 32;
/// The same in bytes, with the replica's first extents.
const BYTES_FREE_MIN: u64 = 32 << 20;

/// What is wrong with the dates of a node's own certificate, if it is to be said so many seconds ahead.
pub fn certificate(
    node: &str,
    validity: Validity,
    now_ms: u64,
    ahead_seconds: u64,
) -> Option<NodeProblem> {
    let date = |seconds: u64| timestamp::to_the_second(seconds.max(1) * 1000);
    let (now, end) = (now_ms / 1000, date(validity.end_seconds));
    let (kind, reason) = if now > validity.end_seconds {
        let reason = format!(
            "its certificate expired at {end} (it is now {}), so other nodes refuse new sessions with it",
            date(now)
        );
        (Kind::CertificateInvalid, reason)
    } else if now + ahead_seconds > validity.end_seconds {
        (
            Kind::CertificateExpiring,
            format!("its certificate expires at {end}"),
        )
    } else if now < validity.begin_seconds {
        let reason = format!(
            "its clock says {}, but its certificate is not valid until {}",
            date(now),
            date(validity.begin_seconds)
        );
        let next = format!("set the clock of {node}; if it is right, {}", renewal(node));
        return Some(problem(node, Kind::Clock, reason, next));
    } else {
        return None;
    };
    Some(problem(node, kind, reason, renewal(node)))
}

/// What was met at a peer's address.
pub fn obstacle(node: &str, obstacle: Obstacle, address: SocketAddr) -> NodeProblem {
    let (kind, reason, next) = match obstacle {
        Obstacle::OutOfDate => (
            Kind::CertificateInvalid,
            format!("it runs at {address}, but its certificate has expired or is not valid yet"),
            format!("if the clocks are right, {}", renewal(node)),
        ),
        Obstacle::Stranger => (
            Kind::Stranger,
            format!("the process at {address} has the certificate of another node or authority"),
            format!(
                "check the address and the certificate of {node}; if it was replaced: domain-ctl remove node {node}"
            ),
        ),
        Obstacle::Version => (
            Kind::Version,
            format!("it runs at {address}, but speaks another version of the peer protocol"),
            format!("run the same version of isthmusd on {node} as on the others"),
        ),
    };
    problem(node, kind, reason, next)
}

/// A node's file gives it another address than kvdb does. That ends as soon as it reaches a majority.
pub fn moved(node: &str, agreed: &str, own: &str) -> Option<NodeProblem> {
    (agreed != own).then(|| {
        let reason = format!("it has moved from {agreed} to {own}, and could not tell the cluster yet");
        let next = format!("if other nodes have moved too, put their new peer_address in the file of {node} and restart it; otherwise start them");
        problem(node, Kind::Moved, reason, next)
    })
}

/// A file system may have free bytes, and no room for another file.
pub fn inodes(node: &str, free: u64) -> Option<NodeProblem> {
    (free < INODES_FREE_MIN).then(|| {
        let reason =
            format!("the file system of its data directory is out of inodes ({free} free)");
        let next =
            format!("grow the file system of {node}, or delete volumes or other files on it");
        problem(node, Kind::Inodes, reason, next)
    })
}

/// A process has nearly as many files open as it may.
pub fn open_files(node: &str, limit: u64) -> NodeProblem {
    let reason = format!("it is at or near its limit of {limit} open files");
    let next = format!(
        "raise the limit of open files of {node} (LimitNOFILE, or prlimit --nofile while it runs)"
    );
    problem(node, Kind::OpenFiles, reason, next)
}

/// A file system is nearly full.
pub fn space(node: &str, free_bytes: u64) -> Option<NodeProblem> {
    (free_bytes < BYTES_FREE_MIN).then(|| {
        let reason = format!(
            "the disk of its data directory is out of space ({} MiB free)",
            free_bytes >> 20
        );
        problem(
            node,
            Kind::Space,
            reason,
            format!("make room on the disk of {node}"),
        )
    })
}

/// The room that is left on a file system is kept for writes.
pub fn nearly_full(node: &str, total_bytes: u64, free_bytes: u64) -> Option<NodeProblem> {
    NodeTelemetry::is_nearly_full(total_bytes, free_bytes).then(|| {
        let free = isthmus_api::size::format(free_bytes);
        let reason =
            format!("its disk is nearly full ({free} free), and the rest is kept for writes");
        let next = format!("delete snapshots, or make room on the disk of {node}");
        problem(node, Kind::Space, reason, next)
    })
}

/// A process may not write its journals to their ends.
pub fn file_size(node: &str, limit: u64, needed: u64) -> NodeProblem {
    let reason =
        format!("its file size limit is {limit} bytes, and a journal's files have {needed}");
    let next = format!("lift the file size limit of {node} (LimitFSIZE, ulimit -f)");
    problem(node, Kind::FileSize, reason, next)
}

/// A process has nearly as much memory as it may.
pub fn memory(node: &str, memory: Memory) -> NodeProblem {
    let (limit, used) = (memory.limit_bytes >> 20, memory.used_bytes >> 20);
    let reason = format!("it is near its memory limit of {limit} MiB ({used} MiB used)");
    let next = format!("raise the memory limit of {node} ({})", memory.name);
    problem(node, Kind::Memory, reason, next)
}

/// A process can't start a thread.
pub fn threads(node: &str) -> NodeProblem {
    let reason = "it is at its limit of processes and threads".to_owned();
    let next = format!("raise that limit of {node} (TasksMax, LimitNPROC, ulimit -u)");
    problem(node, Kind::Threads, reason, next)
}

/// A new replica could not be made, although no limit was near.
pub fn unmade(node: &str, reason: String) -> NodeProblem {
    let next = format!("check the disk of {node} (it retries automatically), or delete the volume");
    problem(node, Kind::Other, reason, next)
}

/// A disk completes no I/O, and reports no error.
pub fn disk_hangs(node: &str, hangs_for: Duration) -> NodeProblem {
    let seconds = hangs_for.as_secs();
    let reason = format!("its disk hangs: an operation has not completed for {seconds} s");
    let next = format!(
        "check the disk of {node}, its controller and its paths (dmesg); the node recovers by itself once I/O completes"
    );
    problem(node, Kind::DiskHangs, reason, next)
}

/// A disk refuses a durable write.
pub fn disk_fails(node: &str, error: &str) -> NodeProblem {
    let reason = format!("its disk fails: {error}");
    let next =
        format!("check the disk of {node} (dmesg); remount or replace it, and restart the node");
    problem(node, Kind::DiskFails, reason, next)
}

/// A node goes on without its kvdb.
pub fn kvdb_stopped(node: &str, why: &str) -> NodeProblem {
    let reason = format!("its kvdb has stopped and does not vote: {why}");
    let next = format!(
        "check the disk and the limits of {node}: its kvdb has stopped, and restarts automatically once it can write"
    );
    problem(node, Kind::KvdbStopped, reason, next)
}

/// A node's kvdb goes on with a log that grows.
pub fn kvdb_snapshot(node: &str, why: &str) -> NodeProblem {
    let reason = format!("its kvdb can't write a snapshot: {why}");
    let next = format!(
        "check the disk and the limits of {node} before kvdb's log is full; it retries automatically"
    );
    problem(node, Kind::KvdbSnapshot, reason, next)
}

fn renewal(node: &str) -> String {
    format!(
        "renew the certificate of {node} (isthmusd config renew {node}.toml, or your own authority): see docs/operate/certificates.md"
    )
}
