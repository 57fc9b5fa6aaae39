//! Facts in; the verdict, explanations and plans for dangerous commands out. Pure: `isthmusd` and the simulator run the same code.
//!
//! Reading order:
//!
//! * Input: [`telemetry`] (the peer message), [`observation`] (what the nodes said), [`reports`] (the same for the controllers), [`facts`].
//! * State: [`replicas`], [`volumes`], [`domains`], [`nodes`], [`links`], [`snapshots`], [`failovers`], [`timeline`], [`jobs`], [`versions`].
//! * Diagnosis: [`network`], [`causes`], [`majority`], then [`verdict`] and [`explain`].
//! * Plans: [`domain_changes`], [`volume_recovery`], [`kvdb_recovery`], [`deleted`], [`relocation`], [`publications`], [`schedules`], [`far`], [`joining`].
//!   A planner refuses with a [`rejection`].

pub mod backups;
pub mod causes;
pub mod deleted;
pub mod descriptions;
pub mod differences;
pub mod domain_changes;
pub mod domains;
pub mod drills;
pub mod evacuation;
pub mod explain;
pub mod facts;
pub mod failovers;
pub mod far;
pub mod jobs;
pub mod joining;
pub mod kvdb_recovery;
pub mod last_copy;
pub mod links;
pub mod losses;
pub mod machines;
pub mod majority;
pub mod network;
pub mod nodes;
pub mod observation;
pub mod older_copies;
pub mod overdue;
pub mod ownership;
pub mod placement;
pub mod problems;
pub mod publications;
pub mod rejection;
pub mod relocation;
pub mod replicas;
pub mod reports;
pub mod rollbacks;
pub mod schedules;
pub mod scrub;
pub mod seen;
pub mod snapshots;
mod space;
pub mod streams;
pub mod telemetry;
pub mod timeline;
pub mod upkeep;
pub mod verdict;
pub mod versions;
pub mod volume_recovery;
pub mod volumes;
pub mod work_owners;
