//! What snapshots and clones say that they take, against what the disks hold.

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_engine::BLOCK_BYTES;
use isthmus_simulated_disk::Random;
use std::time::Duration;

const BLOCKS: u64 = 8 * BLOCKS_A_MIB;

/// Waits until merges, measurements and the return of ballast are over. Returns the bytes on the second node's disk.
fn settled_bytes(world: &mut World) -> u64 {
    world.run_for(Duration::from_secs(1));
    world.run_until("all is merged", |it| {
        it.status(1, 1).images.merging.is_none()
    });
    world.run_for(Duration::from_secs(7));
    world.disk(1).allocated_bytes()
}

#[test]
fn deleting_any_snapshot_of_a_chain_frees_its_exclusive_bytes() {
    for seed in 0..3 {
        let (mut world, mut random) = (World::new(seed, &[8]), Random::new(seed));
        world.finish_upgrade();
        world.attach(0, 1);
        // This one stays, and with it the ballast for merges.
        world.snapshot("empty", &[1]);
        world.write(0, 1, 0, BLOCKS, 1).unwrap();
        let mut names = vec!["a", "b", "c", "d"];
        for name in &names {
            world.snapshot(name, &[1]);
            for fill in 2..8 {
                let (count, first) = (1 + random.below(300), random.below(BLOCKS - 300));
                match random.chance(1, 2) {
                    true => world.trim(0, 1, first, count).unwrap(),
                    false => world.write(0, 1, first, count, fill).unwrap(),
                }
            }
        }
        let mut before = settled_bytes(&mut world);
        while !names.is_empty() {
            let name = names.remove(random.below(names.len() as u64) as usize);
            let status = world.status(1, 1);
            let image = (status.images.held.iter()).find(|it| it.snapshot == world.id_of(name));
            let exclusive = image.unwrap().sizes.unwrap().exclusive_bytes;
            world.delete_snapshot(name);
            let after = settled_bytes(&mut world);
            assert_eq!(status.used_bytes - world.status(1, 1).used_bytes, exclusive);
            // The disk may free more: blocks that were written and trimmed between the same two snapshots still had their space.
            assert!(
                after + exclusive <= before && before - after <= exclusive + MIB,
                "seed {seed}, {name}: {exclusive} bytes exclusive, {before} before, {after} after"
            );
            before = after;
        }
    }
}

#[test]
fn an_idle_clone_takes_little_more_than_what_was_written_to_it() {
    let mut world = World::new(3, &[64]);
    world.finish_upgrade();
    world.snapshot("base", &[1]);
    let before = settled_bytes(&mut world);
    let clone = world.clone_of(1, "base");
    world.attach(0, clone);
    for round in 1..=2 {
        world.write(0, clone, round * 1000, 128, 1).unwrap();
        let taken = settled_bytes(&mut world) - before;
        assert!(
            taken <= round * 128 * BLOCK_BYTES + 3 * MIB / 8,
            "{taken} bytes"
        );
    }
}
