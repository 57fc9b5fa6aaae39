//! The controllers, driven by catalogs, reports and times that are written by hand.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod agenda;
mod backups;
mod calendar;
mod clones;
mod cluster;
mod cuts;
mod deletions;
mod domains;
mod failover;
mod jobs;
mod level;
mod places;
mod relocations;
mod returns;
mod rotation;
mod schedules;
mod time;
