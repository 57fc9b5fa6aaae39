//! A hosted control plane moves between two management clusters. HyperShift itself does not run.
//!
//! The kinds have small definitions of our own, or the real ones from the folder that `ISTHMUS_REAL_CRDS` names.
//! The tests are in [`objects`] and, with a real etcd and API server, in [`moves`].

mod client;
mod kubelet;
mod management;
mod moves;
mod objects;
