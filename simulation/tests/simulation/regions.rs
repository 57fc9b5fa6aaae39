//! Seeds of two clusters with the real workers.

use crate::length::short_or_long;
use simulation::regions::plan::Plan;
use simulation::regions::{self, Outcome, Rule, Sight};
use simulation::timeline::Recording;
use std::collections::BTreeSet;

/// Faults that the product still has, each with a seed that finds it. When one is fixed, its seed moves to [`FINE`].
/// If a change only shifts the timing, `simulation regions` lists other seeds.
const KNOWN: [(u64, Rule, &str); 12] = [
    (
        20,
        Rule::Irreplaceable,
        "a failover deletes the received points",
    ),
    (
        7,
        Rule::Identity,
        "a reinstalled source overwrites the copies",
    ),
    (5, Rule::TwoSources, "both ends serve, and neither says so"),
    (
        3,
        Rule::Absence,
        "a backup is lost because its files were absent for a while",
    ),
    (
        39,
        Rule::Identity,
        "a new volume with an old name overwrites the old one's copy",
    ),
    (62, Rule::Irreplaceable, "a take-over deletes backups"),
    (
        47,
        Rule::RelocationEnds,
        "a relocation that the receiver refuses leaves no end serving",
    ),
    (52, Rule::RelocationPolicy, "a copy keeps an old policy"),
    (
        1,
        Rule::Rpo,
        "the RPO is zero if the source's clock is ahead",
    ),
    (
        12,
        Rule::BackupAge,
        "the backup of a stale copy counts as fresh",
    ),
    (134, Rule::Index, "a lost index counts as lost data"),
    (
        2,
        Rule::Retry,
        "a restore fails when the store's keys are replaced",
    ),
];

/// Seeds that break no rule. Together they make every kind of comparison.
const FINE: [u64; 2] = [23, 9];

fn run(seed: u64) -> Outcome {
    regions::run(Plan::drawn(seed), Recording::Off, Recording::Off)
}

#[test]
fn seeds_compare_every_kind_of_copy_and_break_no_rule() {
    let mut sights = BTreeSet::new();
    for seed in FINE {
        let findings = run(seed).findings;
        assert!(findings.broken.is_empty(), "seed {seed}: {findings:?}");
        sights.extend(findings.sights.into_keys());
    }
    let all = [
        Sight::Point,
        Sight::Backup,
        Sight::Restore,
        Sight::Failover,
        Sight::Relocation,
        Sight::KeepRule,
    ];
    assert_eq!(sights, BTreeSet::from(all));
}

#[test]
fn the_same_seed_runs_the_same_way_twice() {
    assert_eq!(run(FINE[0]), run(FINE[0]));
}

#[test]
fn seeds_find_the_known_faults() {
    for (seed, rule, fault) in KNOWN.iter().take(short_or_long(3, KNOWN.len())) {
        let broken = run(*seed).findings.broken;
        assert!(
            broken.contains_key(rule),
            "seed {seed} does not show that {fault}: {broken:?}"
        );
    }
}
