//! All series of one node.

use super::series::Series;
use isthmus_api::{LatencyKind, LatencySeries};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_host::Figures;
use std::collections::BTreeMap;

/// Volumes with series of their own: at most 16 KiB each. The others count only for the node as a whole.
const VOLUMES_MAX: usize = 1000;
const KINDS: [LatencyKind; 3] = [LatencyKind::Write, LatencyKind::Read, LatencyKind::Journal];

/// How many things of each of [`KINDS`] a replica has timed, and their microseconds together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals([(u64, u64); KINDS.len()]);

/// A node's series.
#[derive(Debug, Default)]
pub struct Ledger {
    before: BTreeMap<VolumeId, Totals>,
    node: [Series; KINDS.len()],
    volumes: BTreeMap<VolumeId, [Series; KINDS.len()]>,
    round_trips: BTreeMap<NodeId, Series>,
}

impl Totals {
    /// What the host has counted.
    pub fn of(figures: &Figures) -> Totals {
        let timed = [
            &figures.writes.latency,
            &figures.reads.latency,
            &figures.journal,
        ];
        Totals(timed.map(|it| (it.count(), it.sum().as_micros() as u64)))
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
        self.volumes.retain(|volume, all| {
            let left = all.each_mut().map(|series| series.prune(at_seconds));
            left.contains(&true) && totals.contains_key(volume)
        });
        let mut together = Totals::default();
        for (volume, now) in &totals {
            let before = self.before.get(volume).copied().unwrap_or_default();
            if *now != before && self.volumes.len() < VOLUMES_MAX {
                self.volumes.entry(*volume).or_default();
            }
            for (kind, (now, before)) in now.0.into_iter().zip(before.0).enumerate() {
                // A replica that was made anew counts from zero.
                let (count, sum_us) = (now.0.checked_sub(before.0))
                    .zip(now.1.checked_sub(before.1))
                    .unwrap_or(now);
                together.0[kind].0 += count;
                together.0[kind].1 += sum_us;
                if let Some(all) = self.volumes.get_mut(volume) {
                    all[kind].note(at_seconds, count, sum_us);
                }
            }
        }
        self.before = totals;
        for (series, (count, sum_us)) in self.node.iter_mut().zip(together.0) {
            series.prune(at_seconds);
            series.note(at_seconds, count, sum_us);
        }
        self.round_trips.retain(|_, it| it.prune(at_seconds));
        for (peer, median_us) in round_trips {
            let series = self.round_trips.entry(peer).or_default();
            series.note(at_seconds, 1, median_us);
        }
    }

    /// The series of a volume, or else of the node, that have points.
    pub fn list(
        &self,
        node: &str,
        volume: Option<VolumeId>,
        name_of: impl Fn(NodeId) -> Option<String>,
    ) -> Vec<LatencySeries> {
        let shown = |kind, peer, series: &Series| LatencySeries {
            node: node.to_owned(),
            kind,
            peer,
            points: series.points(),
        };
        let timed = volume.map_or(Some(&self.node), |id| self.volumes.get(&id));
        let timed = timed.into_iter().flatten().zip(KINDS);
        let timed = timed.map(|(series, kind)| shown(kind, None, series));
        let links = self.round_trips.iter().filter(|_| volume.is_none());
        let links = links.filter_map(|(peer, series)| {
            Some(shown(LatencyKind::RoundTrip, Some(name_of(*peer)?), series))
        });
        let all = timed.chain(links);
        all.filter(|series| !series.points.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(ledger: &mut Ledger, at_seconds: u64, writes: &[(u64, (u64, u64))]) {
        let totals = writes.iter();
        let totals = totals.map(|(id, it)| (VolumeId(*id), Totals([*it, (0, 0), (0, 0)])));
        ledger.note(at_seconds, totals.collect(), std::iter::empty());
    }

    fn means(ledger: &Ledger, volume: Option<u64>) -> Vec<u32> {
        let all = ledger.list("a1", volume.map(VolumeId), |_| None);
        let points = all.into_iter().flat_map(|series| series.points);
        points.map(|point| point.mean_us).collect()
    }

    #[test]
    fn a_point_is_what_happened_since_the_sample_before() {
        let mut ledger = Ledger::default();
        note(&mut ledger, 10, &[(1, (10, 1000)), (2, (30, 9000))]);
        note(&mut ledger, 20, &[(1, (20, 6000)), (2, (30, 9000))]);
        note(&mut ledger, 30, &[(1, (2, 140))]);
        assert_eq!(means(&ledger, Some(1)), [100, 500, 70]);
        assert_eq!(means(&ledger, None), [250, 500, 70]);
        assert!(means(&ledger, Some(2)).is_empty(), "it was deleted");
    }

    #[test]
    fn idle_volumes_take_no_place_and_busy_ones_past_the_limit_count_for_the_node() {
        let mut ledger = Ledger::default();
        let volumes = (0..5000).map(|id| (id, if id < 3000 { (0, 0) } else { (1, 100) }));
        note(&mut ledger, 10, &volumes.collect::<Vec<_>>());
        assert_eq!(ledger.volumes.len(), VOLUMES_MAX);
        assert_eq!(means(&ledger, Some(3000)), [100]);
        assert_eq!(ledger.node[0].points()[0].count, 2000);
    }
}
