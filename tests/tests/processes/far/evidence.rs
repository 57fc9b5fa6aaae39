//! Neither end claims more than its disks show.

use super::steps::*;
use crate::processes::dead_disks::{failing, hanging};
use tests::lossy::Faults;

fn with_a_point(options: &Options) -> Pair {
    let pair = Pair::start(options);
    write(&pair.near, Node::A1, DEMO, (0, MIB), 1);
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);
    pair
}

#[test]
fn the_source_warns_and_stays_while_all_disks_of_an_idle_receiver_fail() {
    let Pair { near, far } =
        &with_a_point(&Options::with_volume(MIB as u64).on_lossy_disks(1 << 30));
    far.until_in_sync(SOON);
    for node in Node::DATA {
        far.disk(node).set_faults(failing(""));
    }
    until_problem(near, "has been unreachable");
    refused(near, "relocate protection shop --to far");
}

#[test]
fn a_point_on_a_hung_disk_is_not_usable() {
    let Pair { near, far } =
        &with_a_point(&Options::with_volume(MIB as u64).on_lossy_disks(1 << 30));
    far.until_in_sync(SOON);
    // Only the probe hangs, so that kvdb can record the flaw.
    for node in Node::DATA {
        far.disk(node).set_faults(hanging("probe"));
    }
    until_problem(far, "can't be read");
    until_problem(near, "its disk hangs");
    for node in Node::DATA {
        far.disk(node).set_faults(Faults::none());
    }
    sync_and_compare(near, far, &[DEMO]);
}

#[test]
fn a_restarted_source_does_not_say_that_it_has_no_unsent_writes() {
    let mut pair = with_a_point(&Options::with_volume(MIB as u64));
    write(&pair.near, Node::A1, DEMO, (0, 4096), 2);
    pair.near.kill_at_once(&Node::ALL);
    run(&pair.far, "failover protection shop --yes");
    for node in Node::ALL {
        pair.near.start_node(node);
    }
    until(&pair.near, |it| it.role == Role::Superseded);
    pair.near.until_in_sync(SOON);
    let said = run(&pair.near, "reverse protection shop --dry-run");
    assert_says(&said, "they will be kept as a snapshot");
}
