//! Pinned seeds of each family, and the same seed twice. `./test --search` runs fresh ones.

use crate::length::short_or_long;
use simulation::scenario::{Scenario, Style};
use simulation::timeline::Recording;
use simulation::{Failure, Simulation, Summary};
use std::ops::RangeFrom;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

const PLAIN_FROM: u64 = 40_000_000;
const LARGE_FROM: u64 = 50_000_000;
const LATE_FROM: u64 = 60_000_000;
const VERSIONS_FROM: u64 = 90_000_000;
const ROLLBACKS_FROM: u64 = 1_100;
const SNAPSHOTS_FROM: u64 = 70_000_000;
const STREAMS_FROM: u64 = 80_000_000;
const CONTENTION_FROM: u64 = 110_000_000;
const OPERATIONS_FROM: u64 = 120_000_000;
/// Few seeds get as far as moving a replica. These do, for balance.
const MOVING: [u64; 2] = [4_300_000_013, 4_300_000_301];
const THREADS: usize = 2;

fn run(name: &str, scenario: &Scenario) -> Summary {
    match Simulation::new(scenario.clone(), Recording::Last(160)).run() {
        Ok(summary) => summary,
        Err(Failure {
            rule, what, lines, ..
        }) => panic!("{}\n{name} broke a rule: {rule}: {what}", lines.join("\n")),
    }
}

pub fn run_all(scenarios: &[(String, Scenario)]) -> Summary {
    let next = AtomicUsize::new(0);
    let totals = Mutex::new(Summary::default());
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some((name, scenario)) =
                    scenarios.get(next.fetch_add(1, Ordering::Relaxed))
                {
                    let summary = run(name, scenario);
                    totals.lock().unwrap().add(&summary);
                }
            });
        }
    });
    totals.into_inner().unwrap()
}

#[test]
fn seeds_of_plain_clusters_break_no_rule() {
    let count = short_or_long(16, 200);
    let scenarios = drawn(
        PLAIN_FROM..,
        |scenario| !scenario.is_large() && !has_versions(scenario),
        count,
    );
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    // A run in which nothing happens proves nothing.
    let count = count as u64;
    assert!(
        totals.answered > 150 * count && totals.faults > 20 * count,
        "{totals:?}"
    );
    assert!(
        totals.opened > 3 * count && totals.shrunk > count / 7,
        "{totals:?}"
    );
    assert!(
        totals.grown > count * 3 / 5 && totals.deactivated > count / 4,
        "{totals:?}"
    );
}

/// Two nodes in a site, or a forced generation.
fn is_large(scenario: &Scenario) -> bool {
    scenario.is_large() && !has_versions(scenario)
}

/// Nodes that run the released version, or have other leases than others: new, too.
fn has_versions(scenario: &Scenario) -> bool {
    scenario.world.versions.is_some()
}

/// The first of these seeds whose scenarios are wanted.
fn drawn(
    seeds: RangeFrom<u64>,
    is_wanted: impl Fn(&Scenario) -> bool,
    count: usize,
) -> Vec<(String, Scenario)> {
    let scenarios = seeds.map(|seed| {
        let name = format!("seed {seed} (`run --prompt`)");
        (name, Scenario::prompt(seed, Style::Swarm))
    });
    let wanted = scenarios.filter(|(_, scenario)| is_wanted(scenario));
    wanted.take(count).collect()
}

#[test]
fn seeds_with_two_nodes_in_a_site_and_forced_generations_break_no_rule() {
    let totals = run_all(&drawn(LARGE_FROM.., is_large, short_or_long(4, 40)));
    println!("{totals:?}");
    assert!(totals.answered > 1_000 && totals.opened > 20, "{totals:?}");
}

#[test]
fn seeds_with_mixed_versions_and_leases_break_no_rule() {
    let totals = run_all(&drawn(VERSIONS_FROM.., has_versions, short_or_long(12, 20)));
    println!("{totals:?}");
    assert!(
        totals.risen > short_or_long(0, 2) && totals.gone_back > short_or_long(5, 20),
        "{totals:?}"
    );
}

/// What is late and does not fail: new, too, and fresh ones are for `search`.
#[test]
fn seeds_with_sick_disks_and_unsteady_links_break_no_rule() {
    let seeds = LATE_FROM..LATE_FROM + short_or_long(4, 12);
    let scenarios: Vec<(String, Scenario)> = seeds
        .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm)))
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    assert!(totals.answered > 1_000 && totals.grown > 5, "{totals:?}");
}

#[test]
fn seeds_with_disks_that_go_back_break_no_rule() {
    let scenarios: Vec<(String, Scenario)> = (ROLLBACKS_FROM..)
        .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm)))
        .filter(|(_, scenario)| scenario.has_rollbacks() && scenario.length() < 3_000)
        .take(short_or_long(7, 20))
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    assert!(
        totals.restored > short_or_long(10, 30) && totals.renewed > short_or_long(5, 15),
        "{totals:?}"
    );
    assert!(totals.forked < 5, "{totals:?}");
}

#[test]
fn seeds_with_snapshots_clones_and_restores_break_no_rule() {
    let scenarios: Vec<(String, Scenario)> = (SNAPSHOTS_FROM..)
        .map(|seed| {
            (
                format!("seed {seed} (`run --snapshots`)"),
                Scenario::drawn(seed, Style::Snapshots),
            )
        })
        .filter(|(_, scenario)| scenario.length() < short_or_long(2_500, usize::MAX))
        .take(short_or_long(8, 80))
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    assert!(
        totals.snapshots > 20 && totals.groups > 2 && totals.voided > 0,
        "{totals:?}"
    );
    assert!(
        totals.cloned > 2 && totals.volumes_restored > 2,
        "{totals:?}"
    );
    assert!(
        totals.images_read > 500 && totals.changes_listed > 200,
        "{totals:?}"
    );
}

#[test]
fn seeds_with_streams_break_no_rule() {
    let scenarios: Vec<(String, Scenario)> = (STREAMS_FROM..)
        .map(|seed| {
            let name = format!("seed {seed} (`run --streams`)");
            (name, Scenario::drawn(seed, Style::Streams))
        })
        .take(short_or_long(13, 80))
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    assert!(totals.swapped > 20 && totals.replayed > 10, "{totals:?}");
    assert!(totals.snapshots > 0, "{totals:?}");
}

#[test]
fn seeds_with_volumes_that_compete_break_no_rule() {
    let count = short_or_long(6, 60);
    let scenarios: Vec<(String, Scenario)> = (CONTENTION_FROM..)
        .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm)))
        .filter(|(_, scenario)| scenario.has_contention())
        .take(count)
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    assert!(totals.answered > 200 * count as u64, "{totals:?}");
}

#[test]
fn seeds_with_jobs_schedules_undeletions_and_restores_of_kvdb_break_no_rule() {
    let scenarios: Vec<(String, Scenario)> = (OPERATIONS_FROM..)
        .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm)))
        .filter(|(_, scenario)| scenario.has_operations())
        .filter(|(_, scenario)| scenario.length() < short_or_long(1_300, usize::MAX))
        .take(short_or_long(4, 80))
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    let reached = [
        totals.verdicts_ok,
        totals.refused,
        totals.undeleted,
        totals.pruned,
        totals.kvdb_restored,
        totals.evacuated,
        totals.jobs_cancelled,
    ];
    assert!(!reached.contains(&0), "{totals:?}");
}

#[test]
fn a_volume_may_wait_for_a_hung_disk_that_already_had_its_last_in_sync_replica() {
    let seed = 1_808_707_441_990;
    run_all(&[(format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm))]);
}

#[test]
fn seeds_with_take_overs_and_hand_overs_break_no_rule() {
    let scenarios: Vec<(String, Scenario)> = simulation::scenario::OWNER_SEEDS
        .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm)))
        .filter(|(_, scenario)| scenario.length() < short_or_long(400, usize::MAX))
        .take(short_or_long(6, 60))
        .collect();
    run_all(&scenarios);
}

#[test]
fn seeds_with_rebuilds_and_rebalancing_break_no_rule() {
    use simulation::scenario::{OUTAGE_SEEDS, UPKEEP_SEEDS, Wish};
    let scenarios: Vec<(String, Scenario)> = UPKEEP_SEEDS
        .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm)))
        .filter(|(_, scenario)| scenario.has_wish(|it| matches!(it, Wish::RebuildAfter { .. })))
        .filter(|(_, scenario)| scenario.length() < short_or_long(800, usize::MAX))
        .take(short_or_long(8, 60))
        .chain(
            MOVING
                .into_iter()
                .chain(OUTAGE_SEEDS.take(short_or_long(12, 100)))
                .map(|seed| (format!("seed {seed}"), Scenario::drawn(seed, Style::Swarm))),
        )
        .collect();
    let totals = run_all(&scenarios);
    println!("{totals:?}");
    assert!(totals.rebuilt > 0, "{totals:?}");
    assert!(totals.rebalanced > 0, "{totals:?}");
}

/// In two processes: what differs between processes (addresses, hash seeds, threads) must not matter.
#[test]
fn the_same_seed_gives_the_same_run_to_the_last_byte() {
    let hash = |seed: &str| {
        let output = Command::new(env!("CARGO_BIN_EXE_simulation"))
            .args(["run", "--trace", "--seed", seed])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };
    for seed in ["7", "8", "9"].into_iter().take(short_or_long(1, 3)) {
        let (first, second) = (hash(seed), hash(seed));
        assert!(first.len() > 10_000, "{} bytes", first.len());
        assert!(first == second, "seed {seed} differs between two processes");
    }
}

/// The product is right in each of these, and a careless check or fault would blame it.
#[test]
fn seeds_at_the_edge_of_a_check_break_no_rule() {
    let seeds = [
        ("a closed client's queue", 22_000_000_223, Style::Snapshots),
        ("a deposed kvdb leader", 22_000_000_485, Style::Swarm),
        ("a lost blank entry", 22_000_003_426, Style::Swarm),
        ("ballast after a restart", 22_000_004_413, Style::Snapshots),
        ("queued backups", 22_000_006_491, Style::Swarm),
        (
            "late flushes between quick writes",
            1_808_856_476_992,
            Style::Swarm,
        ),
        (
            "a clone whose only origin was rolled back",
            1_808_843_737_661,
            Style::Swarm,
        ),
        ("a delay after the faults", 22_000_009_454, Style::Streams),
        (
            "an attached volume without replicas",
            23_000_004_966,
            Style::Swarm,
        ),
        (
            "a deleted volume blocks a job",
            24_000_001_311,
            Style::Swarm,
        ),
        ("two equal rises", 26_000_024_968, Style::Snapshots),
        (
            "a removed replica answers late",
            26_000_027_962,
            Style::Swarm,
        ),
        ("an adopted flush volume", 26_000_059_135, Style::Swarm),
        (
            "an erased volume is adopted",
            26_000_067_344,
            Style::Streams,
        ),
        ("ballast of small records", 26_000_002_145, Style::Swarm),
        ("restored learners", 26_000_003_677, Style::Swarm),
        (
            "a sole voter goes back at once",
            26_000_005_642,
            Style::Swarm,
        ),
        (
            "a write behind the backlog of a joiner",
            1_808_624_116_069,
            Style::Streams,
        ),
        (
            "only the copy of a learner holds a commit",
            28_000_014_349,
            Style::Streams,
        ),
        (
            "the sole voter goes back to when it was a learner",
            1_808_638_088_202,
            Style::Swarm,
        ),
        (
            "two voters go back, and the third was cut off",
            26_000_027_137,
            Style::Swarm,
        ),
        (
            "more volumes lose writes than one audit record can name",
            1_808_690_637_502,
            Style::Swarm,
        ),
        (
            "a rolled-back disk is copied, and restored again",
            1_808_642_194_127,
            Style::Swarm,
        ),
        (
            "the sole voter and its predecessor go back",
            1_808_642_191_430,
            Style::Swarm,
        ),
        (
            "restarted members wait for a kvdb that lost a commit",
            1_808_669_623_282,
            Style::Swarm,
        ),
        (
            "a clone of a lost snapshot, whose origin has no set",
            1_808_671_989_821,
            Style::Swarm,
        ),
        (
            "a joiner of an unwritten volume is removed and added again",
            1_808_690_638_935,
            Style::Swarm,
        ),
        (
            "a voter goes back just after it has become the only one",
            1_808_690_638_743,
            Style::Snapshots,
        ),
    ];
    run_all(
        &seeds.map(|(name, seed, style)| {
            (format!("seed {seed}: {name}"), Scenario::drawn(seed, style))
        }),
    );
}
