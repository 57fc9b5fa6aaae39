//! A node's samples: one every ten seconds for ten minutes, one every two minutes for six hours, and one an hour for a week.

use super::point::Point;
use super::sample::{Sample, SampleId, Subject, Tier, VOLUMES_MAX};
use isthmus_api::{HISTORY_SECONDS, LatencyKind, LatencySeries};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_host::{Figures, Histogram, Served};
use std::collections::BTreeMap;
use std::time::Duration;

const KINDS: [LatencyKind; 3] = [LatencyKind::Write, LatencyKind::Read, LatencyKind::Journal];
/// Samples of the first tier become one of the second after this many seconds.
const MERGES: [(Tier, Tier, u64); 2] = [
    (Tier::TenSeconds, Tier::TwoMinutes, 600),
    (Tier::TwoMinutes, Tier::Hour, 6 * 3600),
];
/// A week takes at most 440. This holds the bound even where the wall clock jumps.
const SAMPLES_MAX: usize = 512;

/// A replica's timings for each of [`KINDS`]: about 600 bytes, or no allocation if it has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals(Option<Box<[Served; KINDS.len()]>>);

/// A node's series.
#[derive(Debug, Default)]
pub struct Ledger {
    before: BTreeMap<VolumeId, Totals>,
    /// The newest sample's two minutes, and their latencies so far.
    slot: (u64, BTreeMap<Subject, Histogram>),
    samples: BTreeMap<SampleId, Sample>,
}

impl Totals {
    /// What the host has counted.
    pub fn of(figures: &Figures) -> Totals {
        let journal = Served {
            bytes: 0,
            latency: figures.journal.clone(),
        };
        let timed = [figures.writes.clone(), figures.reads.clone(), journal];
        let has_timed = timed.iter().any(|it| it.latency.count() > 0);
        Totals(has_timed.then(|| Box::new(timed)))
    }
}

impl Ledger {
    /// Takes a sample: the totals of all replicas, and the median round trips in microseconds.
    pub fn note(
        &mut self,
        at_seconds: u64,
        totals: BTreeMap<VolumeId, Totals>,
        round_trips: impl Iterator<Item = (NodeId, u64)>,
    ) {
        let mut served = self.served_since_last(totals);
        for (peer, median_us) in round_trips {
            let latency = &mut served.entry(Subject::RoundTrip(peer)).or_default().latency;
            latency.note(Duration::from_micros(median_us));
        }
        let (tier, slot) = (Tier::TenSeconds, Tier::TwoMinutes.slot(at_seconds));
        if self.slot.0 != slot {
            self.slot = (slot, BTreeMap::new());
        }
        let points = BTreeMap::from_iter(served.into_iter().filter_map(|(subject, served)| {
            let slot = self.slot.1.entry(subject).or_default();
            slot.add(&served.latency);
            Some((
                subject,
                Point::new(at_seconds, tier.seconds(), &served, slot)?,
            ))
        }));
        if !points.is_empty() {
            let sample = Sample::new(points, VOLUMES_MAX);
            self.samples.insert(SampleId { at_seconds, tier }, sample);
        }
        self.compact(at_seconds);
    }

    /// The series of a volume, or else of the node, that have points. Those after `now_seconds` are from a wrong clock.
    pub fn list(
        &self,
        node: &str,
        volume: Option<VolumeId>,
        now_seconds: u64,
        name_of: impl Fn(NodeId) -> Option<String>,
    ) -> Vec<LatencySeries> {
        let mut series = BTreeMap::<Subject, Vec<&Point>>::new();
        let week = now_seconds.saturating_sub(HISTORY_SECONDS)..=now_seconds;
        let past = (self.samples.iter()).filter(|(id, _)| week.contains(&id.at_seconds));
        for (subject, point) in past.flat_map(|(_, sample)| sample.of(volume)) {
            series.entry(*subject).or_default().push(point);
        }
        let shown = series.into_iter().filter_map(|(subject, points)| {
            let (kind, peer) = match subject {
                Subject::Node(kind) | Subject::Volume(_, kind) => (kind, None),
                Subject::RoundTrip(peer) => (LatencyKind::RoundTrip, Some(name_of(peer)?)),
            };
            Some(LatencySeries {
                node: node.to_owned(),
                kind,
                peer,
                points: points.iter().map(|it| it.shown(kind)).collect(),
            })
        });
        shown.collect()
    }

    pub fn ids(&self) -> impl Iterator<Item = SampleId> {
        self.samples.keys().copied()
    }

    /// A sample as it is saved.
    pub fn encode(&self, id: SampleId) -> Option<Vec<u8>> {
        self.samples.get(&id)?.encode()
    }

    /// Adds a saved sample, unless it can't be read.
    pub fn restore(&mut self, id: SampleId, bytes: &[u8]) {
        if let Some(sample) = Sample::decode(bytes) {
            self.samples.entry(id).or_insert(sample);
        }
    }

    fn served_since_last(
        &mut self,
        totals: BTreeMap<VolumeId, Totals>,
    ) -> BTreeMap<Subject, Served> {
        let mut all = BTreeMap::<Subject, Served>::new();
        for (volume, now) in &totals {
            let before = self.before.get(volume).and_then(|it| it.0.as_deref());
            let Some(now) = now.0.as_deref().filter(|now| Some(*now) != before) else {
                continue;
            };
            for (index, (now, kind)) in now.iter().zip(KINDS).enumerate() {
                // A replica that was made anew counts from zero.
                let since = before.and_then(|before| now.since(&before[index]));
                let served = since.as_ref().unwrap_or(now);
                for subject in [Subject::Node(kind), Subject::Volume(*volume, kind)] {
                    all.entry(subject).or_default().add(served);
                }
            }
        }
        self.before = totals;
        all
    }

    /// Merges whole intervals only, so that each sample is saved once.
    fn compact(&mut self, now_seconds: u64) {
        for (short, tier, after_seconds) in MERGES {
            let open = tier.slot(now_seconds.saturating_sub(after_seconds));
            let is_due = |id: &SampleId| id.tier == short && tier.slot(id.at_seconds) < open;
            let due = Vec::from_iter(self.ids().filter(is_due));
            let is_same = |one: &SampleId, other: &SampleId| {
                tier.slot(one.at_seconds) == tier.slot(other.at_seconds)
            };
            for ids in due.chunk_by(is_same) {
                let at_seconds = ids[ids.len() - 1].at_seconds;
                let parts = ids.iter().filter_map(|id| self.samples.remove(id));
                let merged = Sample::merged(parts, tier);
                self.samples.insert(SampleId { at_seconds, tier }, merged);
            }
        }
        // No sample goes for its age, because the clock may be wrong.
        let mut ids = Vec::from_iter(self.ids());
        ids.sort_by_key(|id| id.at_seconds.abs_diff(now_seconds));
        for id in ids.iter().skip(SAMPLES_MAX) {
            self.samples.remove(id);
        }
    }
}

#[cfg(test)]
mod tests;
