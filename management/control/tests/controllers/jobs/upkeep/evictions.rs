//! A primary's node is lost, and its site is not.

use super::*;
use isthmus_control::upkeep::evictions::Evictions;

/// Node 1 serves `demo`. Returns the world after a second with each of these sets of silent nodes.
fn after(silences: &[&[u32]], prepare: fn(&mut World)) -> World {
    let (mut world, mut evictions) = (World::new(), Evictions::new(Duration::from_secs(3)));
    world.serve(DEMO, 1);
    prepare(&mut world);
    for (silent, second) in silences.iter().zip(0..) {
        world.silent = silent.to_vec();
        for (command, _) in look(&mut evictions, &world.catalog, &world.reports(), second).commands
        {
            world.done(command);
        }
    }
    world
}

const NODE: &[u32] = &[1];
const SITE: &[u32] = &[1, 4, 5];

#[test]
fn a_primary_is_evicted_only_if_its_site_answers_throughout_a_lease_and_afterwards() {
    let is_evicted = |silences: &[&[u32]], prepare| {
        after(silences, prepare).catalog.volumes[&DEMO]
            .primary
            .is_none()
    };
    let as_it_is: fn(&mut World) = |_| {};
    assert!(is_evicted(&[NODE; 5], as_it_is));
    assert!(!is_evicted(&[NODE, NODE, NODE, NODE, SITE, SITE], as_it_is));
    assert!(!is_evicted(
        &[SITE, SITE, SITE, SITE, SITE, NODE, NODE],
        as_it_is
    ));
    assert!(!is_evicted(&[NODE; 9], |it| it.amend = |node, said| said
        .sessions =
        Some((node == 4).then_some(NodeId(1)).into_iter().collect())));
    assert!(!is_evicted(&[NODE; 9], |it| it.said.has_fault = true));
}

#[test]
fn an_evicted_primary_may_return_until_the_other_site_has_opened_the_volume() {
    for (node, members) in [(1, 2), (2, 1)] {
        let mut world = after(&[NODE; 5], |_| {});
        world.serve(DEMO, node);
        assert_eq!(world.catalog.volumes[&DEMO].opened_set.len(), members);
    }
}
