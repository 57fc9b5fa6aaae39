//! Backups of volumes in restic's repository format, version 2 (decision 70).
//!
//! Invariants:
//! * Packs are written before their index, and the index before the snapshot. Pruning goes the other way. So an operation
//!   can stop anywhere, by an error, a crash or a dropped future, and leaves only garbage.
//! * A backup refers only to blobs that are indexed, in a pack that exists and is not known to be damaged.
//! * No byte is restored before its blob's MAC and hash have been verified.
//! * Lists that grow with a volume or with the number of blobs are in files, not in memory.
//!
//! Reading order: `object`, `access`, `store`, `repository`, `creation`; the formats (`pack`, `index`, `tree`, `segments`, `snapshot`);
//! `lock`, `heads`, `marks`, `receipts`, `orphans`, `roster`, `staging`; the operations (`listing`, `backup`, `restore`, `ranges`, `files`, `check`, `forget`, `prune`).

mod access;
mod backup;
mod cache;
mod check;
mod chunks;
mod creation;
mod error;
mod fetch;
mod files;
mod forget;
mod heads;
mod id;
mod index;
mod listing;
mod lock;
mod marks;
mod meter;
mod object;
mod orphans;
mod pack;
mod probe;
mod prune;
mod ranges;
mod receipts;
mod repository;
mod reserve;
mod restore;
mod roster;
mod segments;
mod snapshot;
mod staging;
mod store;
mod strays;
mod task;
mod tree;

pub use access::{Access, Connector, Credentials};
pub use backup::request::{BackupRequest, BackupVolume, Parent};
pub use check::{CheckReport, Damage};
pub use error::{Error, ranges_in_words};
pub use heads::{Set, Writer};
pub use listing::Listing;
pub use meter::{DamageSeen, Meter};
pub use object::{Object, ObjectStore, Part};
pub use probe::{Sighting, sees_probe};
pub use prune::PruneReport;
pub use ranges::RangeReader;
pub use repository::{LockOwner, ReleasedLocks, Repository};
pub use restore::{RestoreRequest, Restorer};
pub use snapshot::Backup;
pub use staging::FILE_LIMITS;
