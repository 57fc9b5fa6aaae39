//! Disks that go back in time (I13): the rules of `docs/decisions/0034-being-current-is-proven.md`, as two small models.
//!
//! A copy of a machine is a second machine's worth of state, which the protocol's model has no room for. So these two take as one step
//! what that model, or Raft, shows to be safe in many.
//!
//! Reading order: [`crate::search`] (how both are explored), [`stores`] (rules 1 to 8, on a kvdb that is right), [`voters`] (rules 4 and 9 to 11:
//! how far kvdb is right). The bounds are in `tests/models/rollback.rs`.

pub mod stores;
pub mod voters;
