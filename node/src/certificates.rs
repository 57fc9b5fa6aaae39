//! A node's certificates.

pub mod files;
pub mod term;
