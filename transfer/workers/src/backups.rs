//! The worker of backups, of restores from them, and of other jobs in repositories (decision 73).
//!
//! A task can be dropped at any point, and the next worker resumes from what is in the repository and the catalog.
//!
//! Reading order: [`job`], `attempt` (retries and reports), `outage`, then the work: `writing` (paced by `yielding`), `keep_rules`, `upkeep`,
//! `narrowing`, `restoring`, `drilling`.

mod attempt;
mod drilling;
pub mod job;
mod keep_rules;
mod narrowing;
mod outage;
mod restoring;
mod upkeep;
mod writing;
mod yielding;
