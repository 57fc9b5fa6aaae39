//! Taking application backups, with the operator's real rights, a real storage cluster and an S3 server.

mod locations;
mod rig;
mod schedules;
mod taking;
