//! What is wrong with a node as a whole.

use serde::{Deserialize, Serialize};

/// A cause that is known, with its cure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProblem {
    /// The node's name.
    pub node: String,
    /// What kind.
    pub kind: NodeProblemKind,
    /// What is wrong.
    pub reason: String,
    /// What to do about it.
    pub next: String,
}

/// What kind of thing is wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeProblemKind {
    /// Its certificate expires soon; or that of an authority or a client, which one node reports for all.
    CertificateExpiring,
    /// Its certificate has expired, or is not valid yet.
    CertificateInvalid,
    /// Its certificate files can't be used or written, or another node would refuse them.
    CertificateFiles,
    /// It was removed from the cluster, and still runs.
    Removed,
    /// Its clock says a time before its certificate begins.
    Clock,
    /// It speaks another version of the protocol between nodes.
    Version,
    /// Somebody else answers at its address.
    Stranger,
    /// It has another address than the cluster knows.
    Moved,
    /// It is a voter, and its data directory holds nothing of the cluster.
    EmptyStore,
    /// Its file system is out of inodes.
    Inodes,
    /// Its process is at the limit of open files.
    OpenFiles,
    /// Its process can't start another thread.
    Threads,
    /// Its process is near a limit of memory.
    Memory,
    /// Its file system is nearly full.
    Space,
    /// Its process may not write files as large as those of its journals.
    FileSize,
    /// The disk of its data directory completes no I/O.
    DiskHangs,
    /// Its kvdb can't write a snapshot, and goes on with its log.
    KvdbSnapshot,
    /// Its kvdb has stopped: it does not vote.
    KvdbStopped,
    /// One that only a newer version knows.
    #[serde(other)]
    Other,
}
