//! How a data node opens repositories, for the admin API and for jobs (decision 73).
//!
//! Reading order: [`runtime`] (the threads), [`peers`] (keys and probes between data nodes), [`opening`], [`writers`], [`calls`].

pub mod calls;
pub mod opening;
pub mod peers;
pub mod runtime;
pub mod writers;
