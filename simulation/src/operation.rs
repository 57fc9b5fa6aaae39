//! What a client asked for, when, and what came of it.

use isthmus_engine::VolumeId;
use serde::{Deserialize, Serialize};

/// What a client asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// To see sectors.
    Read,
    /// To give them new content.
    Write,
    /// To make them zero.
    Zero,
    /// To let go of them: whole blocks inside become zero.
    Trim,
    /// To make everything durable.
    Flush,
}

/// A moment in the one order in which the simulation sees things happen. Never twice the same.
pub type Stamp = u64;

/// Not yet.
pub const NEVER: Stamp = u64::MAX;

/// A client's operation.
#[derive(Clone, Debug)]
pub struct Operation {
    /// Its number, which is also what a write leaves in its sectors.
    pub number: u64,
    /// Of which volume.
    pub volume: VolumeId,
    /// What.
    pub kind: Kind,
    /// The first sector that it may change or sees.
    pub first: u64,
    /// How many.
    pub count: u64,
    /// When it was asked for.
    pub begun: Stamp,
    /// When it was answered well; [`NEVER`] if it failed or was not answered.
    pub done: Stamp,
    /// For one that was not: the moment from which on it can't happen any more.
    pub void: Stamp,
    /// What a read saw, by sector.
    pub saw: Vec<u64>,
    /// Whether it is durable when it is answered, whatever the volume's policy (FUA).
    pub durably: bool,
    /// Whether it was answered, and may have been lost with power since, as the volume's policy allows.
    pub maybe_lost: bool,
    /// Whether it stands for what a clone has from its origin, which no loss takes back.
    pub is_inherited: bool,
}

impl Operation {
    /// An operation that has not begun yet, about `count` sectors from `first`.
    #[must_use]
    pub fn new(number: u64, volume: VolumeId, kind: Kind, first: u64, count: u64) -> Operation {
        let (first, count) = match kind {
            // Only whole blocks are given back.
            Kind::Trim => {
                let start = first.next_multiple_of(8);
                let end = (first + count) / 8 * 8;
                (start, end.saturating_sub(start))
            }
            Kind::Flush => (0, 0),
            Kind::Read | Kind::Write | Kind::Zero => (first, count),
        };
        Operation {
            number,
            volume,
            kind,
            first,
            count,
            begun: NEVER,
            done: NEVER,
            void: NEVER,
            saw: Vec::new(),
            durably: false,
            maybe_lost: false,
            is_inherited: false,
        }
    }
}
