//! The soak: two clusters keep 100 busy volumes with schedules, backups, far copies and drills, and meet a fault every minute.
//!
//! `ISTHMUS_SOAK_MINUTES` sets its length, and `ISTHMUS_SOAK_SEED` the order of the faults.

mod application;
mod copies;
mod faults;
mod usage;

use crate::processes::backups::store::Store;
use crate::processes::far::steps::{Node, Options, Pair, run};
use application::Application;
use isthmus_api::{Finding, VerdictLevel};
use std::time::{Duration, Instant};
use tests::bridge::Bridge;
use tests::link::Condition;
use tests::patience;
use usage::Usage;

const APPLICATIONS: u64 = 10;
const ROUND: Duration = Duration::from_secs(60);
/// Every schedule runs at least twice in this time, so it also makes up for a failed run.
const RECOVERY: Duration = Duration::from_secs(300);
/// The repository is pruned and checked, and `status` must say OK, once in so many rounds.
const UPKEEP_ROUNDS: u64 = 5;

/// Everything that a fault can strike.
struct World {
    pair: Pair,
    store: Store,
    bridge: Bridge,
}

#[test]
fn data_matches_the_model_and_usage_levels_off_under_a_fault_every_minute() {
    let (rounds, seed) = (setting("MINUTES", 10), setting("SEED", 1));
    let mut world = World::start();
    let applications = Vec::from_iter((0..APPLICATIONS).map(|it| world.deploy(it)));
    world.schedule_drills(&applications[0]);
    let (begun, mut usage) = (Instant::now(), Usage::default());
    for (round, fault) in (0..rounds).zip(faults::drawn(seed)) {
        patience::pass((ROUND * round as u32).saturating_sub(begun.elapsed()));
        println!(
            "round {round} at {} s: {fault:?}",
            begun.elapsed().as_secs()
        );
        fault.strike(&mut world);
        world.until_in_sync();
        let application = &applications[(round % APPLICATIONS) as usize];
        application.change_site();
        applications.iter().for_each(Application::check_volumes);
        copies::check(&world.pair, application);
        usage.sample(&world);
        // The next fault meets these jobs.
        match round % UPKEEP_ROUNDS {
            1 => drop(run(&world.pair.near, "prune repository offsite --no-wait")),
            2 => drop(run(
                &world.pair.near,
                "check repository offsite --read-data 20% --no-wait",
            )),
            4 => world.until_ok(),
            _ => {}
        }
    }
    usage.assert_level();

    for cluster in [&mut world.pair.near, &mut world.pair.far] {
        cluster.kill_at_once(&Node::ALL);
        Node::ALL.into_iter().for_each(|it| cluster.start_node(it));
    }
    world.until_in_sync();
    world.until_ok();
    for application in applications {
        application.check_volumes();
        copies::check(&world.pair, &application);
        application.stop();
    }
    run(
        &world.pair.near,
        "check repository offsite --read-data 100%",
    );
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(format!("ISTHMUS_SOAK_{name}")).map_or(default, |it| it.parse().unwrap())
}

impl World {
    fn start() -> World {
        // Six nodes share the processors, which alone can delay a probe by more than the usual limit.
        let mut options = Options::with_volume(0).with_configuration("[link]\nmax_rtt_ms = 100\n");
        options.volumes.clear();
        let (mut bridge, store) = (Bridge::start(Condition::GOOD).unwrap(), Store::start());
        let pair = Pair::start_across(&options, &mut bridge);
        store.add_to(&pair.near);
        World {
            pair,
            store,
            bridge,
        }
    }

    fn deploy(&self, number: u64) -> Application {
        let application = Application::start(&self.pair.near, number);
        let name = application.name();
        for what in [
            format!("schedule {name} --every 30s --keep 4"),
            format!("schedule {name}-backup --every 2m --keep 3 --repository offsite"),
            format!("protection {name}-far --every 30s --keep-remote 4 --peer far"),
        ] {
            run(&self.pair.near, &format!("create {what} -l app={name}"));
        }
        let volumes = Vec::from_iter(application.volumes()).join(" ");
        run(&self.pair.near, &format!("backup volume {volumes} --wait"));
        run(
            &self.pair.near,
            &format!("sync protection {name}-far --wait"),
        );
        application
    }

    fn schedule_drills(&self, application: &Application) {
        let (Pair { near, far }, name) = (&self.pair, application.name());
        for (cluster, copy) in [
            (near, "site site-b"),
            (near, "repository offsite"),
            (far, &format!("protection {name}-far")),
        ] {
            let flags = format!("--every 1m -l app={name} --drill-{copy}");
            run(
                cluster,
                &format!("create schedule {} {flags}", copy.replace(' ', "-")),
            );
        }
    }

    fn until_in_sync(&self) {
        self.pair.near.until_in_sync(RECOVERY);
        self.pair.far.until_in_sync(RECOVERY);
    }

    fn until_ok(&self) {
        for cluster in [&self.pair.near, &self.pair.far] {
            let mut last: Vec<Finding> = Vec::new();
            let is_ok = patience::within(RECOVERY, || {
                patience::pass(Duration::from_secs(1));
                let verdict = cluster.status()?.verdict?;
                last = verdict.findings;
                (verdict.level == VerdictLevel::Ok).then_some(())
            });
            assert!(is_ok.is_some(), "no OK within {RECOVERY:?}: {last:#?}");
        }
    }
}
