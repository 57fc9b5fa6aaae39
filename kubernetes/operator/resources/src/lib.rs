//! The custom resources of application failover, and the connection to a Kubernetes cluster that holds them.
//!
//! Kinds, fields and values are stork's, so its manifests apply unchanged. Fields that stork lacks say "Isthmus only".
//!
//! Reading order: [`pair`], [`policy`], [`migration`], [`schedule`], [`action`], [`domains`], [`registration`], [`rule`]. They share
//! [`kind`] (what makes a type a resource), [`marks`] (annotations) and [`times`]. [`cluster`] reads and writes them.

pub mod action;
pub mod backup;
pub mod backup_schedule;
pub mod cluster;
#[cfg(feature = "schema")]
mod definitions;
pub mod domains;
mod error;
pub mod kind;
pub mod location;
pub mod marks;
pub mod migration;
pub mod pair;
pub mod policy;
pub mod registration;
pub mod restore;
pub mod rule;
pub mod schedule;
pub mod times;

pub use action::Action;
pub use backup::ApplicationBackup;
pub use backup_schedule::ApplicationBackupSchedule;
pub use cluster::Cluster;
#[cfg(feature = "schema")]
pub use definitions::{backup_definitions, definitions};
pub use domains::{ClusterDomainUpdate, ClusterDomainsStatus};
pub use error::Error;
pub use location::BackupLocation;
pub use migration::Migration;
pub use pair::ClusterPair;
pub use policy::{NamespacedSchedulePolicy, SchedulePolicy};
pub use registration::ApplicationRegistration;
pub use restore::ApplicationRestore;
pub use rule::Rule;
pub use schedule::MigrationSchedule;
