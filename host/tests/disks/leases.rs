//! `timing.lease_ms` differs between the nodes, as while one after the other is restarted with a changed file.

use super::world::World;
use isthmus_engine::BLOCK_BYTES;
use isthmus_host::ClientRequest;
use std::time::Duration;

/// The primary's site is cut off and given up, and a client's read waits there. What does it say?
fn read_at_the_lost_site(seed: u64, changed: usize) -> Option<u8> {
    let mut world = World::new(seed, &[4]);
    world.kill(changed);
    world.settings[changed].lease = Duration::from_secs(30);
    world.start(changed);
    world.run_until("both are there", |world| {
        world.is_in_set(1, 0) && world.is_in_set(1, 1)
    });
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 1).unwrap();
    world.run_for(Duration::from_secs(2));
    world.link_is_down = true;
    world.deaf = Some(0);
    world.deactivate(0);
    world.attach(1, 1);
    world.write(1, 1, 0, 1, 2).unwrap();
    let (offset, length) = (0, BLOCK_BYTES);
    let read = world.submit(0, 1, ClientRequest::Read { offset, length });
    world.run_for(Duration::from_secs(1));
    world
        .is_answered(read)
        .then(|| world.finish(read).unwrap()[0])
}

#[test]
fn a_lease_that_only_one_node_has_heard_of_gives_no_stale_read() {
    for changed in [0, 1] {
        let seen = read_at_the_lost_site(92, changed);
        assert_ne!(seen, Some(1), "the lease of node {changed} is longer");
    }
}
