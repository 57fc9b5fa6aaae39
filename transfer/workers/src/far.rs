//! A data node's part in far copies (decision 74).
//!
//! Reading order: `client` (requests to a peer), `polling` (hears the peer, and begins transfers), `receiving` (the worker of a transfer),
//! `pace` (its rate limit and progress), [`serving`] (answers a peer), [`calls`] (what the admin API asks for).

pub mod calls;
mod client;
mod pace;
pub(crate) mod polling;
pub(crate) mod receiving;
pub mod serving;
