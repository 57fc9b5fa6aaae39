//! ApplicationRestores, with real API servers, storage clusters and an S3 server.

mod limits;
mod once;
pub mod rig;
mod standby;
