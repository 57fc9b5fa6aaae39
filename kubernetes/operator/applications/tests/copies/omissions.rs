//! Each object is copied, made again by a controller, excluded by the user, or named as left out.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::Verb;
use serde_json::{Value, json};

fn slice(name: &str, manager: &str) -> Value {
    let fields = json!({"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"]}]});
    let slice = object("discovery.k8s.io/v1", "EndpointSlice", name, fields);
    labelled(
        slice,
        json!({"endpointslice.kubernetes.io/managed-by": manager}),
    )
}

fn autoscaler() -> Value {
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
    let spec = json!({"spec": {"maxReplicas": 9, "scaleTargetRef": target}});
    object("autoscaling/v2", "HorizontalPodAutoscaler", "web", spec)
}

#[test]
fn what_is_not_copied_is_named_with_its_reason() {
    let widget = |name| object("example.com/v1", "Widget", name, json!({"spec": {}}));
    let office = json!({"spec": {"podSelector": {}, "ingress": [{"from": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}]}});
    let issued = object("v1", "Secret", "issued", json!({}));
    let source = Site::with(&[
        definition("example.com", "Widget"),
        autoscaler(),
        slice("by-hand", "staff"),
        slice("made", "endpointslice-controller.k8s.io"),
        annotated(
            issued,
            "service.beta.openshift.io/originating-service-name",
            "web",
        ),
        object("networking.k8s.io/v1", "NetworkPolicy", "office", office),
        job("once", None),
        pod("bare", None),
    ]);
    let owner = source.add(&[widget("own")]);
    source.add(&[
        owned(widget("part"), &owner),
        annotated(
            widget("unwanted"),
            "stork.libopenstorage.org/skip-resource",
            "true",
        ),
    ]);
    let destination = Site::empty();

    let changes = migrate(&source, &destination, &selection(json!({})));
    assert_eq!(
        named(&changes, Verb::Create),
        [
            "endpointslice blue/by-hand",
            "horizontalpodautoscaler blue/web"
        ]
    );
    let left = [
        ("job blue/once", "includeOptionalResourceTypes"),
        ("networkpolicy blue/office", "includeNetworkPolicyWithCIDR"),
        ("pod blue/bare", "without a controller"),
        ("widget blue/own", "includeCustomResources"),
    ];
    assert_eq!(named(&changes, Verb::Skip), left.map(|it| it.0));
    for (object, words) in left {
        assert!(said(&changes, object).contains(words), "{object}");
    }

    let spec = json!({"includeCustomResources": true, "excludeResourceTypes": ["Pod", "Job", "NetworkPolicy"]});
    let changes = migrate(&source, &destination, &selection(spec));
    assert_eq!(named(&changes, Verb::Create), ["widget blue/own"]);
    assert_eq!(named(&changes, Verb::Skip), [""; 0]);
}

#[test]
fn a_kind_that_older_rights_do_not_cover_is_named_and_not_purged() {
    let (source, destination) = (
        Site::with(&[autoscaler(), settings("plain", "1")]),
        Site::empty(),
    );
    let purging = selection(json!({"purgeDeletedResources": true}));
    migrate(&source, &destination, &purging);
    let _forbidden = source.fail(403, |it| it.resource == "horizontalpodautoscalers");
    let changes = migrate(&source, &destination, &purging);
    assert_eq!(named(&changes, Verb::Skip), ["horizontalpodautoscaler *"]);
    assert!(destination.has("HorizontalPodAutoscaler", "web"));
}
