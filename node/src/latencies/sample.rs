//! The points of all series in one interval.

use super::point::Point;
use isthmus_api::LatencyKind;
use isthmus_engine::{NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Volumes with points of their own in a sample. The others count only for the node as a whole.
pub const VOLUMES_MAX: usize = 1000;
/// The same for hourly samples, and on disk: about 20 KiB a sample, and 9 MiB for all.
pub const SAVED_VOLUMES_MAX: usize = 200;
const ENCODED_BYTES_MAX: usize = 1 << 20;

/// The length of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    TenSeconds,
    TwoMinutes,
    Hour,
}

/// Names a sample, whose content never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SampleId {
    /// The end of its interval.
    pub at_seconds: u64,
    pub tier: Tier,
}

/// The operation that a series measures, with its volume or peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    Node(LatencyKind),
    Volume(VolumeId, LatencyKind),
    RoundTrip(NodeId),
}

/// In the order of the subjects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample(Vec<(Subject, Point)>);

impl Tier {
    pub const ALL: [Tier; 3] = [Tier::TenSeconds, Tier::TwoMinutes, Tier::Hour];

    pub const fn seconds(self) -> u32 {
        match self {
            Tier::TenSeconds => 10,
            Tier::TwoMinutes => 120,
            Tier::Hour => 3600,
        }
    }

    /// Which interval of this length a time belongs to.
    pub fn slot(self, at_seconds: u64) -> u64 {
        at_seconds / u64::from(self.seconds())
    }
}

impl Sample {
    /// Leaves out all but the volumes whose requests took the most time.
    pub fn new(points: BTreeMap<Subject, Point>, volumes_max: usize) -> Sample {
        let mut sums = BTreeMap::<VolumeId, u128>::new();
        for (subject, point) in &points {
            if let Subject::Volume(id, _) = subject {
                *sums.entry(*id).or_default() += u128::from(point.sum_us());
            }
        }
        let mut sums = Vec::from_iter(sums);
        sums.sort_by_key(|(_, sum_us)| Reverse(*sum_us));
        let dropped = BTreeSet::from_iter(sums.iter().skip(volumes_max).map(|(id, _)| *id));
        let is_dropped =
            |it: &Subject| matches!(it, Subject::Volume(id, _) if dropped.contains(id));
        let mut kept = Vec::from_iter(points.into_iter().filter(|(it, _)| !is_dropped(it)));
        kept.shrink_to_fit();
        Sample(kept)
    }

    /// Merges the shorter samples of one interval, oldest first, into one of this tier.
    pub fn merged(parts: impl Iterator<Item = Sample>, tier: Tier) -> Sample {
        let (merge, volumes_max): (fn(&mut Point, &Point), _) = match tier {
            Tier::Hour => (Point::merge, SAVED_VOLUMES_MAX),
            Tier::TenSeconds | Tier::TwoMinutes => (Point::merge_within_slot, VOLUMES_MAX),
        };
        let mut points = BTreeMap::new();
        for (subject, later) in parts.flat_map(|it| it.0) {
            let entry = points.entry(subject);
            entry.and_modify(|it| merge(it, &later)).or_insert(later);
        }
        Sample::new(points, volumes_max)
    }

    /// The points of a volume, or else of the node and its links.
    pub fn of(&self, volume: Option<VolumeId>) -> impl Iterator<Item = &(Subject, Point)> {
        self.0.iter().filter(move |(subject, _)| match subject {
            Subject::Volume(id, _) => Some(*id) == volume,
            Subject::Node(_) | Subject::RoundTrip(_) => volume.is_none(),
        })
    }

    pub fn encode(&self) -> Option<Vec<u8>> {
        let saved = Sample::new(self.0.iter().copied().collect(), SAVED_VOLUMES_MAX);
        bincode::serde::encode_to_vec(saved.0, bincode::config::standard()).ok()
    }

    pub fn decode(bytes: &[u8]) -> Option<Sample> {
        let config = bincode::config::standard().with_limit::<ENCODED_BYTES_MAX>();
        let (points, _) = bincode::serde::decode_from_slice(bytes, config).ok()?;
        Some(Sample::new(points, SAVED_VOLUMES_MAX))
    }
}
