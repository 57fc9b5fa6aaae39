//! A disk that stops completing I/O without an error. All in the world's time.

use super::world::World;
use isthmus_catalog::{Answer, Command, VolumeCommand};
use isthmus_engine::{BLOCK_BYTES, NodeId, VolumeId};
use isthmus_host::{ClientRequest, FaultKind};
use isthmus_simulated_disk::{Ailment, Course, Temper};
use std::time::Duration;

const HANG: Duration = Duration::from_secs(20);

fn served() -> World {
    let mut world = World::new(1, &[4]);
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 7).unwrap();
    world.run_for(Duration::from_secs(1));
    world
}

fn hang(world: &mut World, node: usize, only_reads: bool) {
    let now = world.now().0;
    let lasts = now..now + HANG.as_nanos() as u64;
    let ailment = Ailment::Hangs { only_reads };
    (world.disk(node)).sicken(Temper::new(ailment, Course::Steady, 0, lasts, 0));
}

fn write() -> ClientRequest {
    ClientRequest::Write {
        offset: BLOCK_BYTES,
        data: vec![9; BLOCK_BYTES as usize].into(),
    }
}

fn fault(world: &World, node: usize) -> Option<FaultKind> {
    world.status(node, 1).fault.map(|fault| fault.kind)
}

#[test]
fn a_primary_whose_disk_hangs_hands_over_and_returns_when_it_works_again() {
    let read = ClientRequest::Read {
        offset: 0,
        length: BLOCK_BYTES,
    };
    for (request, is_flush) in [(write(), false), (write(), true), (read, false)] {
        let mut world = served();
        if is_flush {
            world.answer_what_is_held(1);
        }
        hang(&mut world, 0, matches!(request, ClientRequest::Read { .. }));
        let request = world.submit(0, 1, request);
        assert!(world.finish(request).is_err(), "it waited for the disk");
        assert_eq!(fault(&world, 0), Some(FaultKind::Hung));
        world.attach(1, 1);
        world.write(1, 1, 2, 1, 5).unwrap();
        assert!(world.host(0).disk_hangs_since().is_some());

        world.run_until("it is back", |world| world.is_in_set(1, 0));
        assert_eq!(world.host(0).disk_hangs_since(), None);
        world.detach(1, 1);
        world.attach(0, 1);
        assert!(world.holds(0, 1, 0, 1, 7) && world.holds(0, 1, 2, 1, 5));
    }
}

#[test]
fn clients_wait_for_the_disk_where_no_other_member_could_serve() {
    let reasons: [fn(&mut World); 3] = [
        |world| world.suspend(1),
        |world| hang(world, 1, false),
        |world| {
            world.kill(1);
            world.write(0, 1, 0, 1, 7).unwrap();
        },
    ];
    for reason in reasons {
        let mut world = served();
        reason(&mut world);
        hang(&mut world, 0, false);
        let request = world.submit(0, 1, write());
        world.run_for(HANG * 3 / 4);
        assert!(world.host(0).disk_hangs_since().is_some());
        world.finish(request).unwrap();
        assert!(world.demoted.is_empty());
    }
}

#[test]
fn the_primary_of_a_published_volume_leaves_a_hung_disk_only_from_level_three_on() {
    for is_upgraded in [false, true] {
        let mut world = served();
        if is_upgraded {
            world.finish_upgrade();
        }
        let publish = Command::Volume(VolumeCommand::Publish {
            volume: VolumeId(1),
            node: NodeId(1),
            read_only: false,
        });
        assert_eq!(world.apply(publish), Answer::Done);
        hang(&mut world, 0, false);
        let request = world.submit(0, 1, write());
        world.run_for(HANG * 3 / 4);
        assert_eq!(fault(&world, 0), is_upgraded.then_some(FaultKind::Hung));
        assert_eq!(world.finish(request).is_err(), is_upgraded);
    }
}

#[test]
fn a_primary_that_waits_for_a_hung_secondary_does_not_blame_its_own_disk() {
    let mut world = served();
    world.suspend(1);
    hang(&mut world, 1, false);
    let request = world.submit(0, 1, write());
    world.run_for(HANG * 3 / 4);
    assert_eq!(world.host(0).disk_hangs_since(), None);
    assert_eq!(fault(&world, 1), Some(FaultKind::Hung));
    world.finish(request).unwrap();
}

#[test]
fn a_client_of_an_idle_volume_does_not_pin_it_to_a_hung_disk() {
    let mut world = served();
    world.detach(0, 1);
    world.run_until("it is idle", |world| world.primary(1).is_none());
    hang(&mut world, 0, false);
    assert!(world.try_attach(0, 1).is_err());
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, 1, 7));
    assert_eq!(fault(&world, 0), Some(FaultKind::Hung));
}
