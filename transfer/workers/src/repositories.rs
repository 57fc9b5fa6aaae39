//! How a data node opens repositories, for the admin API and for jobs (decision 73).
//!
//! Reading order: [`peers`] (keys and probes between data nodes), [`opening`], [`writers`], [`messages`], `pages`, `ranges`, [`calls`].

pub mod calls;
pub(crate) mod health;
pub mod messages;
pub mod opening;
mod pages;
pub mod peers;
mod ranges;
pub mod writers;
