//! Clients that reach a node over TLS: callers of the admin API, and NBD clients.
//!
//! Reading order: [`judgement`] (whether a credential counts), [`denials`], [`reception`], [`errand`] (what nodes ask each other).

pub mod denials;
pub mod errand;
pub mod judgement;
pub mod reception;
