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
mod changes;
mod clients;
mod console;
mod credentials;
mod deletions;
mod differences;
mod domains;
mod errors;
mod evacuation;
mod events;
mod expiry;
mod explain;
pub mod facts;
mod failovers;
mod guard;
mod input;
pub mod intake;
mod kubernetes;
mod last_copy;
mod links;
pub mod listeners;
mod login;
mod losses;
mod majority;
mod members;
mod modify;
mod nodes;
mod older_copies;
mod overdue;
mod places;
mod reads;
mod recovery;
pub mod replicas;
mod rollbacks;
mod room;
mod rotation;
pub mod routes;
mod schedules;
mod seen;
pub mod server;
mod snapshots;
mod support;
mod survivors;
mod upgrade;
mod verdict;
mod volumes;

#[cfg(test)]
pub(crate) mod tests;
