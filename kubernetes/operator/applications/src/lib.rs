//! An application's objects in a Kubernetes cluster: collecting, copying, stopping and starting them.
//!
//! Objects are plain JSON, so fields that this crate does not know travel unchanged.
//!
//! Reading order: `kinds` (what can be collected), `object`, `store` (requests), `inventory`,
//! [`Selection`], `references` and `collect` (what is taken), `switch`, `workload` and `passive` (stopping), `portable` (what belongs to no
//! cluster). On these stand [`claims`], [`scale`] and [`copy`], and on those [`users`] and [`moves`]. [`rules`] runs commands in pods.

pub mod claims;
mod cloudnativepg;
mod collect;
pub mod control_planes;
pub mod copy;
pub mod cron;
mod finalizers;
mod hypershift;
mod inventory;
mod kinds;
mod machines;
pub mod moves;
mod object;
mod passive;
pub mod points;
mod portable;
mod references;
pub mod rules;
pub mod scale;
mod selection;
mod shipped;
mod store;
mod switch;
pub mod users;
pub mod webhooks;
mod workload;

pub use copy::{archive, restore};
pub use isthmus_resources::Error;
pub use object::ObjectName;
pub use selection::Selection;

/// The usual name of our CSI driver.
pub const DRIVER: &str = "csi.isthmus.dev";
