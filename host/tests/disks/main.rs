//! What a disk's faults come to, with two hosts: fault table rows 12 (bad blocks), 13 (a disk full or failing on one side) and 14 (full on both).
//! And, over the same two, what a host counts and times (`figures`), that replicas find out when they differ (`digests`, `comparison`), that it is said what a
//! returning one loses (`diverging`), and a primary without clients (`yielding`).

#![allow(clippy::unwrap_used)] // all of this is a test, but clippy sees no test function around the helpers

mod answers;
mod blocks;
mod closed;
mod comparison;
mod credit;
mod digests;
mod diverging;
mod exclusive;
mod fallback;
mod faults;
mod figures;
mod flattening;
#[cfg(feature = "mutations")]
mod gaps;
mod growth;
mod hung;
mod images;
mod journal;
mod last_copy;
mod leases;
#[path = "../../../tests/src/length.rs"]
mod length;
mod many;
mod restores;
mod resync;
mod scattered;
mod sick;
#[path = "../sites/main.rs"]
mod sites;
mod space;
mod streams;
mod thin;
mod waiting;
mod world;
mod writers;
