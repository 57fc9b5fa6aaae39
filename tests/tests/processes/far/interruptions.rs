//! Transfers go on after restarts, site failovers and new authorities, at either end.

use super::steps::*;
use isthmus_api::{Job, ObservedJob};
use tests::bridge::Bridge;
use tests::length::short_or_long;
use tests::link::Condition;

const BYTES: usize = 48 * MIB;

fn restart(cluster: &mut Cluster) {
    cluster.kill_at_once(&Node::ALL);
    for node in Node::ALL {
        cluster.start_node(node);
    }
}

/// Loses the site that does the transfer's work, or else site-a.
fn lose_site(cluster: &mut Cluster) -> Node {
    let job = || -> Option<Job> {
        let id = cluster.protection(NAME)?.transfer?.job?;
        Some(cluster.get::<ObservedJob>(&["describe", "job", &id])?.job)
    };
    let worker = job().and_then(|it| it.worker);
    let node = if worker.as_deref() == Some("b1") {
        Node::B1
    } else {
        Node::A1
    };
    cluster.kill(node);
    cluster.until_done(
        &["deactivate", "clusterdomain", node.domain(), "--wait"],
        SOON,
    );
    node
}

/// Overwrites the volume, and interrupts its transfer when most of it has crossed. The rest must not be a new beginning.
fn interrupt(pair: &mut Pair, bridge: &Bridge, seed: u8, fault: impl FnOnce(&mut Pair)) {
    // The worker notes its position every 5 s, which must be well before the fault.
    run(&pair.far, "set peer near --limit 4MiB/s");
    until(&pair.near, |it| it.bytes_per_second_max == Some(4 << 20));
    write(&pair.near, Node::A1, DEMO, (0, BYTES), seed);
    let before = bridge.carried();
    let crossed = || (bridge.carried() - before) as usize;
    run(&pair.near, "sync protection shop");
    wait_until("most has crossed", WITHIN, || {
        // A third of the volume can lie in socket buffers, so the worker's own progress counts too.
        let behind = pair.far.protection(NAME)?.transfer?.behind_bytes? as usize;
        (crossed() > BYTES * 3 / 4 && behind < BYTES * 2 / 5).then_some(())
    });
    assert!(pair.far.protection(NAME).unwrap().transfer.is_some());
    let at_fault = crossed();
    fault(pair);
    pair.far
        .until_done(&["set", "peer", "near", "--limit", "none"], SOON);
    until(&pair.far, |it| {
        it.transfer.is_none()
            && it.points.last().map(|it| it.number)
                == pair
                    .near
                    .protection(NAME)
                    .and_then(|it| Some(it.points.last()?.number))
    });
    sync_and_compare(&pair.near, &pair.far, &[DEMO]);
    // The data does not compress, so a new beginning would send more than this.
    let rest = crossed() - at_fault;
    assert!(rest < BYTES, "{rest} bytes have crossed after the fault");
}

fn start() -> (Pair, Bridge) {
    let mut bridge = Bridge::start(Condition::GOOD).unwrap();
    let pair = Pair::start_across(&Options::with_volume(BYTES as u64), &mut bridge);
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);
    (pair, bridge)
}

#[test]
fn a_transfer_resumes_after_a_restart_of_either_end() {
    let (mut pair, bridge) = start();
    interrupt(&mut pair, &bridge, 1, |pair| restart(&mut pair.far));
    if short_or_long(false, true) {
        interrupt(&mut pair, &bridge, 2, |pair| restart(&mut pair.near));
    }
}

#[test]
fn a_transfer_resumes_after_a_site_failover_at_either_end() {
    let (mut pair, bridge) = start();
    interrupt(&mut pair, &bridge, 1, |pair| {
        lose_site(&mut pair.far);
        lose_site(&mut pair.near);
    });
}

#[test]
fn a_pair_outlives_new_authorities_at_both_ends() {
    let mut pair = Pair::start(&Options::with_volume(MIB as u64));
    protect(&pair, "--volume demo");
    for (seed, end) in (1..).zip([&pair.near, &pair.far]) {
        run(end, "rotate authority --pause 0s --wait");
        write(&pair.near, Node::A1, DEMO, (0, MIB), seed);
        sync_and_compare(&pair.near, &pair.far, &[DEMO]);
    }
    // No connection from before the rotations is left after this.
    restart(&mut pair.near);
    write(&pair.near, Node::A1, DEMO, (0, MIB), 3);
    sync_and_compare(&pair.near, &pair.far, &[DEMO]);
}

#[test]
fn points_and_roles_go_both_ways_while_only_one_cluster_can_connect() {
    let pair = Pair::start_apart(&Options::with_volume(4 * MIB as u64));
    let Pair { near, far } = &pair;
    // This port does not speak TLS.
    let useless = format!("--own-address=https://{}", near.addresses(Node::W1).api());
    pair.join(&[], &[&useless]);
    write(near, Node::A1, DEMO, (0, 4 * MIB), 1);
    protect(&pair, "--volume demo");
    sync_and_compare(near, far, &[DEMO]);

    run(far, "relocate protection shop --to here");
    until_roles(far, near);
    write(far, Node::A1, DEMO, (0, MIB), 2);
    sync_and_compare(far, near, &[DEMO]);
    run(far, "verify protection shop");
    run(near, "failover protection shop --yes");
    until(far, |it| it.role == Role::Superseded);

    run(far, "reverse protection shop --yes");
    let last = sync(near, far).far_point;
    run(far, "set peer near --limit 256KiB/s");
    write(near, Node::A1, DEMO, (0, 4 * MIB), 3);
    run(near, "sync protection shop");
    until(far, |it| {
        it.transfer
            .as_ref()
            .is_some_and(|it| it.behind_bytes.is_some_and(|it| it < 4 * MIB as u64))
    });
    run(near, "delete peer far");
    run(far, "set peer near --limit none");
    assert_eq!(until_problem(far, "unreachable").far_point, last);
}

#[test]
fn the_source_hears_that_a_transfer_waits_for_a_frozen_copy() {
    let mut pair = Pair::start(&Options::with_volume(4 * MIB as u64));
    run(&pair.near, "set volume demo --on-peer-loss suspend");
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);
    run(&pair.far, "set peer near --limit 256KiB/s");
    write(&pair.near, Node::A1, DEMO, (0, 4 * MIB), 1);
    run(&pair.near, "sync protection shop");
    until(&pair.far, |it| {
        it.transfer
            .as_ref()
            .is_some_and(|it| it.behind_bytes.is_some())
    });
    let is_primary = pair.far.volume(DEMO).unwrap().primary.as_deref() == Some(Node::B1.name());
    pair.far.kill(if is_primary { Node::A1 } else { Node::B1 });
    until_problem(&pair.near, "its transfer is blocked");
    wait_until("the job names the cause", SOON, || {
        pair.far
            .domain_ctl_at(Node::W1, &["get", "jobs", "-o", "json"])
            .out
            .contains("volume demo waits for")
            .then_some(())
    });
    refused(&pair.near, "relocate protection shop --to far");
}
