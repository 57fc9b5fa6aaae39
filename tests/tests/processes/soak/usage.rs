//! The resources that `a1` of each cluster and the repository use, after each round.

use super::World;
use crate::processes::far::steps::{Cluster, Node, run};
use std::collections::BTreeMap;
use std::fs;
use tests::scratch::allocated_bytes;

/// Bounded lists, such as the audit trail, are still filling in a shorter run.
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

    /// Compares the medians of the run's last two thirds.
    pub fn assert_level(&self) {
        let mut growing = Vec::new();
        for (name, samples) in &self.0 {
            let thirds = samples.chunks(samples.len().div_ceil(3));
            let medians = Vec::from_iter(thirds.map(median));
            println!("{name}: medians of the thirds {medians:?}");
            if samples.len() >= ROUNDS_MIN
                && medians[2] * 100 > medians[1] * (100 + GROWTH_PERCENT_MAX)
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
    let catalog = cluster.folder().join("catalog.json");
    run(
        cluster,
        &format!("kvdb snapshot save {}", catalog.display()),
    );
    let catalog_bytes = catalog.metadata().unwrap().len();
    fs::remove_file(catalog).unwrap();
    [
        ("memory MiB", memory_kib >> 10),
        ("files", count("fd")),
        ("threads", count("task")),
        (
            "disk MiB",
            allocated_bytes(&cluster.folder().join("a1")) >> 20,
        ),
        ("catalog KiB", catalog_bytes >> 10),
    ]
}

fn median(samples: &[u64]) -> u64 {
    let mut sorted = samples.to_vec();
    sorted.sort_unstable();
    sorted[sorted.len() / 2]
}
