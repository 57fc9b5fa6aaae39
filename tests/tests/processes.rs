//! Rules of a whole cluster, checked with real processes.

#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

mod access;
mod attaching;
mod backups;
mod causes;
mod certificates;
mod clients;
mod comparison;
mod configuration;
mod console;
mod contention;
mod database;
mod deletions;
mod diskless;
mod domains;
mod evacuation;
mod events;
mod export;
mod far;
mod founding;
mod installing;
mod intake;
mod jobs;
mod kubectl;
mod limits;
mod machines;
mod members;
mod moves;
mod nbds;
mod open_files;
mod operating;
mod parts;
mod paths;
mod quickstart;
mod recovery;
mod released;
mod rounds;
mod rows;
mod salvage;
mod schedules;
mod scrub;
mod service;
mod snapshots;
mod upkeep;
mod verdict;
mod walkthrough;
