//! ApplicationRestores: one backup restored once, or a standby that follows a schedule's backups until it is activated.
//!
//! ```text
//!   once, or activated:   take the set over > choose > fill volumes > stop > committed > write > applied > start > hook > Final
//!   standby:                              ┌─▶ choose > fill volumes > stop > write > Enabled ─┐
//!                                         └───────────────── a newer backup ──────────────────┘
//! ```
//!
//! * A restore fills only volumes that it has created, and overwrites none after `committed`. It writes no object after `applied`.
//! * No workload starts unless every claim is in place. Activation data is written only while the backup set is this cluster's.
//! * A user may be able to write the status, so it grants nothing: the volumes' names derive from the object's uid.
//!
//! Reading order: [`record`], [`choice`], [`takeover`], [`volumes`], [`report`], [`course`], [`worker`].

mod choice;
mod course;
mod record;
mod report;
mod takeover;
mod volumes;
pub mod worker;
