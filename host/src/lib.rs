//! The host: one thread's worth of volumes. It joins each volume's engine, journal records and extents, carries out the engine's
//! effects, and speaks the replicas' wire format. It is synchronous: facts come in as calls with the time, what is to be done outside
//! (frames, replies to clients, questions to kvdb) goes out in [`Outputs`]. The simulator drives the same code as `isthmusd`.
//!
//! Reading order: [`output`], [`event`], [`wire`], [`digest`] (of what is committed), [`replica`] (one volume), `credit` (flow control), `pace` and `turns` (of resyncs), `paths` (of files), `lives` (whose records are whose), `local_clones`, `questions` (which answer is to which), `rescue` (of damaged records), [`host`], [`writers`] (which clients may write), [`salvage`], [`proposal`], [`status`], [`figures`].

mod credit;
pub mod digest;
pub mod event;
pub mod figures;
pub mod host;
mod lives;
mod local_clones;
pub mod output;
mod pace;
mod paths;
pub mod proposal;
mod questions;
pub mod replica;
mod rescue;
pub mod salvage;
pub mod status;
mod turns;
pub mod wire;
pub mod writers;

pub use event::Event;
pub use figures::{EpochChange, Figures, Histogram, Served, VolumeFigures};
pub use host::{CacheEvidence, DISK_HANGS_AFTER, Host, HostError, Identity, OwnMark, ScrubPace};
pub use isthmus_volume::{HEADER_BYTES, HeaderPolicy};
pub use output::{
    Changed, ClientError, ClientRequest, ImageRequest, Lane, Outcome, OutgoingFrame, Outputs, Run,
};
pub use proposal::command_of;
pub use status::{
    CopyProgress, FaultKind, FlatteningStatus, ImageStatus, ImagesStatus, Obstacle, OlderCopy,
    Overdue, Overwritten, ReplicaFault, ScrubStart, ScrubStatus, Sizes, VolumeStatus,
};
