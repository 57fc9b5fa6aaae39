//! Stores that go back: lives, marks, what members know of each other, and what follows from a finding.
//!
//! Two nodes hold one volume. Machines 0 and 1 are theirs; machine 2 is where a clone of either runs. A machine is copied at any moment.
//! The copy comes back as a disk, with its memory, beside the original, or together with the copies of all others.
//! A copy taken between two starts is a live copy that a start follows. A moved disk is a power cut: the same store under another boot id.
//!
//! Reading order: [`state`], [`step`], then `faults`, `evidence` and `service` (what the steps do), [`properties`], [`rule`].
//!
//! # Cuts
//! * kvdb is one value. It goes back only when all nodes do, and then to the moment of the newest copy.
//! * Promoting, levelling and opening are one step; so are a write and its acknowledgement. That the member learns of the commit is another.
//! * A lease lasts until somebody waits it out: a shorter one only means serving less.
//! * A mark may come at any moment, or never. So the bound is in events, not in seconds.
//! * A log is its own digest, at every position. The list of lives has no end.
//! * Of a store's other volumes there is one bit: whether it holds their marks.

mod evidence;
mod faults;
pub mod properties;
pub mod rule;
mod service;
pub mod state;
pub mod step;
