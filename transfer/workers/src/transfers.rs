//! A node's part in jobs that move volume data out of the cluster or into it.

pub mod calls;
pub mod export;
pub mod import;
pub mod reading;
pub mod stream_job;
pub mod writing;
