//! How a cluster comes to be: one of the nodes that the configuration files name founds it, once every other one has promised itself to that
//! one. So one set of files makes one cluster, whatever is killed meanwhile and whoever is started first.
//!
//! ```text
//!          a founder asks                    there is a cluster
//!   free ─────────────────▶ promised ─────────────────────────────▶ taken
//!             (to itself: it founds) ── all others have promised ──▶
//! ```
//!
//! Who founds is no choice: the data node with the lowest number, of those that are not left out. An operator leaves nodes out by name
//! (`isthmusd run --form-without NODE`), and only silent ones are.
//!
//! Invariants:
//! * A node founds only while its own promise is to itself, and with the promise of every other node that is named and not left out.
//! * A promise is on the disk before it is given. It goes from one founder to another only where the first one is left out and silent, has
//!   itself promised the other, or lost its store: then it can't found any more.
//! * Who belongs to a cluster promises nothing: a node whose disk was emptied finds the cluster, and founds none.
//! * Nodes of two clusters with one id have no session with each other (`origin`; the transport's greeting says it).
//!
//! Reading order: [`origin`] (which cluster), [`question`] (what nodes say to each other), [`plan`] (what is next; pure), [`answer`] (what is
//! promised to whom; pure), [`record`] (what a store remembers), [`permission`] (to found alone), [`meeting`] (acts).

pub mod answer;
pub mod meeting;
pub mod origin;
pub mod permission;
pub mod plan;
pub mod question;
pub mod record;

#[cfg(test)]
mod tests;
