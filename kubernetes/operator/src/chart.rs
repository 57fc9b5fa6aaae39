//! The commands that the Helm chart runs besides the operator itself (decision 93).
//!
//! ```text
//! isthmus-operator node        in each node's pod: founds or joins a cluster, then becomes isthmusd
//! isthmus-operator agent       on each data machine: stop permits for rollouts and drains; one of them also tends tokens and workers
//! isthmus-operator uninstall   a hook before `helm uninstall`
//! ```
//!
//! Invariants:
//! * A cluster is founded only if every data machine has reported an empty folder.
//! * A running data node or witness is replaced, and its machine can be drained, only under a stop permit.
//! * A device pod is never deleted while its machine has a volume attached.
//! * Only diskless nodes are removed from the storage cluster.
//!
//! Reading order: [`release`] (names, and what all share); [`entry`], [`founding`]; [`agent`], [`guard`], [`revisions`], [`tokens`],
//! [`members`], [`devices`]; [`uninstall`].

pub mod agent;
mod devices;
pub mod entry;
mod founding;
mod guard;
mod members;
pub mod release;
mod revisions;
mod tokens;
pub mod uninstall;
