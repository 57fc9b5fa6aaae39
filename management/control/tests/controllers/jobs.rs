//! Evacuations and restores, driven by the runner. The tests stand in for the replicas.

mod upkeep;

use crate::cluster::{done, look, report, with_volumes};
use isthmus_catalog::{
    Catalog, Command, Cut, JobCommand, JobId, JobOutcome, JobRecord, JobStage, NodeCommand,
    NodeEntry, ReplicaCommand, SnapshotCommand, VolumeCommand,
};
use isthmus_control::jobs::Runner;
use isthmus_control::jobs::evacuation::switches::Switches;
use isthmus_control::{Controller, Detail, ReplicaReport, Reports, Space};
use isthmus_engine::{DomainId, Incarnation, NodeId, Position, ReplicaId, VolumeId};

const JOB: JobId = JobId(1);
const DEMO: VolumeId = VolumeId(1);
const CLONE: VolumeId = VolumeId(2);

struct World {
    catalog: Catalog,
    runner: Runner,
    silent: Vec<u32>,
    /// What every replica says.
    said: ReplicaReport,
    /// Changes the report of each node.
    amend: fn(u32, &mut isthmus_control::Report),
    second: u64,
}

fn replica(node: u32) -> ReplicaId {
    let (node, incarnation) = (NodeId(node), Incarnation(u64::from(node)));
    ReplicaId { node, incarnation }
}

impl World {
    /// `demo` is on nodes 1 and 2. Nodes 4 and 5 are empty, and in the site of node 1.
    fn new() -> World {
        let mut catalog = with_volumes(&["demo"]);
        for id in [4, 5] {
            let record = Box::new(NodeEntry {
                name: format!("a{id}"),
                domain: DomainId(1),
                peer_address: format!("127.0.0.1:{id}"),
                api_address: format!("127.0.0.1:1{id}"),
                nbd_address: None,
            });
            let (node, is_diskless) = (NodeId(id), false);
            done(
                &mut catalog,
                Command::Node(NodeCommand::Add {
                    node,
                    record,
                    is_diskless,
                }),
            );
            let record = catalog.nodes.get_mut(&node).unwrap();
            (record.incarnation, record.starts) = (Some(replica(id).incarnation), 1);
        }
        let said = ReplicaReport {
            is_whole: true,
            has_clients: true,
            used_bytes: Some(4096),
            ..ReplicaReport::default()
        };
        World {
            catalog,
            runner: Runner::default(),
            silent: Vec::new(),
            said,
            amend: |_, _| {},
            second: 0,
        }
    }

    /// Node 1 serves `demo`, and is being evacuated to node 4.
    fn copying() -> World {
        let mut world = World::new();
        world.serve(DEMO, 1);
        world.evacuate();
        assert_eq!(world.holders(DEMO), [1, 2, 4]);
        world
    }

    fn evacuate(&mut self) {
        self.done(Command::Job(JobCommand::Evacuate { node: NodeId(1) }));
        self.run(1);
    }

    fn done(&mut self, command: Command) {
        done(&mut self.catalog, command);
    }

    fn cancel(&mut self) {
        self.done(Command::Job(JobCommand::Cancel { job: JOB }));
    }

    fn release(&mut self, volume: VolumeId) {
        let record = &self.catalog.volumes[&volume];
        if let Some(primary) = record.primary {
            let (epoch, committed) = (record.epoch, None);
            self.done(Command::Replica(ReplicaCommand::Release {
                volume,
                epoch,
                primary,
                committed,
            }));
        }
    }

    fn serve(&mut self, volume: VolumeId, node: u32) {
        self.release(volume);
        let (expected, candidate) = (self.catalog.volumes[&volume].epoch, replica(node));
        self.done(Command::Replica(ReplicaCommand::Promote {
            volume,
            expected,
            candidate,
        }));
        let (epoch, primary) = (self.catalog.volumes[&volume].epoch, candidate);
        self.done(Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary,
        }));
    }

    fn sync(&mut self, volume: VolumeId, node: u32) {
        let record = &self.catalog.volumes[&volume];
        let (epoch, primary, joining) = (record.epoch, record.primary.unwrap(), replica(node));
        self.done(Command::Replica(ReplicaCommand::Grow {
            volume,
            epoch,
            primary,
            joining,
        }));
    }

    fn cut(&mut self) {
        let (volume, record) = (DEMO, &self.catalog.volumes[&DEMO]);
        let (snapshot, _) = self.catalog.snapshots.cutting(DEMO).unwrap();
        let (epoch, primary) = (record.epoch, record.primary.unwrap());
        let cut = Cut {
            position: Position::default(),
            bytes: record.bytes,
        };
        self.done(Command::Snapshot(SnapshotCommand::NoteCut {
            snapshot,
            volume,
            primary,
            epoch,
            cut,
        }));
    }

    /// Node 1 serves `demo`, which has the snapshot `old`.
    fn with_snapshot() -> (World, isthmus_engine::SnapshotId) {
        let mut world = World::new();
        world.serve(DEMO, 1);
        let (name, volumes) = ("old".to_owned(), [DEMO].into());
        world.done(Command::Snapshot(SnapshotCommand::Take { name, volumes }));
        world.cut();
        let (snapshot, _) = world.catalog.snapshots.named("old").unwrap();
        (world, snapshot)
    }

    fn reports(&self) -> Reports {
        let nodes = (1..=5).filter(|node| !self.silent.contains(node));
        let reports = nodes.map(|node| {
            let mut report = report(node);
            report.space = Some(Space {
                total_bytes: 1 << 30,
                free_bytes: 1 << 30,
            });
            let held =
                (self.catalog.volumes.iter()).filter(|it| it.1.replicas.contains(&NodeId(node)));
            report.replicas = held.map(|(id, _)| (*id, self.said)).collect();
            (self.amend)(node, &mut report);
            (NodeId(node), report)
        });
        reports.collect()
    }

    /// The runner looks once a second. No command of its own may be refused.
    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.second += 1;
            let reports = self.reports();
            for (command, _) in
                look(&mut self.runner, &self.catalog, &reports, self.second).commands
            {
                self.done(command);
            }
        }
    }

    fn holders(&self, volume: VolumeId) -> Vec<u32> {
        self.catalog.volumes[&volume]
            .replicas
            .iter()
            .map(|it| it.0)
            .collect()
    }

    fn job(&self) -> &JobRecord {
        self.catalog.jobs.get(JOB).unwrap()
    }

    fn outcome(&self) -> Option<JobOutcome> {
        self.job().end.clone().map(|it| it.outcome)
    }

    fn is_blocked(&self) -> bool {
        self.job().blocked_since_ms.is_some()
    }
}

#[test]
fn an_old_replica_goes_after_the_hand_over_without_any_report() {
    let mut world = World::copying();
    world.run(3);
    assert_eq!(
        world.catalog.relocation(DEMO),
        None,
        "the successor is not in sync"
    );
    world.sync(DEMO, 4);
    world.run(1);
    assert_eq!(Switches.needs(&world.catalog), None);
    world.serve(DEMO, 4);
    assert_eq!(Switches.needs(&world.catalog), Some(Detail::Catalog));
    for (command, _) in look(&mut Switches, &world.catalog, &Reports::new(), 0).commands {
        world.done(command);
    }
    assert_eq!(world.holders(DEMO), [2, 4]);
    world.run(1);
    assert_eq!(world.outcome(), Some(JobOutcome::Succeeded));
}

#[test]
fn an_operators_relocation_does_not_remove_a_replica_that_may_be_the_right_one() {
    let mut world = World::copying();
    world.sync(DEMO, 4);
    world.said.differs = true;
    let (volume, to) = (DEMO, NodeId(4));
    world.done(Command::Volume(VolumeCommand::Relocate { volume, to }));
    world.serve(DEMO, 4);
    assert_eq!(Switches.needs(&world.catalog), None);
    world.run(2);
    world.cancel();
    world.run(2);
    assert_eq!(world.outcome(), Some(JobOutcome::Cancelled));
    assert_eq!(world.holders(DEMO), [1, 2, 4]);
}

#[test]
fn a_dead_target_is_replaced() {
    let mut world = World::copying();
    world.silent = vec![4];
    world.run(1);
    assert_eq!(world.holders(DEMO), [1, 2, 5]);
}

#[test]
fn two_failing_targets_do_not_take_turns() {
    let mut world = World::copying();
    world.silent = vec![4];
    world.run(1);
    world.silent = vec![5];
    world.run(7);
    assert_eq!(world.holders(DEMO), [1, 2, 5]);
    assert!(world.is_blocked());
}

#[test]
fn a_step_that_the_catalog_would_refuse_blocks_the_job() {
    let mut world = World::copying();
    // With both dead, the catalog refuses to withdraw the successor: it may be the site's last copy.
    world.sync(DEMO, 4);
    world.serve(DEMO, 2);
    world.silent = vec![1, 4];
    world.run(7);
    assert_eq!(world.holders(DEMO), [1, 2, 4]);
    assert!(world.is_blocked());
}

#[test]
fn a_cancellation_leaves_one_sound_replica_in_the_site() {
    type Before<'a> = &'a dyn Fn(&mut World);
    let cases: [(Before<'_>, [u32; 2]); 5] = [
        (&|_| {}, [1, 2]),
        (&|it| it.silent = vec![1, 4], [1, 2]),
        (&|it| it.sync(DEMO, 4), [1, 2]),
        (
            &|it| {
                it.sync(DEMO, 4);
                it.serve(DEMO, 4);
            },
            [2, 4],
        ),
        (
            &|it| {
                it.sync(DEMO, 4);
                it.serve(DEMO, 2);
                it.silent = vec![1];
            },
            [2, 4],
        ),
    ];
    for (before, holders) in cases {
        let mut world = World::copying();
        before(&mut world);
        world.cancel();
        world.run(2);
        assert_eq!(world.outcome(), Some(JobOutcome::Cancelled));
        assert_eq!(world.holders(DEMO), holders);
    }
}

#[test]
fn a_cancelled_origin_leaves_after_its_clone_or_stays_for_it() {
    for has_clone_moved in [false, true] {
        let (mut world, snapshot) = World::with_snapshot();
        let (name, volume, bytes, policy) = ("clone".to_owned(), DEMO, None, None);
        world.done(Command::Snapshot(SnapshotCommand::Clone {
            name,
            snapshot,
            volume,
            bytes,
            policy,
        }));
        world.evacuate();
        world.sync(DEMO, 4);
        world.run(1);
        assert_eq!(world.holders(CLONE), [1, 2, 4]);
        if has_clone_moved {
            world.serve(CLONE, 2);
            world.sync(CLONE, 4);
            world.run(1);
        }
        world.cancel();
        world.run(3);
        assert_eq!(world.outcome(), Some(JobOutcome::Cancelled));
        let holders = (world.holders(DEMO), world.holders(CLONE));
        match has_clone_moved {
            false => assert_eq!(holders, (vec![1, 2], vec![1, 2])),
            true => assert_eq!(holders, (vec![1, 2, 4], vec![2, 4])),
        }
    }
}

#[test]
fn a_job_is_blocked_by_a_lasting_obstacle_or_by_standing_still_until_it_advances() {
    let mut world = World::copying();
    world.silent = vec![1];
    world.run(3);
    assert!(!world.is_blocked());
    world.run(3);
    assert!(world.is_blocked());

    (world.silent, world.runner) = (Vec::new(), Runner::default());
    world.run(2);
    assert!(world.is_blocked(), "a new leader has seen no progress");
    world.said.resynced_bytes += 1;
    world.run(50);
    assert!(!world.is_blocked());
    world.run(11);
    assert!(world.is_blocked());
}

#[test]
fn a_restores_stage_and_worker_follow_its_volume_and_progress_needs_no_commit() {
    let (mut world, snapshot) = World::with_snapshot();
    let (volume, before, force) = (DEMO, "before".to_owned(), false);
    world.done(Command::Snapshot(SnapshotCommand::Restore {
        volume,
        snapshot,
        before,
        force,
    }));
    world.run(1);
    assert_eq!(
        (world.job().stage, world.job().worker),
        (JobStage::Snapshotting, Some(NodeId(1)))
    );
    world.cut();
    world.serve(DEMO, 2);
    world.run(1);
    assert_eq!(
        (world.job().stage, world.job().worker),
        (JobStage::Writing, Some(NodeId(2)))
    );
    let revision = world.catalog.revision;
    for done_bytes in 0..100 {
        world.said.restored_bytes = Some(done_bytes);
        world.run(1);
    }
    assert_eq!(world.catalog.revision, revision);
    let reports = world.reports();
    let progress = look(&mut world.runner, &world.catalog, &reports, world.second).progress;
    assert_eq!(progress[&JOB].done_bytes, 99);
}
