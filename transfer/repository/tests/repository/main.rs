//! Repositories in folders and on a real S3 server, judged by stock restic.

#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

mod absence;
mod backups;
mod damage;
mod disk;
mod files;
mod groups;
mod interruptions;
mod locks;
mod marks;
mod opening;
mod pruning;
mod restores;
mod rosters;
mod sets;
mod site;
mod stores;
