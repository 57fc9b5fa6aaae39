//! A large cluster loses a site. The hosts, the catalog and the controllers are the real ones; Raft and the transport are fixed delays.
//!
//! With `ISTHMUS_LONG_TESTS` the largest has 64 nodes a site and 10,000 volumes. Times are simulated, and computing takes none.

mod world;

use isthmus_catalog::{Command, DomainCommand, DomainState};
use simulation::schedule::SECOND;
use world::{SITE_A, SITE_B, World};

/// The length of the idle period.
const IDLE_SECONDS: u64 = 10;

#[derive(Debug)]
struct Figures {
    /// Frames, timers and catalogs that a node handles each second, with a client on each volume.
    idle_events: u64,
    /// From the site's death until every volume has taken a write.
    failover_ms: u64,
}

fn lose_a_site(nodes: u32, volumes: u64) -> Figures {
    let mut world = World::new(nodes, volumes);
    world.use_all(SITE_A, 0, 1);
    world.pass(10 * SECOND);
    let events = world.host_events;
    world.pass(IDLE_SECONDS * SECOND);
    let idle_events = (world.host_events - events) / IDLE_SECONDS / u64::from(2 * nodes);

    let (begun, answering) = (world.now(), world.kill(SITE_A));
    world.must_commit(Command::Domain(DomainCommand::Deactivate {
        domain: SITE_A,
        answering,
        accepted_loss: None,
        name: None,
    }));
    world.use_all(SITE_B, 1, 2);
    let failover_ms = (world.now() - begun) * 1000 / SECOND;
    world.until("the fence is proven", |it| {
        it.catalog.domains[&SITE_A].state == DomainState::Inactive
    });
    let broken = world.catalog.broken_rules();
    assert!(broken.is_empty(), "{broken:?}");
    let figures = Figures {
        idle_events,
        failover_ms,
    };
    println!("{nodes} nodes a site, {volumes} volumes: {figures:?}");
    figures
}

#[test]
fn a_large_cluster_fails_over_like_a_small_one_and_its_nodes_idle_alike() {
    let (nodes, volumes) = match std::env::var_os("ISTHMUS_LONG_TESTS") {
        Some(_) => (64, 10_000),
        None => (16, 128),
    };
    let (small, large) = (
        lose_a_site(1, volumes / u64::from(nodes)),
        lose_a_site(nodes, volumes),
    );
    assert!(
        large.idle_events <= small.idle_events * 3 / 2,
        "{small:?} {large:?}"
    );
    assert!(
        large.failover_ms <= small.failover_ms * 3 / 2,
        "{small:?} {large:?}"
    );
}
