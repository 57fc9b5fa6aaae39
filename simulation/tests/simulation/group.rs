//! kvdb's own group alone, as it ships: seeds of faults, and the same seed in two processes.

use crate::length::short_or_long;
use isthmus_catalog as catalog;
use isthmus_catalog::{ClusterCommand, VolumeCommand};
use isthmus_engine::Incarnation;
use simulation::group::soak::soak;
use simulation::group::{Group, GroupPlan, MEMBERS, Output, Version};
use simulation::schedule::{MICROSECOND, MILLISECOND, SECOND};
use std::process::Command;
use std::time::Duration;

const SECONDS: u64 = 20;
const CHILD: &str = "ISTHMUS_GROUP_CHILD";

#[test]
fn three_members_form_a_group_with_one_leader() {
    let mut group = Group::new(1, GroupPlan::default());
    group
        .form(&[1, 2, 3].map(Incarnation), &[1; MEMBERS])
        .unwrap();
    group.advance(group.now() + 60 * SECOND);
    assert_eq!(group.failure(), None);
    let leaders = (0..MEMBERS).filter(|member| group.metrics(*member).unwrap().is_leader);
    assert_eq!(leaders.count(), 1);
}

/// Found by seed 133 of the cluster: a leader sends an entry on while its own disk still writes it, and may lose it in a crash. When
/// it then led on in the same term, as openraft does by default, it gave the entry's place to another one, and the others, who hold the
/// first one under the same term and index, took them for the same: two histories.
#[test]
fn a_leader_that_restarts_at_once_does_not_lead_on_in_its_old_term() {
    for seed in 0..10 {
        let mut group = Group::new(seed, GroupPlan::default());
        group
            .form(&[1, 2, 3].map(Incarnation), &[1; MEMBERS])
            .unwrap();
        let leader = group.leader().unwrap();
        group.set_slowness(leader, 1_000);
        let within = Duration::from_secs(5);
        assert!(group.propose(leader, 1, create("lost"), within));
        group.advance(group.now() + 5 * MILLISECOND);
        group.stop(leader, true);
        group.set_slowness(leader, 1);
        group.start(leader, Incarnation(leader as u64 + 1), 2, None);
        group.propose_now(&create("next")).unwrap();
        group.advance(group.now() + 5 * SECOND);
        assert_eq!(group.failure(), None, "seed {seed}");
    }
}

fn formed(seed: u64) -> (Group, usize) {
    formed_at(seed, catalog::Level::NEWEST)
}

fn formed_at(seed: u64, forms_at: catalog::Level) -> (Group, usize) {
    let plan = GroupPlan {
        forms_at,
        ..GroupPlan::default()
    };
    let mut group = Group::new(seed, plan);
    group
        .form(&[1, 2, 3].map(Incarnation), &[1; MEMBERS])
        .unwrap();
    let leader = group.leader().unwrap();
    (group, leader)
}

/// How long the others need for a command once the leader is gone.
fn time_without(group: &mut Group, leader: usize, power_lost: bool) -> u64 {
    group.stop(leader, power_lost);
    let before = group.now();
    group.propose_now(&create("next")).unwrap();
    assert_eq!(group.failure(), None);
    group.now() - before
}

/// The kernel tells the others that a process has ended.
#[test]
fn a_leader_whose_process_ends_is_followed_at_once_by_a_data_node() {
    for seed in 0..20 {
        let (mut group, leader) = formed(seed);
        let took = time_without(&mut group, leader, false);
        assert!(took < 200 * MILLISECOND, "seed {seed}: {took} ns");
        assert_eq!(group.leader(), Some(1 - leader), "seed {seed}");
    }
}

/// What was asked of the leader in its last moment is asked again, and done once.
#[test]
fn a_request_in_flight_when_the_leader_dies_is_answered_soon() {
    for seed in 0..60 {
        let (mut group, leader) = formed(seed);
        let before = group.now();
        assert!(group.propose(1 - leader, 1, create("late"), Duration::from_secs(5)));
        group.advance(before + seed * 100 * MICROSECOND);
        group.stop(leader, false);
        let answered = |group: &mut Group| {
            let outputs = group.take_outputs();
            outputs.iter().any(|output| {
                matches!(
                    output,
                    Output::Proposed {
                        result: Ok(catalog::Answer::Volume(_)),
                        ..
                    }
                )
            })
        };
        group.until("it is answered", answered).unwrap();
        let took = (group.now() - before) / MILLISECOND;
        println!("seed {seed}: {took} ms");
        assert!(took < 200, "seed {seed}: {took} ms");
    }
}

/// Nobody tells them that a site has no power: then the election time-out counts, and nothing longer.
#[test]
fn a_leader_that_falls_silent_is_followed_after_twice_the_election_time_out() {
    for seed in 0..20 {
        let (mut group, leader) = formed(seed);
        let took = time_without(&mut group, leader, true);
        assert!(took < 1200 * MILLISECOND, "seed {seed}: {took} ns");
    }
}

#[test]
fn a_leader_that_only_one_voter_has_lost_leads_on() {
    let (mut group, leader) = formed(1);
    let term = group.metrics(leader).unwrap().term;
    for (from, to) in [(leader, 1 - leader), (1 - leader, leader)] {
        group.set_cut(from, to, true);
    }
    group.advance(group.now() + 20 * SECOND);
    assert_eq!(group.leader(), Some(leader));
    // Nor does the one that had lost it come back with a newer term.
    group.heal_all();
    group.advance(group.now() + 5 * SECOND);
    assert_eq!(group.leader(), Some(leader));
    assert_eq!(group.metrics(leader).unwrap().term, term);
}

/// Who was just elected may not have applied what was committed before: also that a node went back to the version before since it was asked.
#[test]
fn a_new_leader_raises_the_level_by_nothing_that_is_out_of_date() {
    for seed in 0..20 {
        let (mut group, leader) = formed_at(seed, catalog::Level::FIRST);
        let before = group.newest();
        let reports = before.nodes.iter().map(|(node, record)| {
            let (starts, terms) = (record.starts, Version::default().terms());
            (*node, catalog::NodeReport { starts, terms })
        });
        let rise = catalog::Command::Cluster(ClusterCommand::RaiseLevel {
            to: catalog::Level::NEWEST,
            reports: reports.collect(),
        });
        let (back, asked) = (2, 1 - leader);
        group.stop(back, false);
        group.set_version(back, Version::Released);
        group.start(back, Incarnation(3), 2, None);
        while group.newest().revision == before.revision {
            group.advance(group.now() + 10 * MICROSECOND);
        }
        group.stop(leader, false);
        assert!(group.propose(asked, 1, rise, Duration::from_secs(5)));
        group.advance(group.now() + 5 * SECOND);
        assert_eq!(group.failure(), None, "seed {seed}");
        assert_eq!(group.newest().level, catalog::Level::FIRST);
    }
}

/// A start that is refused ends its process, and the next one finds a leader: nobody would say any more who was silent.
#[test]
fn a_voter_says_who_was_silent_before_it_registers_its_start() {
    for seed in 0..20 {
        let (mut group, _) = formed(seed);
        group.advance(group.now() + SECOND);
        group.stop(0, true);
        group.stop(1, false);
        group.start(1, Incarnation(2), 2, None);
        group.advance(group.now() + 10 * SECOND);
        let (versions, node) = (group.versions_from(0), isthmus_engine::NodeId(2));
        let mut versions = versions.iter();
        let started = versions.find(|it| it.nodes.get(&node).is_some_and(|it| it.starts == 2));
        assert!(
            !started.unwrap().nodes[&node].went_on_without.is_empty(),
            "seed {seed}"
        );
    }
}

fn create(name: &str) -> catalog::Command {
    catalog::Command::Volume(VolumeCommand::Create {
        name: name.to_owned(),
        bytes: 1 << 20,
        block_bytes: 4096,
        policy: catalog::VolumePolicy::default(),
        replicas_per_domain: 1,
    })
}

#[test]
fn seeds_of_faults_break_no_rule() {
    let seeds = short_or_long(8, 40);
    let (mut answered, mut confirmed, mut elections) = (0, 0, 0);
    for seed in 0..seeds {
        let summary = soak(seed, SECONDS).unwrap_or_else(|what| panic!("seed {seed}: {what}"));
        answered += summary.answered;
        confirmed += summary.confirmed;
        elections += summary.term;
    }
    println!("{answered} proposals answered, {confirmed} reads, {elections} terms");
    // A run in which nothing happens proves nothing.
    assert!(answered > 25 * seeds && confirmed > 25 * seeds && elections > 5 * seeds / 2);
}

/// What the seeds come to, in this process.
fn hashes() -> String {
    let hashes: Vec<String> = (100..104)
        .map(|seed| format!("{:016x}", soak(seed, 10).unwrap().hash))
        .collect();
    hashes.join(" ")
}

#[test]
fn a_seed_gives_the_same_run_in_two_processes() {
    if std::env::var_os(CHILD).is_some() {
        println!("hashes: {}", hashes());
        return;
    }
    let output = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "group::a_seed_gives_the_same_run_in_two_processes",
        ])
        .args(["--nocapture", "--test-threads", "1"])
        .env(CHILD, "1")
        .output()
        .unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let theirs = printed
        .lines()
        .find_map(|line| line.split_once("hashes: ").map(|(_, hashes)| hashes.trim()))
        .unwrap_or_else(|| panic!("the other process says {printed}"));
    assert_eq!(theirs, hashes());
}

#[test]
fn a_member_whose_log_hangs_stands_aside_soon_and_then_refuses_entries() {
    use isthmus_simulated_disk::{Ailment, Course, Temper};
    let (mut group, leader) = formed(1);
    let (hung, now) = (1 - leader, group.now());
    let ailment = Ailment::Hangs { only_reads: false };
    group.sicken(
        hung,
        Temper::new(ailment, Course::Steady, 0, now..now + 60 * SECOND, 1),
    );
    assert!(group.propose(leader, 1, create("first"), Duration::from_secs(5)));
    group.advance(now + 4 * SECOND);
    assert_eq!(group.metrics(hung).unwrap().leader, None);

    group.advance(now + 10 * SECOND);
    let before = group.tasks(hung).unwrap();
    group.advance(now + 50 * SECOND);
    let after = group.tasks(hung).unwrap();
    assert!(
        after < before + 5,
        "requests pile up: {before}, then {after}"
    );
}
