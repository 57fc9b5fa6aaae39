//! A member takes part in Raft only after it has asked the others what they hold: its disk may have gone back (I13, decision 34).
//!
//! ```text
//!   start ──▶ Calling ── enough have answered ──▶ CatchingUp ── holds the newest log ──▶ Current
//!               │ ▲                                                                        │
//!               │ └──────────────────────── its sessions ended ────────────────────────────┘
//!               └── the leader lacks what is committed here ──▶ Outvoted
//! ```
//!
//! Reading order: `tally` (what follows from the answers), `rounds` (who asks when). What is let through meanwhile is in `crate::gate`.

mod rounds;
mod tally;

pub(crate) use rounds::attend;
