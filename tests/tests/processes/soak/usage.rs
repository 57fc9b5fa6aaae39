//! The resources that `a1` of each cluster and the repository use, after each round.

use super::World;
use crate::processes::far::steps::{Cluster, Node, run};
use isthmus_catalog::Catalog;
use std::collections::BTreeMap;
use std::fs;
use tests::scratch::allocated_bytes;

/// Caches and bounded lists are still filling in a shorter run.
const ROUNDS_MIN: usize = 90;
const GROWTH_PERCENT_MAX: u64 = 10;

/// The samples of each measure, by its name.
#[derive(Default)]
pub struct Usage(BTreeMap<String, Vec<u64>>);

impl Usage {
    pub(super) fn sample(&mut self, world: &World) {
        let stored = allocated_bytes(world.store.folder.path()) >> 20;
        let mut samples = vec![("repository MiB".to_owned(), stored)];
        for (end, cluster) in [("near", &world.pair.near), ("far", &world.pair.far)] {
            samples
                .extend(of_cluster(cluster).map(|(name, value)| (format!("{end} {name}"), value)));
        }
        println!("  {samples:?}");
        for (name, value) in samples {
            self.0.entry(name).or_default().push(value);
        }
    }

    /// Compares the run's last two thirds.
    pub fn assert_level(&self) {
        let mut growing = Vec::new();
        for (name, samples) in &self.0 {
            let thirds = samples.chunks(samples.len().div_ceil(3));
            // Files are closed between jobs, so their median depends on the moments of the samples.
            let level = if name.ends_with("files") {
                peak
            } else {
                median
            };
            let levels = Vec::from_iter(thirds.map(level));
            println!("{name}: in each third {levels:?}");
            if samples.len() >= ROUNDS_MIN
                && levels[2] * 100 > levels[1] * (100 + GROWTH_PERCENT_MAX)
            {
                growing.push(name);
            }
        }
        assert!(growing.is_empty(), "these do not level off: {growing:?}");
    }
}

fn of_cluster(cluster: &Cluster) -> [(&'static str, u64); 5] {
    let process = format!("/proc/{}", cluster.process_id(Node::A1));
    let count = |folder| fs::read_dir(format!("{process}/{folder}")).unwrap().count() as u64;
    let status = fs::read_to_string(format!("{process}/status")).unwrap();
    let mut words = status.split_whitespace().skip_while(|it| *it != "RssAnon:");
    let memory_kib: u64 = words.nth(1).unwrap().parse().unwrap();
    [
        ("memory MiB", memory_kib >> 10),
        ("files", count("fd")),
        ("threads", count("task")),
        (
            "disk MiB",
            allocated_bytes(&cluster.folder().join("a1")) >> 20,
        ),
        ("catalog KiB", catalog_bytes(cluster) >> 10),
    ]
}

/// Without the audit trail, which takes hours to reach its fixed limit.
fn catalog_bytes(cluster: &Cluster) -> u64 {
    let file = cluster.folder().join("catalog.json");
    run(cluster, &format!("kvdb snapshot save {}", file.display()));
    let saved: serde_json::Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    fs::remove_file(file).unwrap();
    let hex = saved["catalog"].as_str().unwrap();
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let mut catalog =
        Catalog::decode(&Vec::from_iter((0..hex.len()).step_by(2).map(byte))).unwrap();
    assert!(catalog.audit.len() <= Catalog::AUDIT_MAX);
    catalog.audit.clear();
    catalog.encode().unwrap().len() as u64
}

fn peak(samples: &[u64]) -> u64 {
    *samples.iter().max().unwrap()
}

fn median(samples: &[u64]) -> u64 {
    let mut sorted = samples.to_vec();
    sorted.sort_unstable();
    sorted[sorted.len() / 2]
}
