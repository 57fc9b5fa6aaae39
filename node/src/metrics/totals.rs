//! The counters of each `volume` label. They never fall, whichever volumes have that label over time.
//!
//! Prometheus takes a fall for a restart, and the whole new value for an increase. So each page adds only what a volume has counted since
//! the page before, to the label that the volume has now.

use crate::metrics::sample::{OTHERS, Row};
use isthmus_catalog::Catalog;
use isthmus_engine::VolumeId;
use isthmus_host::Figures;
use std::collections::{BTreeMap, BTreeSet};

/// Kept from one page to the next.
#[derive(Debug, Default)]
pub struct Totals {
    /// Each volume's own counters at the last page, unless all were zero.
    last: BTreeMap<VolumeId, Counters>,
    /// The volumes of the page that is being made.
    present: BTreeSet<VolumeId>,
    labels: BTreeMap<String, Counters>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Counters {
    figures: Figures,
    plain: [u64; 5],
}

impl Totals {
    /// Adds what a volume has counted since the last page to a label.
    pub fn count(&mut self, volume: VolumeId, label: &str, row: &mut Row) {
        let now = Counters {
            figures: row.figures.clone(),
            plain: plain(row).map(|counter| *counter),
        };
        let last = self.last.remove(&volume).unwrap_or_default();
        let total = self.labels.entry(label.to_owned()).or_default();
        // A replica that is opened again counts from zero.
        let increase = now.figures.since(&last.figures);
        total.figures.add(increase.as_ref().unwrap_or(&now.figures));
        for (total, (now, last)) in total.plain.iter_mut().zip(now.plain.iter().zip(last.plain)) {
            *total += now.checked_sub(last).unwrap_or(*now);
        }
        self.present.insert(volume);
        if now != Counters::default() {
            self.last.insert(volume, now);
        }
    }

    /// Puts the totals into a page's rows, and forgets the volumes that are gone for good.
    pub fn finish(&mut self, catalog: &Catalog, rows: &mut Vec<Row>) {
        if self.labels.contains_key(OTHERS) && rows.iter().all(|row| row.volume != OTHERS) {
            let volume = OTHERS.to_owned();
            rows.push(Row {
                volume,
                ..Row::default()
            });
        }
        for row in rows.iter_mut() {
            let total = self.labels.get(&row.volume).cloned().unwrap_or_default();
            row.figures = total.figures;
            for (counter, total) in plain(row).into_iter().zip(total.plain) {
                *counter = total;
            }
        }
        let present = std::mem::take(&mut self.present);
        (self.last).retain(|id, _| present.contains(id) || catalog.volumes.contains_key(id));
        if self.labels.len() > rows.len() {
            let known = catalog.volumes.values().map(|volume| &volume.name);
            let names = BTreeSet::from_iter(known.chain(rows.iter().map(|row| &row.volume)));
            self.labels.retain(|label, _| names.contains(label));
        }
    }
}

/// A row's counters beside its figures.
fn plain(row: &mut Row) -> [&mut u64; 5] {
    [
        &mut row.moved_bytes,
        &mut row.blocks.0,
        &mut row.blocks.1,
        &mut row.compared_bytes,
        &mut row.differences,
    ]
}
