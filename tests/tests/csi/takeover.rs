//! A controller that can do nothing makes way for one that can.

use isthmus_csi_interface::v1::ProbeRequest;
use std::time::Duration;
use tests::cluster::{Cluster, Options};
use tests::csi::Driver;
use tests::{Node, patience};

const LIMIT: Duration = Duration::from_secs(60);
const GIVE_UP_AFTER: Duration = Duration::from_secs(3);

#[test]
fn a_controller_ends_without_its_node_or_a_majority_and_the_next_one_waits() {
    let manifest = include_str!("../../../deploy/kubernetes/controller.yaml");
    assert!(manifest.contains("- --give-up-after="));
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let api = format!("--api=http://{}", cluster.addresses(Node::A1).api());
    let after = format!("--give-up-after={}", GIVE_UP_AFTER.as_secs());
    let mut driver = Driver::start_in(cluster.folder(), "a1", &["--controller", &api, &after]);
    for lost in [&[Node::A1][..], &[Node::B1, Node::W1]] {
        cluster.kill_at_once(lost);
        assert_eq!(
            patience::wait_until("the controller ends", LIMIT, || driver.exit_code()),
            1
        );
        assert!(driver.logged().contains("another can take over"));

        driver.respawn();
        assert_eq!(
            patience::within(GIVE_UP_AFTER * 2, || driver.exit_code()),
            None
        );
        assert!(!patience::wait_until("a probe is answered", LIMIT, || {
            is_ready(&driver)
        }));
        for node in lost {
            cluster.start_node(*node);
        }
        patience::wait_until("it is ready", LIMIT, || is_ready(&driver)?.then_some(()));
    }
}

fn is_ready(driver: &Driver) -> Option<bool> {
    let probe = driver.run(driver.identity().probe(ProbeRequest {}));
    probe.ok()?.into_inner().ready
}
