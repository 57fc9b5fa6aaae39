//! Rebuilds, maintenance, rebalancing and capacity.

mod evictions;
mod repairs;

use super::*;
use crate::cluster::apply;
use isthmus_catalog::{Answer, OnPeerLoss, UpkeepCommand, VolumePolicy};
use isthmus_control::View;
use isthmus_control::jobs::evacuation::balance;
use isthmus_control::upkeep::{maintenance::Expiry, rebuilds::Rebuilds, usage::Sampler};
use isthmus_engine::Time;
use std::time::Duration;

const AFTER: u64 = 100;

fn creation(name: &str, bytes: u64) -> Command {
    Command::Volume(VolumeCommand::Create {
        name: name.to_owned(),
        bytes,
        block_bytes: 512,
        policy: VolumePolicy::default(),
        replicas_per_domain: 1,
    })
}

impl World {
    /// Rebuilds are on, and these nodes are silent.
    fn without(silent: &[u32]) -> (World, Rebuilds) {
        let mut world = World::new();
        world.configure(Some(AFTER as u32), None);
        world.silent = silent.to_vec();
        (world, Rebuilds::default())
    }

    fn configure(
        &mut self,
        rebuild_after_seconds: Option<u32>,
        overcommit_percent_max: Option<u32>,
    ) {
        self.done(Command::from(UpkeepCommand::Configure {
            rebuild_after_seconds,
            overcommit_percent_max,
            disk_bytes: [].into(),
        }));
    }

    /// Runs the controller at its own pace, beside the runner. Returns how often it asked the nodes.
    fn watch(&mut self, controller: &mut dyn Controller, seconds: u64) -> usize {
        let (end, mut polls) = (self.second + seconds, 0);
        while self.second < end
            && let Some(detail) = controller.needs(&self.catalog)
        {
            let mut reports = self.reports();
            reports.retain(|_, _| detail > Detail::Catalog);
            polls += usize::from(detail > Detail::Catalog);
            let findings = controller.look(&View {
                catalog: &self.catalog,
                voters: &[].into(),
                roster: None,
                reports: &reports,
                now: Time(0) + Duration::from_secs(self.second),
                now_ms: self.second * 1000,
            });
            for (command, _) in findings.commands {
                self.done(command);
            }
            self.run(1);
            self.second += findings.again_after.as_secs() - 1;
        }
        polls
    }

    /// Adds a volume that is in sync on these nodes.
    fn add(&mut self, nodes: &[u32]) -> VolumeId {
        let id = VolumeId(self.catalog.next_volume);
        self.done(creation(&format!("v{}", id.0), 4096));
        let mut record = self.catalog.volumes[&id].clone();
        record.replicas = nodes.iter().copied().map(NodeId).collect();
        record.in_sync = nodes.iter().copied().map(replica).collect();
        (record.opened_set, record.complete) = (record.in_sync.clone(), record.in_sync.clone());
        self.catalog.volumes.insert(id, record);
        id
    }

    fn moving(&self) -> Vec<(VolumeId, NodeId)> {
        let volumes = self.catalog.volumes.iter();
        volumes
            .filter_map(|(id, it)| Some((*id, *it.successors.values().next()?)))
            .collect()
    }

    /// Node 2 brings each successor in sync.
    fn copy_all(&mut self) {
        for _ in 0..20 {
            for (volume, to) in self.moving() {
                if !self.catalog.volumes[&volume]
                    .in_sync
                    .contains(&replica(to.0))
                {
                    self.serve(volume, 2);
                    self.sync(volume, to.0);
                }
            }
            self.run(1);
        }
    }

    fn titles(&self) -> Vec<&str> {
        self.catalog
            .jobs
            .running()
            .map(|(_, it)| it.title.as_str())
            .collect()
    }

    fn rebalance(&mut self) {
        self.done(UpkeepCommand::Rebalance(balance::plan(&self.catalog, &self.reports())).into());
        self.run(1);
    }
}

#[test]
fn a_lost_node_is_rebuilt_after_its_time_a_few_at_once_and_the_least_protected_first() {
    let (mut world, mut rebuilds) = World::without(&[1]);
    let safer = [(); 4].map(|()| world.add(&[1, 2, 4]));
    let exposed = world.add(&[1, 2]);
    world.watch(&mut rebuilds, AFTER);
    assert_eq!(world.moving(), []);
    world.watch(&mut rebuilds, 20);
    assert_eq!(
        Vec::from_iter(world.moving().iter().map(|it| it.0)),
        [DEMO, safer[0], safer[1], exposed]
    );
    assert_eq!(
        Catalog::decode(&world.catalog.encode().unwrap()).unwrap(),
        world.catalog
    );
    world.copy_all();
    assert_eq!(world.outcome(), Some(JobOutcome::Succeeded));
    assert_eq!(world.catalog.volumes.replicas_on(NodeId(1)), 0);
}

#[test]
fn volumes_that_cannot_be_copied_stay_and_hold_up_no_other() {
    let (mut world, mut rebuilds) = World::without(&[1, 2]);
    let other = world.add(&[1, 2, 4]);
    world.watch(&mut rebuilds, 2 * AFTER);
    assert_eq!(world.moving(), [(other, NodeId(5))]);
    assert!(world.is_blocked());

    let mut record = world.catalog.volumes[&DEMO].clone();
    record.policy.on_peer_loss = OnPeerLoss::Suspend;
    world.catalog.volumes.insert(DEMO, record);
    world.catalog.level = isthmus_catalog::Level::THIRD;
    world.silent = vec![1];
    world.run(5);
    assert_eq!(world.holders(DEMO), [1, 2]);
}

#[test]
fn time_does_not_count_while_most_of_a_site_is_down() {
    let (mut world, mut rebuilds) = World::without(&[]);
    world.add(&[2, 4]);
    for (silent, seconds) in [
        (&[1, 4, 5][..], 3 * AFTER),
        (&[1, 4], 3 * AFTER),
        (&[1], AFTER),
    ] {
        world.silent = silent.to_vec();
        world.watch(&mut rebuilds, seconds);
        assert_eq!(world.catalog.jobs.get(JOB), None);
    }
    world.watch(&mut rebuilds, 20);
    assert_eq!(world.titles(), ["rebuild node a1"]);
}

#[test]
fn a_return_cancels_a_rebuild_and_an_operators_cancellation_lasts_until_then() {
    let (mut world, mut rebuilds) = World::without(&[1]);
    world.watch(&mut rebuilds, 2 * AFTER);
    world.cancel();
    for (silent, holders) in [
        (&[1][..], &[1, 2][..]),
        (&[], &[1, 2]),
        (&[1], &[1, 2, 4]),
        (&[], &[1, 2]),
    ] {
        world.silent = silent.to_vec();
        world.watch(&mut rebuilds, 2 * AFTER);
        assert_eq!(world.holders(DEMO), holders);
    }
    assert!(world.titles().is_empty());
}

#[test]
fn maintenance_stops_a_rebuild_until_it_expires_and_its_nodes_are_no_targets() {
    let (mut world, mut rebuilds) = World::without(&[1]);
    world.watch(&mut rebuilds, 2 * AFTER);
    for (node, until_ms) in [(1, 4 * AFTER * 1000), (4, u64::MAX)] {
        let (nodes, primaries) = ([NodeId(node)].into(), [].into());
        world.done(Command::from(UpkeepCommand::BeginMaintenance {
            nodes,
            until_ms,
            primaries,
        }));
    }
    for holders in [&[1, 2][..], &[1, 2, 5]] {
        world.watch(&mut Expiry, 1);
        world.watch(&mut rebuilds, 2 * AFTER);
        assert_eq!(world.holders(DEMO), holders);
    }
}

#[test]
fn an_upgraded_cluster_does_not_watch_and_an_idle_one_polls_once_a_minute() {
    let (mut world, mut rebuilds) = (World::new(), Rebuilds::default());
    assert_eq!(rebuilds.needs(&world.catalog), None);
    world.configure(Some(1800), None);
    assert_eq!(world.watch(&mut rebuilds, 3600), 60);
    assert_eq!(world.watch(&mut Sampler::default(), 3600), 1);
}

#[test]
fn one_job_rebalances_several_sources_and_a_second_finds_nothing_to_do() {
    let mut world = World::new();
    for node in [1, 1, 4, 4, 4] {
        world.add(&[node, 2]);
    }
    world.rebalance();
    world.copy_all();
    assert_eq!(world.outcome(), Some(JobOutcome::Succeeded));
    assert_eq!(
        [1, 4, 5].map(|it| world.catalog.volumes.replicas_on(NodeId(it))),
        [2; 3]
    );
    assert!(world.catalog.nodes.values().all(|it| !it.is_evacuated));
    assert_eq!(balance::plan(&world.catalog, &world.reports()), [].into());
}

#[test]
fn a_rebalancing_yields_to_a_rebuild_and_that_to_an_evacuation() {
    let (mut world, mut rebuilds) = World::without(&[]);
    world.add(&[1, 2]);
    world.rebalance();
    assert_eq!(world.moving(), [(DEMO, NodeId(4))]);
    world.silent = vec![4];
    world.done(UpkeepCommand::Rebuild(NodeId(4)).into());
    world.watch(&mut rebuilds, 2 * AFTER);
    assert_eq!(world.outcome(), Some(JobOutcome::Cancelled));
    assert_eq!(world.holders(DEMO), [1, 2]);
    world.silent = vec![1];
    world.watch(&mut rebuilds, 2 * AFTER);
    assert_eq!(world.titles(), ["rebuild node a1"]);
    world.evacuate();
    world.silent.clear();
    world.watch(&mut rebuilds, AFTER);
    assert_eq!(world.titles(), ["evacuate node a1"]);
}

#[test]
fn growth_is_the_mean_of_the_last_week_and_ignores_moves_and_outages() {
    let (mut world, mut sampler) = (World::copying(), Sampler::default());
    let growth = |world: &World| world.catalog.upkeep.growth_bytes_per_day(DomainId(1));
    world.watch(&mut sampler, 3600);
    assert_eq!(growth(&world), None);
    world.cancel();
    world.silent = vec![1];
    world.said.used_bytes = Some(4096 + 1_000_000);
    world.watch(&mut sampler, 3600);
    assert!((23_500_000..=24_000_000).contains(&growth(&world).unwrap()));
    world.watch(&mut sampler, 7 * 86_400);
    assert_eq!(growth(&world), Some(0));
}

#[test]
fn the_limit_holds_to_the_byte_at_the_smaller_site() {
    let mut world = World::new();
    world.configure(None, Some(200));
    world.watch(&mut Sampler::default(), 1);
    world.done(creation("fits", (2 << 30) - 4096));
    let (volume, bytes) = (DEMO, 8192);
    for command in [
        creation("more", 4096),
        Command::Volume(VolumeCommand::Expand { volume, bytes }),
    ] {
        let answer = apply(&mut world.catalog, 99, command);
        assert!(
            matches!(&answer, Answer::Refused(it) if it.to_string().contains("site-b would be 1 MiB over")),
            "{answer:?}"
        );
    }
    world.configure(None, Some(0));
    world.done(creation("more", 4096));
}

#[test]
fn a_move_keeps_its_old_replica_while_the_target_is_in_maintenance() {
    let mut world = World::new();
    world.evacuate();
    let (nodes, primaries) = ([NodeId(4)].into(), [].into());
    world.done(Command::from(UpkeepCommand::BeginMaintenance {
        nodes,
        until_ms: u64::MAX,
        primaries,
    }));
    world.copy_all();
    assert_eq!(world.holders(DEMO), [1, 2, 4]);
    world.done(UpkeepCommand::EndMaintenance([NodeId(4)].into()).into());
    world.copy_all();
    assert_eq!(world.holders(DEMO), [2, 4]);
}

#[test]
fn the_evacuation_of_a_dead_node_goes_on_beside_a_blocked_volume() {
    let (mut world, _) = World::without(&[1, 2]);
    let other = world.add(&[1, 2, 4]);
    world.evacuate();
    assert_eq!(world.moving(), [(other, NodeId(5))]);
}

#[test]
fn a_move_keeps_its_old_replica_while_the_targets_disk_fails() {
    let mut world = World::new();
    world.evacuate();
    world.silent = vec![5];
    world.amend = |node, report| report.process.has_kvdb = node != 4;
    world.copy_all();
    assert!(world.holders(DEMO).contains(&1));
}

#[test]
fn a_rebuild_carries_bad_blocks_along() {
    let (mut world, mut rebuilds) = World::without(&[1]);
    world.said.has_bad_blocks = true;
    world.watch(&mut rebuilds, 2 * AFTER);
    world.copy_all();
    assert_eq!(world.outcome(), Some(JobOutcome::Succeeded));
    assert_eq!(world.holders(DEMO), [2, 4]);
}

#[test]
fn a_rebuild_fills_no_disk_beyond_nine_tenths() {
    for used_bytes in [0, 4096] {
        let (mut world, mut rebuilds) = World::without(&[1]);
        world.said.used_bytes = Some(used_bytes);
        world.amend = |_, report| report.space.as_mut().unwrap().free_bytes = 102 << 20;
        world.watch(&mut rebuilds, 2 * AFTER);
        assert_eq!(world.moving(), []);
        assert!(world.is_blocked());
        world.amend = |_, report| report.space.as_mut().unwrap().free_bytes = 103 << 20;
        world.run(1);
        assert_eq!(world.moving(), [(DEMO, NodeId(4))]);
    }
}

#[test]
fn a_maintenance_expires_by_the_clocks_of_most_nodes() {
    let (mut world, until_ms) = (World::new(), 1_800_000_000_000);
    let (nodes, primaries) = ([NodeId(4)].into(), [].into());
    world.done(Command::from(UpkeepCommand::BeginMaintenance {
        nodes,
        until_ms,
        primaries,
    }));
    for (clocks_past, commands) in [(2, 0), (3, 1)] {
        let mut reports = world.reports();
        for (node, report) in &mut reports {
            report.clock_ms = Some(until_ms - u64::from(node.0 > clocks_past));
        }
        assert_eq!(
            look(&mut Expiry, &world.catalog, &reports, 0)
                .commands
                .len(),
            commands
        );
    }
}
