//! Node ports that are taken in the other cluster.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::Direction;
use serde_json::{Value, json};

fn exposed(name: &str, port: u32) -> Value {
    service(
        name,
        json!({"type": "LoadBalancer", "ports": [{"port": 80, "nodePort": port}]}),
    )
}

fn port(site: &Site, name: &str) -> Value {
    site.read("Service", name)["spec"]["ports"][0]["nodePort"].take()
}

#[test]
fn a_node_port_is_taken_from_an_outdated_copy_but_not_from_a_stranger() {
    let source = Site::with(&[
        exposed("old", 30001),
        exposed("a", 30002),
        exposed("b", 30003),
    ]);
    let destination = Site::with(&[exposed("theirs", 30004)]);
    migrate(&source, &destination, &blue());
    for name in ["old", "a", "b"] {
        source.erase("Service", name);
    }
    source.add(&[
        exposed("new", 30001),
        exposed("a", 30003),
        exposed("b", 30002),
    ]);
    let changes = migrate(&source, &destination, &blue());
    assert!(said(&changes, "service blue/new").contains("taken from service blue/old"));
    assert_eq!(
        ["new", "a", "b"].map(|name| port(&destination, name)),
        [30001, 30003, 30002]
    );
    assert_eq!(
        destination.read("Service", "old")["spec"]["type"],
        "ClusterIP"
    );

    source.add(&[exposed("ours", 30004)]);
    let changes = run(&route(&source, &destination, Direction::Forward), &blue()).unwrap();
    assert!(said(&changes, "service blue/ours").contains("service blue/theirs holds it; give"));
    assert_eq!(port(&destination, "theirs"), 30004);
}

#[test]
fn an_original_loses_its_node_port_only_if_it_is_purged() {
    let (source, destination) = crate::back::failed_over(&[exposed("old", 30001)]);
    destination.erase("Service", "old");
    destination.add(&[exposed("new", 30001)]);
    let changes = run(&route(&destination, &source, Direction::Back), &blue()).unwrap();
    assert!(said(&changes, "service blue/new").contains("service blue/old holds it"));
    fail_back(
        &destination,
        &source,
        &selection(json!({"purgeDeletedResources": true})),
    );
    assert_eq!(port(&source, "new"), 30001);
}

#[test]
fn a_health_check_whose_port_is_taken_gets_another_one_and_keeps_it() {
    let local = json!({"spec": {"externalTrafficPolicy": "Local", "healthCheckNodePort": 30002}});
    let source = Site::with(&[with(exposed("web", 30001), local)]);
    let destination = Site::with(&[exposed("theirs", 30002)]);
    let check = |site: &Site| site.read("Service", "web")["spec"]["healthCheckNodePort"].take();
    let changes = migrate(&source, &destination, &blue());
    assert!(said(&changes, "service blue/web").contains("healthCheckNodePort"));
    let given = check(&destination);
    assert!(given.is_u64() && given != 30002, "{given}");

    let labels = json!({"metadata": {"labels": {"changed": "yes"}}});
    source.change("Service", "web", labels);
    migrate(&source, &destination, &blue());
    assert_eq!(check(&destination), given);
    let labels = json!({"metadata": {"labels": {"changed": "again"}}});
    destination.change("Service", "web", labels);
    destination.erase("Service", "theirs");
    fail_back(&destination, &source, &blue());
    assert_eq!(check(&source), 30002);
}
