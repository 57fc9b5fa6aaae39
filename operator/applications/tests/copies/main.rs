//! Copies and scales applications between two API servers. With `ISTHMUS_REAL_KUBERNETES`, they are real ones.

mod back;
mod collection;
mod custom;
mod forward;
mod manifests;
mod omissions;
mod ports;
mod purge;
mod scale;
mod sites;
mod stopping;
mod volumes;
