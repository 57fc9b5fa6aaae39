//! A node's part in jobs that move volume data out of the cluster or into it.

pub mod calls;
#[allow(dead_code)]
pub mod reading;
pub mod registry;
#[allow(dead_code)]
pub mod writing;
