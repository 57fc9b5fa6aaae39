//! The admin API's types, as JSON: what `isthmusd` answers and what it is sent; and the one [`client`] that all our programs use.
//!
//! Times are milliseconds of wall-clock time since 1970 (`*_ms`), for people; sizes are bytes. Whatever can be old says in
//! [`Observed`] or in an `observed_at_ms` when it was seen, and whatever is wrong says why (`reason`) and what to do (`next`).
//!
//! The doc comments of the types become the descriptions in the OpenAPI document, so they are written for the API's users.
//! Only the feature `schema` compiles its generator; nodes serve the generated file.
//!
//! Reading order: [`endpoints`], [`observed`], [`domains`], [`volumes`], [`snapshots`], [`nodes`], [`links`], [`status`], [`verdict`], [`explain`],
//! [`failovers`], [`events`], [`recovery`], [`evacuation`], [`jobs`], [`schedules`], [`diagnostics`], [`upgrade`], [`caller`], [`credentials`], [`authority`], [`expiry`], [`error`]; how sizes and times are written: [`size`], [`timestamp`].

mod attachments;
pub mod authority;
mod backup_files;
mod backups;
pub mod caller;
mod capacity;
mod changed_blocks;
pub mod client;
pub mod clients;
pub mod comparison;
pub mod credentials;
mod deletions;
pub mod diagnostics;
pub mod domains;
pub mod drills;
pub mod endpoint;
pub mod endpoints;
pub mod error;
pub mod evacuation;
pub mod events;
pub mod expiry;
pub mod explain;
pub mod failovers;
pub mod fallback;
mod holds;
mod images;
mod io_limits;
pub mod jobs;
mod joining;
pub mod kubectl;
pub mod latencies;
pub mod links;
pub mod nodes;
pub mod observed;
#[cfg(feature = "schema")]
pub mod openapi;
mod peers;
mod problems;
mod progress;
mod protections;
mod queries;
pub mod recovery;
mod repositories;
mod restores;
pub mod schedules;
mod scrub;
pub mod size;
pub mod snapshots;
pub mod status;
pub mod streams;
pub mod text;
pub mod timestamp;
mod token_text;
pub mod upgrade;
mod upkeep;
pub mod verdict;
pub mod volume_data;
pub mod volumes;
mod work_owner;

pub use attachments::*;
pub use backup_files::*;
pub use backups::*;
pub use caller::CALLER_HEADER;
pub use capacity::*;
pub use changed_blocks::*;
pub use client::{REQUEST_ID_HEADER, RETRY_HEADER};
pub use clients::*;
pub use comparison::*;
pub use credentials::*;
pub use deletions::*;
pub use diagnostics::*;
pub use domains::*;
pub use drills::*;
pub use error::*;
pub use evacuation::*;
pub use events::*;
pub use expiry::*;
pub use explain::*;
pub use failovers::*;
pub use holds::*;
pub use images::*;
pub use io_limits::*;
pub use jobs::*;
pub use joining::*;
pub use latencies::*;
pub use links::*;
pub use nodes::*;
pub use observed::*;
pub use peers::*;
pub use problems::*;
pub use progress::*;
pub use protections::*;
pub use queries::*;
pub use recovery::*;
pub use repositories::*;
pub use restores::*;
pub use schedules::*;
pub use scrub::*;
pub use snapshots::*;
pub use status::*;
pub use streams::*;
pub use upgrade::*;
pub use upkeep::*;
pub use verdict::*;
pub use volume_data::*;
pub use volumes::*;
pub use work_owner::*;
