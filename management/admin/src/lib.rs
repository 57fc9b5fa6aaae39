//! The admin API: JSON over HTTP on loopback and over HTTPS, for `domain-ctl` and programs. Any node serves it.
//!
//! What is read is confirmed by a majority of kvdb's voters where one is reachable in time; else it is what this node knows,
//! and says so. What is changed is a command for kvdb, applied once per request id. A handler decides nothing: it parses the
//! request, gathers facts, calls a planner of [`isthmus_advice`], and proposes the command.
//!
//! Reading order: [`access`] (all that the API needs of the cluster), [`server`] (connections), [`guard`] (rights), [`intake`] (memory),
//! [`routes`], `handler`, `context` and `gather` (what handlers share), then the handlers; `kubernetes` serves `kubectl`, and `console` the web page.

#![allow(rustdoc::private_intra_doc_links)]

pub mod access;
mod attachments;
mod backups;
pub mod certificates;
mod changes;
mod clients;
mod console;
mod context;
mod credentials;
mod deletions;
mod drills;
mod errors;
mod evacuation;
mod events;
mod far;
mod gather;
pub mod guard;
mod handler;
mod input;
pub mod intake;
mod jobs;
pub mod joining;
mod kubernetes;
pub mod login;
mod members;
mod modify;
mod openapi;
mod places;
pub mod reads;
mod recovery;
mod room;
mod rotation;
pub mod routes;
mod schedules;
mod scrub;
pub mod server;
mod snapshots;
mod streams;
mod support;
mod survivors;
pub mod tokens;
mod upgrade;
mod upkeep;
pub mod visitors;
mod volume_data;

#[cfg(test)]
mod tests;
