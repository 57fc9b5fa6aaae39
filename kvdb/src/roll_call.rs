//! A member takes part in Raft only after it has asked the others what they hold: its disk may have gone back (I13, decision 34).
//!
//! ```text
//!   start ──▶ Calling ── enough have answered ──▶ CatchingUp ── holds the newest log ──▶ Current
//!               │ ▲                                                                        │
//!               │ └──────────────────────── its sessions ended ────────────────────────────┘
//!               └── the leader lacks what is committed here ──▶ Outvoted
//! ```
//!
//! Reading order: `tally` (what is asked, and what follows from the answers), `gate` (what is let through meanwhile), `rounds` (who asks when).

mod gate;
mod rounds;
mod tally;

pub use gate::Admission;
pub(crate) use gate::Gate;
pub(crate) use rounds::attend;
pub(crate) use tally::{Call, Presence};
