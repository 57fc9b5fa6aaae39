//! The worker of backups, of restores from them, and of other jobs in repositories (decision 73).
//!
//! Invariant: a task runs only while this node's catalog names the node as its job's worker, under the task's fencing number. A task can be
//! dropped at any point, and the next worker resumes from what is in the repository and the catalog.
//!
//! Reading order: [`supervisor`], `attempt` (retries and reports), then the work: `writing` (paced by `yielding`), `upkeep`, `restoring`.

mod attempt;
mod restoring;
pub mod supervisor;
mod upkeep;
mod writing;
mod yielding;
