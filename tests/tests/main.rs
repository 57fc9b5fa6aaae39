//! Checks from outside: real programs, the manifests and the source tree.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod applications;
mod csi;
mod manifests;
mod pods;
mod processes;
mod tree;
