//! Backups with a real S3 server and stock restic: their [`uses`], under [`faults`], and after a [`total_loss`].

mod faults;
mod store;
mod total_loss;
mod uses;
