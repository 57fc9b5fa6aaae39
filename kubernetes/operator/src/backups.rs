//! Application backups: stork's BackupLocation, ApplicationBackup and ApplicationBackupSchedule.
//!
//! ```text
//!   read the objects ▶ preExecRule ▶ group snapshot ▶ postExecRule ▶ one storage job writes both ▶ Final
//!   └─────────────── a restarted operator repeats all of this ───┘   └─ and finds this by its owner
//! ```
//!
//! * A location is used only after its own password and keys have opened its repository.
//! * A user may be able to write a status or an annotation, so names in the storage derive from the namespace or the object's UID.
//! * A schedule creates and deletes backups only while this cluster is its set's writer.
//! * Deleting a namespace, a location or the definitions deletes no stored backup.
//!
//! Reading order: [`settings`], [`location`], [`sets`], [`names`], [`stored`], [`retained`], [`moves`], [`admission`]. Then [`controllers`], which runs [`upkeep`]
//! with [`mirrors`] for each location, [`worker`] with [`capture`] and [`deletion`] for each backup, [`schedule`] with [`timing`] and [`retention`] for
//! each schedule, and [`sweeper`].

mod admission;
mod capture;
pub mod controllers;
mod deletion;
pub mod location;
mod mirrors;
pub mod moves;
mod names;
mod retained;
mod retention;
mod schedule;
pub mod sets;
mod settings;
pub mod stored;
mod sweeper;
pub mod timing;
mod upkeep;
mod worker;
