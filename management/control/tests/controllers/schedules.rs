use crate::cluster::{done, look, report, serve, with_volumes};
use isthmus_catalog::{
    Catalog, Command, Cut, Keep, Level, Pace, RunState, ScheduleAction, ScheduleCommand,
    SchedulePlan, SnapshotCommand, Subjects, VolumeCommand,
};
use isthmus_control::Reports;
use isthmus_control::schedules::{Scheduler, subjects};
use isthmus_engine::{NodeId, Position, VolumeId};

/// 2027-01-15 08:00 UTC.
const START_MS: u64 = 1_800_000_000_000;
const YEAR: i64 = 365 * 86_400;
const DATA: VolumeId = VolumeId(1);

fn create(last: u16) -> Command {
    let plan = SchedulePlan {
        pace: Pace::Every { seconds: 60 },
        time_zone: "UTC".to_owned(),
        subjects: Subjects::Named(["data".to_owned(), "gone".to_owned()].into()),
        action: ScheduleAction::Snapshot(Keep {
            last,
            ..Keep::default()
        }),
    };
    Command::Schedule(ScheduleCommand::Create {
        bytes_per_second_max: None,
        space_bytes_max: None,
        name: "often".to_owned(),
        plan: Box::new(plan),
        replaces: true,
    })
}

/// A schedule for each minute that keeps two, seen by the leader at the start.
fn scheduled() -> Catalog {
    let mut catalog = with_volumes(&["data"]);
    serve(&mut catalog, DATA);
    done(&mut catalog, create(2));
    turn(&mut catalog, &clocks([0; 3]));
    catalog
}

/// In seconds from the start.
fn clocks(seconds: [i64; 3]) -> Reports {
    let said = (1..).zip(seconds).map(|(node, seconds)| {
        let mut said = report(node);
        said.clock_ms = START_MS.checked_add_signed(seconds * 1000);
        (NodeId(node), said)
    });
    said.collect()
}

/// Of a new leader.
fn decided(catalog: &Catalog, reports: &Reports) -> Vec<Command> {
    let findings = look(&mut Scheduler::default(), catalog, reports, 0);
    findings.commands.into_iter().map(|(it, _)| it).collect()
}

fn turn(catalog: &mut Catalog, reports: &Reports) {
    for command in decided(catalog, reports) {
        done(catalog, command);
    }
}

fn cut(catalog: &mut Catalog) {
    let (data, (snapshot, _)) = (
        &catalog.volumes[&DATA],
        catalog.snapshots.cutting(DATA).unwrap(),
    );
    let cut = Cut {
        position: Position::default(),
        bytes: data.bytes,
    };
    let (primary, epoch) = (data.primary.unwrap(), data.epoch);
    let command = SnapshotCommand::NoteCut {
        snapshot,
        volume: DATA,
        primary,
        epoch,
        cut,
    };
    done(catalog, Command::Snapshot(command));
}

fn run_at(catalog: &mut Catalog, second: i64) {
    turn(catalog, &clocks([second; 3]));
    cut(catalog);
}

fn names(catalog: &Catalog) -> Vec<&str> {
    let names = catalog.snapshots.values().map(|it| it.name.as_str());
    names
        .map(|it| it.trim_start_matches("often-20270115-"))
        .collect()
}

#[test]
fn a_run_goes_on_without_a_volume_that_is_being_restored_from_a_backup() {
    let mut catalog = crate::backups::with_restore("gone");
    done(&mut catalog, create(2));
    turn(&mut catalog, &clocks([0; 3]));
    run_at(&mut catalog, 60);
    let runs = &catalog.schedules["often"].runs;
    assert_eq!(runs[0].state, RunState::Succeeded);
    assert_eq!(
        runs[0].note,
        "skipped volumes that are being restored: gone"
    );
}

/// Succeeded, failed, missed.
fn counts(catalog: &Catalog) -> [u64; 3] {
    let record = &catalog.schedules["often"];
    [record.succeeded, record.failed, record.missed]
}

#[test]
fn a_time_runs_once_whoever_leads_and_missed_ones_are_counted() {
    let mut catalog = scheduled();
    assert_eq!(decided(&catalog, &clocks([59; 3])), []);
    let of_old_leader = decided(&catalog, &clocks([60; 3]));
    turn(&mut catalog, &clocks([61; 3]));
    let once = catalog.clone();
    done(&mut catalog, of_old_leader[0].clone());
    assert_eq!(catalog, once);

    // The first run has not ended.
    assert_eq!(decided(&catalog, &clocks([200; 3])), []);
    cut(&mut catalog);
    run_at(&mut catalog, 250);
    assert_eq!(
        (names(&catalog), counts(&catalog)),
        (vec!["080100z", "080400z"], [2, 0, 2])
    );
    let last = catalog.schedules["often"].runs.back().unwrap();
    assert_eq!(last.note, "skipped volumes that do not exist: gone");
}

#[test]
fn one_wrong_clock_changes_nothing_and_most_clocks_may_go_back() {
    let mut catalog = scheduled();
    for wrong in [-YEAR, YEAR] {
        assert_eq!(decided(&catalog, &clocks([wrong, 30, 30])), []);
        let right = decided(&catalog, &clocks([60; 3]));
        assert_eq!(decided(&catalog, &clocks([wrong, 60, 60])), right);
        let mut two = clocks([wrong, 30, 0]);
        two.remove(&NodeId(3));
        assert_eq!(decided(&catalog, &two), []);
    }
    run_at(&mut catalog, YEAR);
    turn(&mut catalog, &clocks([YEAR, 30, 30]));
    run_at(&mut catalog, 60);
    assert_eq!(names(&catalog), ["often-20280115-080000z", "080100z"]);
}

#[test]
fn runs_go_on_when_most_nodes_are_lost_but_not_most_voters() {
    let mut catalog = scheduled();
    for silent in 4..8 {
        let record = catalog.nodes[&NodeId(1)].clone();
        catalog.nodes.insert(NodeId(silent), record);
    }
    assert_eq!(decided(&catalog, &clocks([60; 3])).len(), 1);
}

#[test]
fn a_run_fails_where_a_disk_of_its_volumes_is_nearly_full() {
    let mut catalog = scheduled();
    for (second, node) in [(60, 2), (120, 3)] {
        let mut reports = clocks([second; 3]);
        reports.get_mut(&NodeId(node)).unwrap().is_short_of_room = true;
        turn(&mut catalog, &reports);
    }
    let runs = &catalog.schedules["often"].runs;
    assert!(
        matches!(&runs[0].state, RunState::Failed { why } if why.starts_with("the disk of b1"))
    );
    assert_eq!(
        (names(&catalog), counts(&catalog)),
        (vec!["080200z"], [0, 1, 0])
    );
}

#[test]
fn keep_rules_delete_only_ready_snapshots_of_the_schedule_as_it_is_now() {
    let mut catalog = scheduled();
    let (name, volumes) = ("often-by-hand".to_owned(), [DATA].into());
    done(
        &mut catalog,
        Command::Snapshot(SnapshotCommand::Take { name, volumes }),
    );
    cut(&mut catalog);
    run_at(&mut catalog, 60);
    run_at(&mut catalog, 120);
    turn(&mut catalog, &clocks([180; 3]));
    assert_eq!(decided(&catalog, &clocks([180; 3])), []);
    cut(&mut catalog);

    let by_old_rules = decided(&catalog, &clocks([180; 3]));
    done(&mut catalog, create(3));
    done(&mut catalog, by_old_rules[0].clone());
    assert_eq!(names(&catalog).len(), 4);
    done(&mut catalog, create(2));
    turn(&mut catalog, &clocks([180; 3]));
    assert_eq!(names(&catalog), ["often-by-hand", "080200z", "080300z"]);

    let name = "often".to_owned();
    done(
        &mut catalog,
        Command::Schedule(ScheduleCommand::Delete { name }),
    );
    done(&mut catalog, create(1));
    turn(&mut catalog, &clocks([200; 3]));
    run_at(&mut catalog, 240);
    assert_eq!(decided(&catalog, &clocks([240; 3])), []);
}

#[test]
fn a_suspended_schedule_misses_nothing() {
    let mut catalog = scheduled();
    let on_its_way = decided(&catalog, &clocks([60; 3]));
    for is_suspended in [true, false] {
        let name = "often".to_owned();
        done(
            &mut catalog,
            Command::Schedule(ScheduleCommand::Suspend { name, is_suspended }),
        );
        done(&mut catalog, on_its_way[0].clone());
        turn(&mut catalog, &clocks([610; 3]));
    }
    run_at(&mut catalog, 660);
    assert_eq!(
        (names(&catalog), counts(&catalog)),
        (vec!["081100z"], [1, 0, 0])
    );
}

#[test]
fn a_selector_finds_the_volumes_that_meet_all_its_parts() {
    let mut catalog = with_volumes(&["one", "two", "three"]);
    for (id, value) in [(1, "shop"), (2, "mail")] {
        let (volume, changes) = (
            VolumeId(id),
            [("app".to_owned(), Some(value.to_owned()))].into(),
        );
        done(
            &mut catalog,
            Command::Volume(VolumeCommand::Label { volume, changes }),
        );
    }
    let found = |selector: &str| {
        let wanted = Subjects::Selected(selector.to_owned());
        let found = subjects::find(&catalog, &wanted).ok()?;
        Some(Vec::from_iter(found.volumes.iter().map(|it| it.0)))
    };
    assert_eq!(found("app=shop"), Some(vec![1]));
    assert_eq!(found("app!=shop"), Some(vec![2, 3]));
    assert_eq!(found("app, app != shop"), Some(vec![2]));
    assert_eq!(found("!app"), Some(vec![3]));
    assert_eq!(found("app in (shop,mail)"), Some(vec![1, 2]));
    for wrong in ["", "app,", "=shop", "app in (shop", "!app=shop"] {
        assert_eq!(found(wrong), None, "{wrong}");
    }
}

#[test]
fn a_failed_run_is_retried_once_when_its_obstacle_is_gone() {
    let mut catalog = scheduled();
    for second in [60, 70] {
        let mut reports = clocks([second; 3]);
        reports.get_mut(&NodeId(2)).unwrap().is_short_of_room = true;
        turn(&mut catalog, &reports);
    }
    assert_eq!(counts(&catalog), [0, 1, 0]);
    turn(&mut catalog, &clocks([80; 3]));
    assert_eq!(names(&catalog), ["080120z"]);
    let (snapshot, why) = (catalog.snapshots.cutting(DATA).unwrap().0, "no".to_owned());
    done(
        &mut catalog,
        Command::Snapshot(SnapshotCommand::Fail { snapshot, why }),
    );
    assert_eq!(decided(&catalog, &clocks([119; 3])), []);
}

#[test]
fn a_run_that_was_missed_long_ago_is_made_up_once() {
    let mut catalog = scheduled();
    catalog.schedules["often"].plan.pace = Pace::Every { seconds: 3600 };
    run_at(&mut catalog, 2 * 3600 + 1800);
    assert_eq!(
        (names(&catalog), counts(&catalog)),
        (vec!["103000z"], [1, 0, 2])
    );
    assert_eq!(decided(&catalog, &clocks([2 * 3600 + 1900; 3])), []);
}

#[test]
fn a_snapshot_stays_while_it_is_read_or_held() {
    let mut catalog = scheduled();
    catalog.level = Level::THIRD;
    (1..=4).for_each(|minute| {
        turn(&mut catalog, &reading_all(minute * 60));
        cut(&mut catalog);
    });
    let (snapshot, tag) = (*catalog.snapshots.keys().next().unwrap(), "keep".to_owned());
    done(
        &mut catalog,
        Command::Snapshot(SnapshotCommand::Hold { snapshot, tag }),
    );
    let mut leader = Scheduler::default();
    assert_eq!(
        look(&mut leader, &catalog, &reading_all(240), 0).commands,
        []
    );
    let mut silent = clocks([240; 3]);
    silent.remove(&NodeId(2));
    assert_eq!(look(&mut leader, &catalog, &silent, 1).commands, []);
    for (command, _) in look(&mut leader, &catalog, &clocks([240; 3]), 2).commands {
        done(&mut catalog, command);
    }
    assert_eq!(names(&catalog), ["080100z", "080300z", "080400z"]);
}

fn reading_all(second: i64) -> Reports {
    let mut reports = clocks([second; 3]);
    reports.get_mut(&NodeId(2)).unwrap().snapshots_read =
        (1..10).map(isthmus_engine::SnapshotId).collect();
    reports
}

#[test]
fn a_volume_that_later_runs_lack_keeps_its_last_snapshots() {
    let mut catalog = with_volumes(&["data", "other"]);
    serve(&mut catalog, DATA);
    done(&mut catalog, create(2));
    turn(&mut catalog, &clocks([0; 3]));
    for minute in 1..=6 {
        run_at(&mut catalog, minute * 60);
        let (id, mut record) = catalog.snapshots.get_max().cloned().unwrap();
        if minute <= 3 {
            record.members.insert(VolumeId(2), record.members[&DATA]);
            catalog.snapshots.insert(id, record);
        }
    }
    turn(&mut catalog, &clocks([360; 3]));
    assert_eq!(
        names(&catalog),
        ["080200z", "080300z", "080500z", "080600z"]
    );
}

#[test]
fn over_its_budget_a_schedule_deletes_one_old_snapshot_for_each_fresh_measurement() {
    let mut catalog = scheduled();
    catalog.level = Level::THIRD;
    done(&mut catalog, create(10));
    catalog.schedules["often"].space_bytes_max = Some(100);
    (1..=3).for_each(|minute| run_at(&mut catalog, minute * 60));
    let measured = |bytes, revision| {
        let mut reports = clocks([180; 3]);
        let report = reports.get_mut(&NodeId(1)).unwrap();
        report.process.acted_on_revision = revision;
        report.schedule_bytes = [(DATA, [("often".to_owned(), bytes)].into())].into();
        reports
    };
    assert_eq!(decided(&catalog, &measured(100, catalog.revision)), []);
    let stale = measured(101, catalog.revision);
    (0..2).for_each(|_| turn(&mut catalog, &stale));
    assert_eq!(names(&catalog), ["080200z", "080300z"]);
    (0..2).for_each(|_| turn(&mut catalog, &measured(101, u64::MAX)));
    assert_eq!(names(&catalog), ["080300z"]);
}

#[test]
fn a_restored_catalog_takes_the_result_of_the_run_during_which_it_was_saved() {
    let mut held = scheduled();
    turn(&mut held, &clocks([60; 3]));
    let saved = held.clone();
    cut(&mut held);
    let restored = saved.restored_over(&held, held.cluster_id, &held.lineage);
    let (restored, _) = restored.unwrap();
    assert_eq!(
        restored.schedules["often"].runs[0].state,
        RunState::Succeeded
    );
}

#[test]
fn a_run_that_an_older_version_left_running_does_not_stop_its_schedule() {
    let mut catalog = scheduled();
    turn(&mut catalog, &clocks([60; 3]));
    let saved = catalog.schedules.clone();
    cut(&mut catalog);
    catalog.schedules = saved;
    run_at(&mut catalog, 120);
    assert_eq!(names(&catalog), ["080100z", "080200z"]);
}

#[test]
fn a_time_between_the_creation_and_the_leaders_first_look_is_run() {
    let mut catalog = with_volumes(&["data"]);
    serve(&mut catalog, DATA);
    done(&mut catalog, create(2));
    catalog.schedules["often"].created_ms = START_MS - 500;
    turn(&mut catalog, &clocks([1; 3]));
    turn(&mut catalog, &clocks([1; 3]));
    let runs = &catalog.schedules["often"].runs;
    assert_eq!(Vec::from_iter(runs.iter().map(|it| it.due_ms)), [START_MS]);
}
