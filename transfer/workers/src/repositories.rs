//! How a data node opens repositories, for the admin API and for jobs (decision 73).
//!
//! Reading order: [`peers`] (keys and probes between data nodes), [`opening`], [`writers`], [`messages`], `pages`, [`calls`], `housekeeping`,
//! `left_locks`.

pub mod calls;
pub(crate) mod health;
pub(crate) mod housekeeping;
mod left_locks;
pub mod messages;
pub mod opening;
mod pages;
pub mod peers;
pub mod writers;
