//! Rebuilds of single replicas, of published and `suspend` volumes, and second failures.

use super::*;

fn fail_demo_on_node_1(node: u32, report: &mut isthmus_control::Report) {
    report
        .replicas
        .entry(DEMO)
        .and_modify(|it| it.has_fault = node == 1);
}

#[test]
fn only_the_unusable_replica_of_a_running_node_is_rebuilt_wherever_it_is_published() {
    for node in [1, 4].map(NodeId) {
        let (mut world, mut rebuilds) = World::without(&[5]);
        let healthy = world.add(&[1, 2]);
        world.done(Command::Volume(VolumeCommand::Publish {
            volume: DEMO,
            node,
            read_only: false,
        }));
        world.amend = fail_demo_on_node_1;
        world.watch(&mut rebuilds, AFTER);
        assert_eq!(world.moving(), []);
        world.watch(&mut rebuilds, 20);
        world.copy_all();
        assert_eq!(world.outcome(), Some(JobOutcome::Succeeded));
        assert_eq!(
            [DEMO, healthy].map(|it| world.holders(it)),
            [[2, 4], [1, 2]]
        );
    }
}

#[test]
fn a_repair_whose_target_is_lost_ends_when_the_replica_recovers() {
    let (mut world, mut rebuilds) = World::without(&[5]);
    world.amend = fail_demo_on_node_1;
    world.watch(&mut rebuilds, 2 * AFTER);
    assert_eq!(world.holders(DEMO), [1, 2, 4]);
    world.silent = vec![4, 5];
    world.amend = |_, _| {};
    world.watch(&mut rebuilds, 40);
    assert_eq!((world.holders(DEMO), world.titles()), (vec![1, 2], vec![]));
}

#[test]
fn a_suspended_volume_waits_until_its_rebuild_is_done_or_an_operator_gives_the_node_up() {
    for (primary, is_fenced) in [(1, false), (2, false), (2, true)] {
        let (mut world, mut rebuilds) = World::without(&[1]);
        let mut record = world.catalog.volumes[&DEMO].clone();
        record.policy.on_peer_loss = OnPeerLoss::Suspend;
        world.catalog.volumes.insert(DEMO, record);
        world.serve(DEMO, primary);
        world.watch(&mut rebuilds, 2 * AFTER);
        assert!(world.catalog.volumes[&DEMO].awaits_rebuild());
        assert_eq!(
            Catalog::decode(&world.catalog.encode().unwrap()).unwrap(),
            world.catalog
        );
        match is_fenced {
            true => world.done(Command::Node(NodeCommand::Fence { node: NodeId(1) })),
            false => world.copy_all(),
        }
        assert!(!world.catalog.volumes[&DEMO].awaits_rebuild());
        assert_eq!(
            Catalog::decode(&world.catalog.encode().unwrap()).unwrap(),
            world.catalog
        );
    }
}

#[test]
fn a_family_that_is_half_way_to_a_lost_target_ends_up_on_a_third_node() {
    let ((mut world, snapshot), mut rebuilds) = (World::with_snapshot(), Rebuilds::default());
    for name in ["moved", "moving"].map(str::to_owned) {
        world.done(Command::Snapshot(SnapshotCommand::Clone {
            name,
            snapshot,
            volume: DEMO,
            bytes: None,
            policy: None,
        }));
    }
    world.configure(Some(AFTER as u32), None);
    world.serve(DEMO, 2);
    world.silent = vec![1];
    world.watch(&mut rebuilds, 2 * AFTER);
    for volume in [DEMO, CLONE] {
        world.serve(volume, 2);
        world.sync(volume, 4);
        world.run(2);
    }
    let family = [DEMO, CLONE, VolumeId(3)];
    assert_eq!(family.map(|it| world.holders(it).len()), [3, 2, 3]);

    world.silent = vec![1, 4];
    world.watch(&mut rebuilds, 2 * AFTER);
    for volume in family {
        world.serve(volume, 2);
        world.sync(volume, 5);
        world.run(9);
    }
    assert_eq!(family.map(|it| world.holders(it)), [[2, 5]; 3]);
    assert!(world.titles().is_empty());
}

#[test]
fn a_rebalancing_gives_up_the_moves_to_a_lost_target_and_makes_the_others() {
    let mut world = World::new();
    for _ in 0..2 {
        world.add(&[1, 2]);
    }
    world.rebalance();
    world.silent = vec![4];
    world.copy_all();
    assert!(matches!(world.outcome(), Some(JobOutcome::Failed(why)) if why.starts_with("1 of")));
    assert_eq!(
        [1, 4, 5].map(|it| world.catalog.volumes.replicas_on(NodeId(it))),
        [2, 0, 1]
    );
}

#[test]
fn a_silent_site_is_lost_even_if_its_only_replicas_were_lost_before() {
    let (mut world, mut rebuilds) = World::without(&[1, 4, 5]);
    world.catalog.upkeep.lost.insert(NodeId(1));
    world.watch(&mut rebuilds, 2 * AFTER);
    assert!(world.titles().is_empty());
}
