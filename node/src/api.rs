//! The admin API: JSON over HTTP on loopback and over HTTPS, for `domain-ctl` and programs. Any node serves it.
//!
//! What is read is confirmed by a majority of kvdb's voters where one is reachable in time; else it is what this node knows,
//! and says so. What is changed is a command for kvdb, applied once per request id.
//!
//! Reading order: [`access`] (the seam: all that the API needs of the cluster), [`listeners`] and [`server`] (sockets), [`guard`] (rights), [`intake`] (memory), [`routes`]
//! (paths), [`reads`], [`changes`], [`modify`], [`places`], [`attachments`], [`members`], [`snapshots`], [`evacuation`], [`support`] (handlers), [`facts`] with [`replicas`], [`volumes`], [`domains`], [`nodes`], [`links`], [`seen`],
//! [`causes`], [`majority`], [`verdict`] and [`explain`] (pure: how the answers come about), [`input`] and [`errors`]; [`kubernetes`] (the domains again, for `kubectl`).

pub mod access;
mod attachments;
mod causes;
pub mod certificate_call;
mod changes;
mod clients;
mod console;
pub mod context;
mod credentials;
pub mod deleted;
mod deletions;
mod differences;
pub mod domain_changes;
mod domains;
mod errors;
mod evacuation;
mod events;
mod expiry;
mod explain;
pub mod facts;
mod failovers;
pub mod gather;
mod guard;
mod input;
pub mod intake;
pub mod key_id;
mod kubernetes;
pub mod kvdb_recovery;
mod last_copy;
mod links;
pub mod listeners;
mod login;
mod losses;
mod majority;
mod members;
mod modify;
mod nodes;
pub mod observation;
mod older_copies;
pub mod openapi;
mod overdue;
mod places;
pub mod problems;
pub mod publications;
pub mod reads;
mod recovery;
pub mod rejection;
pub mod relocation;
pub mod replicas;
pub mod rollbacks;
mod room;
mod rotation;
pub mod routes;
mod schedules;
mod seen;
pub mod server;
pub mod snapshots;
mod support;
mod survivors;
pub mod timeline;
mod upgrade;
mod verdict;
pub mod versions;
pub mod volume_recovery;
mod volumes;

#[cfg(test)]
pub(crate) mod tests;
