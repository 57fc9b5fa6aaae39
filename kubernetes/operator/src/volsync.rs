//! VolSync's ReplicationSource and ReplicationDestination with `spec.external`: one claim, copied to a peer or a restic repository.
//!
//! ```text
//!             due                      the provider is done
//!   idle ──────────▶ synchronizing ─────────────────────────▶ cleaning up ──▶ idle
//!                    (lastSyncStartTime is set; an error is shown, and the step is retried)
//!
//!                        ReplicationSource          ReplicationDestination
//!   isthmus.dev/peer     sending: a protection      receiving: a held point     ──▶ an image
//!   isthmus.dev/restic   backup: a backup job       restore: a restored volume  ──▶ an image
//! ```
//!
//! With `destinationPVC`, a destination overwrites that [`claim`] instead of making an image.
//!
//! * Every step can be repeated. It finds its earlier work by name, and a choice is saved in the status before it is acted on.
//! * A user may be able to write the status, so it grants nothing: names in the storage derive from the namespace or the object's UID.
//! * An object gets its finalizer before anything is made for it, and an image gets its VolumeSnapshotContent before its hold.
//!
//! Reading order: [`object`], [`parameters`], [`trigger`], [`step`], [`names`], [`tenancy`]; then [`controllers`] and
//! [`worker`], which runs [`sending`], [`receiving`], [`backup`] and [`restore`]. Those use [`jobs`], [`snapshots`], [`secret`],
//! [`repository`], [`retention`] and [`images`]. [`sweeper`] frees what deleted images have held.

mod backup;
mod claim;
pub mod controllers;
mod images;
mod jobs;
mod names;
pub mod object;
mod parameters;
mod receiving;
mod repository;
mod restore;
mod retention;
mod secret;
mod sending;
mod snapshots;
mod step;
mod sweeper;
mod tenancy;
mod trigger;
mod worker;
