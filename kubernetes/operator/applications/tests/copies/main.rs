//! Copies and scales applications between two real API servers.

mod back;
mod collection;
mod custom;
mod forward;
mod manifests;
mod omissions;
mod ports;
mod purge;
mod references;
mod rules;
mod scale;
mod sites;
mod stopping;
mod volumes;
