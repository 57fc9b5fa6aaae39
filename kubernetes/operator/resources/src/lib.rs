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

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

/// The definitions of all kinds.
#[must_use]
pub fn definitions() -> Vec<CustomResourceDefinition> {
    let mut all = backup_definitions();
    all.extend([
        kind::definition::<ClusterPair>(),
        kind::definition::<SchedulePolicy>(),
        kind::definition::<NamespacedSchedulePolicy>(),
        kind::definition::<MigrationSchedule>(),
        kind::definition::<Migration>(),
        kind::definition::<Action>(),
        kind::definition::<ClusterDomainsStatus>(),
        kind::definition::<ClusterDomainUpdate>(),
        kind::definition::<ApplicationRegistration>(),
        kind::definition::<Rule>(),
    ]);
    all
}

/// The definitions for application backups. The operator does its other work without them.
#[must_use]
pub fn backup_definitions() -> Vec<CustomResourceDefinition> {
    vec![
        kind::definition::<BackupLocation>(),
        kind::definition::<ApplicationBackup>(),
        kind::definition::<ApplicationBackupSchedule>(),
        kind::definition::<ApplicationRestore>(),
    ]
}
