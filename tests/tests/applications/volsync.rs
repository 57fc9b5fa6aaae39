//! VolSync's objects with Isthmus as their external provider.

mod peer;
mod restic;
pub mod site;
