//! What is wrong with a node as a whole.

use serde::{Deserialize, Serialize};

/// A known problem of a node, with its fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeProblem {
    /// The node's name.
    pub node: String,
    /// The kind of problem.
    pub kind: NodeProblemKind,
    /// What is wrong.
    pub reason: String,
    /// What to do about it.
    pub next: String,
}

/// The kind of a node's problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// Its clock is earlier than the start of its certificate's validity.
    Clock,
    /// It speaks another version of the protocol between nodes.
    Version,
    /// Another process answers at its address.
    Stranger,
    /// Its address differs from the one that the cluster knows.
    Moved,
    /// It is a voter, and its data directory holds no cluster data.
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
    /// Its process has a file size limit below the size of its journals.
    FileSize,
    /// The disk of its data directory completes no I/O.
    DiskHangs,
    /// The disk of its data directory refuses writes.
    DiskFails,
    /// Its kvdb can't write a snapshot, and keeps appending to its log.
    KvdbSnapshot,
    /// Its kvdb has stopped: it does not vote.
    KvdbStopped,
    /// The node runs, but the network keeps it from answering.
    Network,
    /// A kind that only a newer version knows.
    #[serde(other)]
    Other,
}
