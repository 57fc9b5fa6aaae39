//! Repositories in folders and on a real S3 server, judged by stock restic.

#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

mod backups;
mod disk;
#[allow(dead_code, reason = "for the tests of faults")]
mod site;
