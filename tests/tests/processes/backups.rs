//! Backups with a real S3 server and stock restic: their [`uses`], under [`faults`], in many [`rounds`], and after a [`total_loss`].

mod faults;
mod rounds;
mod store;
mod total_loss;
mod uses;
