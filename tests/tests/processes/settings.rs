//! The failover policy as a setting of the cluster, and the verdict during a maintenance.

use crate::processes::far::steps::*;
use isthmus_api::DomainState;

#[test]
fn the_failover_policy_changes_without_a_restart() {
    let mut cluster = Cluster::start(&Options::with_volume(MIB as u64));
    assert_says(&run(&cluster, "status"), "Failover: manual\n");
    assert_says(
        &refused(&cluster, "set cluster --failover-after 5s"),
        "set that too",
    );
    assert_says(
        &refused(
            &cluster,
            "set cluster --failover automatic --failover-after 1s",
        ),
        "3 seconds",
    );
    run(
        &cluster,
        "set cluster --failover automatic --failover-after 3s",
    );
    assert_says(&run(&cluster, "status"), "Failover: automatic after 3s\n");
    let until_site_a = |cluster: &Cluster, state| {
        wait_until("site-a has that state", SOON, || {
            let domains = cluster.domains()?.domains;
            domains
                .iter()
                .find(|it| it.name == "site-a" && it.state == state)
                .map(drop)
        });
    };
    cluster.kill(Node::A1);
    until_site_a(&cluster, DomainState::Inactive);
    cluster.start_node(Node::A1);
    assert_says(
        &run(&cluster, "set cluster --auto-activate"),
        "automatic after 3s, and",
    );
    until_site_a(&cluster, DomainState::Active);
    assert_says(
        &run(&cluster, "set cluster --failover configuration"),
        "manual",
    );
}

#[test]
fn a_maintenance_that_would_stop_a_volume_is_a_warning() {
    let cluster = Cluster::start(&Options::with_volume(MIB as u64));
    let verdict = || format!("{:?}", cluster.status().unwrap().verdict);
    run(&cluster, "maintenance node a1");
    assert!(!verdict().contains("stopped safely"), "{}", verdict());
    refused(&cluster, "maintenance node b1");
    assert_says(&verdict(), "is in maintenance, but can't be stopped safely");
}
