//! Backups with a real S3 server and stock restic: their [`uses`], under [`faults`], in the [`absence`] of files or volumes, with [`keeping`] rules, with a client's [`files`], in many [`rounds`], after a [`total_loss`], and during an [`upgrade`].

mod absence;
mod faults;
mod files;
mod keeping;
mod rounds;
pub mod store;
mod total_loss;
mod upgrade;
mod uses;

/// The metrics that only a cluster with backups has.
pub const SERIES: [&str; 4] = [
    "isthmus_backup_age_seconds",
    "isthmus_backup_failed_volumes",
    "isthmus_repository_unchecked_seconds",
    "isthmus_repository_damaged",
];
