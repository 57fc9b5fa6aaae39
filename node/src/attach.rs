//! `isthmusd attach`, `detach` and `attachments`: a volume as a block device of a member's machine (decision 43).
//!
//! An attachment is a right in the catalog, a folder in `/run`, a process, a device and two links. They are made in that order and removed
//! in the opposite one, so that either command can clear up after a crash at any point.
//!
//! Reading order: the commands [`attaching`], [`detaching`] and [`listing`]; the [`process`]; [`take_over`] and [`hand_over`];
//! [`home`] (whose machine this is), [`admin`] (the
//! API), [`places`] (how nodes are reached), [`local`] (what is on this machine), [`names`] (the links), [`patience`], [`unit`](mod@unit).

mod admin;
mod attaching;
mod detaching;
mod hand_over;
mod home;
mod listing;
mod local;
mod names;
mod patience;
mod places;
mod process;
mod take_over;
mod unit;

pub use attaching::{Attach, attach};
pub use detaching::{Detach, detach};
pub use listing::{List, list};
pub use process::{run_companion, serve};
