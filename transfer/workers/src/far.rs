//! A data node's part in far copies (decisions 74 and 88).
//!
//! Reading order: `client` (requests to a peer), `relay` (the same through another node), `callbacks` (the answers to a peer that has no
//! route), `turn` (which node polls and inspects), `polling` (hears the peer, and begins transfers), `inspection` (which points are
//! usable), `hand_over` (when a relocation may end), `receiving` (the worker of a transfer), `pace` (its rate limit and progress), `room`
//! (its need for space), [`serving`] (answers a peer), [`calls`] (what the admin API asks for).

mod callbacks;
pub mod calls;
mod client;
mod hand_over;
pub(crate) mod inspection;
mod pace;
pub(crate) mod polling;
pub(crate) mod receiving;
pub(crate) mod relay;
mod room;
pub mod serving;
pub(crate) mod turn;
