//! ApplicationRestores, with real API servers, storage clusters and an S3 server.

mod once;
mod rig;
mod standby;
