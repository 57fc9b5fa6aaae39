//! The Container Storage Interface (1.12) and csi-addons, as far as `isthmus-csi` serves them: messages, servers and clients, made from
//! the files in `proto`.
//!
//! Those files are ours, and wire-compatible with the public specifications (<https://github.com/container-storage-interface/spec>,
//! <https://github.com/csi-addons/spec>): they have the same names and numbers. The specifications say what the messages mean.

pub use prost_types::{Duration, Timestamp};

/// Package `csi.v1`.
#[allow(
    missing_docs,
    clippy::all,
    reason = "generated; the specification is its documentation"
)]
pub mod v1 {
    tonic::include_proto!("csi.v1");
}

/// The packages of csi-addons.
#[allow(
    missing_docs,
    clippy::all,
    reason = "generated; the specification is its documentation"
)]
pub mod addons {
    /// Where the generated code looks for package `csi.v1`.
    mod csi {
        pub use crate::v1;
    }

    pub mod fence {
        tonic::include_proto!("fence");
    }

    pub mod identity {
        tonic::include_proto!("identity");
    }

    pub mod reclaimspace {
        tonic::include_proto!("reclaimspace");
    }

    pub mod replication {
        tonic::include_proto!("replication");
    }

    pub mod volumegroup {
        tonic::include_proto!("volumegroup");
    }
}
