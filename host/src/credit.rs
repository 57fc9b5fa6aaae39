//! Flow control: how much a primary may order before earlier records are committed (I15, decision 55).
//!
//! A record in doubt takes journal space at every member, and a checkpoint needs as much again to carry it forward. So each node divides a
//! fixed part of its journal among the primaries that write to it, its own included.
//!
//! Invariants:
//! * Room to carry all records in doubt forward is kept free, so the journal can always be recycled.
//! * A volume with nothing in doubt may always order its next step, whatever other volumes hold.
//! * A node's own primaries can't use the credit of its peers, so two nodes never wait for each other.
//!
//! Modules in reading order: `budget` (the parts of a journal), `link` (the bytes on their way to a peer), `ledger` (who holds how much).

mod budget;
mod ledger;
mod link;

pub(crate) use budget::carried_bytes;
pub(crate) use ledger::{Charge, Holding, Ledger, Shortage};
