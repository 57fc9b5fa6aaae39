//! Claims and their volumes.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::claims;
use isthmus_applications::copy::{Direction, Verb};
use serde_json::{Value, json};

const CLAIM: &str = "PersistentVolumeClaim";
const VOLUME: &str = "PersistentVolume";

#[track_caller]
pub fn assert_bound(site: &Site, claim: &str, volume: &str) {
    let (claim, stored) = (site.read(CLAIM, claim), site.read(VOLUME, volume));
    assert_eq!(claim["spec"]["volumeName"], volume);
    assert_eq!(stored["spec"]["claimRef"]["uid"], *uid(&claim));
    assert_eq!(stored["spec"]["persistentVolumeReclaimPolicy"], "Retain");
}

/// As a resizer would leave the claim `data`.
pub fn grow(site: &Site, size: &str) {
    site.change(
        "StorageClass",
        "isthmus",
        json!({"allowVolumeExpansion": true}),
    );
    site.report(
        CLAIM,
        "data",
        json!({"phase": "Bound", "capacity": {"storage": size}}),
    );
    site.change(
        CLAIM,
        "data",
        json!({"spec": {"resources": {"requests": {"storage": size}}}}),
    );
    site.change(
        VOLUME,
        "pv-data",
        json!({"spec": {"capacity": {"storage": size}}}),
    );
}

/// The request of the claim `data`, and the capacity of its volume.
pub fn sizes(site: &Site) -> [Value; 2] {
    [
        site.read(CLAIM, "data")["spec"]["resources"]["requests"]["storage"].take(),
        site.read(VOLUME, "pv-data")["spec"]["capacity"]["storage"].take(),
    ]
}

#[test]
fn a_claim_arrives_bound_to_a_volume_that_is_retained() {
    let default = "storageclass.kubernetes.io/is-default-class";
    let source = Site::with(&[annotated(class(true), default, "true"), volume("data")]);
    let owner = source.add(&[workload("StatefulSet", "db", 1)]);
    let assigned = json!({
        "metadata": {"annotations": {
            "pv.kubernetes.io/bind-completed": "yes", "volume.kubernetes.io/selected-node": "one",
            "cdi.kubevirt.io/storage.import.endpoint": "http://images.example.com/disk",
        }},
        "spec": {"dataSource": {"kind": CLAIM, "name": "template"}},
    });
    source.add(&[
        owned(with(claim("data"), assigned), &owner),
        with(
            volume("local"),
            json!({"spec": {"csi": {"driver": "other.example.com"}}}),
        ),
        claim("local"),
        claim("waiting"),
        with(
            volume("taken"),
            json!({"spec": {"claimRef": {"name": "other"}}}),
        ),
        claim("taken"),
        volume("ending"),
        claim("ending"),
    ]);
    source.delete(CLAIM, "blue", "ending").unwrap();
    let destination = Site::empty();
    let changes = migrate(&source, &destination, &blue());

    assert_eq!(named(&changes, Verb::Skip).len(), 4);
    for (name, why) in [
        ("local", "will not start"),
        ("waiting", "not bound"),
        ("taken", "not bound"),
        ("ending", "being deleted"),
    ] {
        assert!(
            said(&changes, &format!("persistentvolumeclaim blue/{name}")).contains(why),
            "{name}"
        );
    }
    assert_eq!(destination.list(VOLUME, "").unwrap().len(), 1);
    assert_bound(&destination, "data", "pv-data");
    let (copy, stored) = (
        destination.read(CLAIM, "data"),
        destination.read(VOLUME, "pv-data"),
    );
    assert_eq!(
        [
            mark(&stored, "reclaimPolicy"),
            mark(&stored, "current-storage-class-name")
        ],
        ["Delete", "isthmus"]
    );
    assert_eq!(
        copy["metadata"]["ownerReferences"][0]["uid"],
        *uid(&destination.read("StatefulSet", "db"))
    );
    let mut keys = copy["metadata"]["annotations"].as_object().unwrap().keys();
    assert!(
        keys.all(|key| key.starts_with("stork.")) && copy["spec"]["dataSource"].is_null(),
        "{copy}"
    );
    assert!(
        destination.read("StorageClass", "isthmus")["metadata"]["annotations"][default].is_null()
    );

    // Neither a repeat nor retaining the original writes anything.
    let writes = destination.writes();
    let listed = wait(claims::list(&source.cluster, &blue())).unwrap();
    assert_eq!(
        json!(listed),
        json!([{"namespace": "blue", "name": "data", "persistentVolume": "pv-data", "handle": "data"}])
    );
    wait(claims::retain(&source.cluster, &listed)).unwrap();
    let original = source.read(VOLUME, "pv-data");
    assert_eq!(
        [
            &original["spec"]["persistentVolumeReclaimPolicy"],
            mark(&original, "reclaimPolicy")
        ],
        ["Retain", "Delete"]
    );
    migrate(&source, &destination, &blue());
    assert_eq!(destination.writes(), writes);

    source.add(&[
        object("v1", "ServiceAccount", "default", json!({})),
        pod("user", Some("data")),
        pod("other", Some("local")),
        with(
            pod("ended", Some("data")),
            json!({"status": {"phase": "Succeeded"}}),
        ),
    ]);
    assert_eq!(
        wait(claims::pods(&source.cluster, &listed)).unwrap(),
        ["blue/user"]
    );
}

#[test]
fn a_volume_is_reserved_before_its_claim_exists() {
    let (source, destination) = (Site::with(&[volume("data"), claim("data")]), Site::empty());
    let broken = destination.fail(500, |request| {
        request.is_write()
            && request.resource != "namespaces"
            && (request.verb == "update" || request.resource == "persistentvolumeclaims")
    });
    let changes = run(&route(&source, &destination, Direction::Forward), &blue()).unwrap();
    assert_eq!(errors(&changes).len(), 1);
    assert_eq!(
        destination.read(VOLUME, "pv-data")["spec"]["claimRef"]["name"],
        "data"
    );
    drop(broken);
    migrate(&source, &destination, &blue());
    assert_bound(&destination, "data", "pv-data");

    destination.erase(CLAIM, "data");
    migrate(&source, &destination, &blue());
    assert_bound(&destination, "data", "pv-data");
}

#[test]
fn a_grown_claim_arrives_grown() {
    for may_write_status in [true, false] {
        let (source, destination) = (
            Site::with(&[class(true), volume("data"), claim("data")]),
            Site::empty(),
        );
        migrate(&source, &destination, &blue());
        let before = destination.read(CLAIM, "data");
        let _rights = destination.fail(403, move |request| {
            !may_write_status && request.subresource == "status"
        });
        grow(&source, "1500M");
        migrate(&source, &destination, &blue());
        assert_eq!(sizes(&destination), ["1500M", "1500M"]);
        assert_eq!(
            uid(&destination.read(CLAIM, "data")) == uid(&before),
            may_write_status
        );
        assert_bound(&destination, "data", "pv-data");
    }
}

#[test]
fn volumes_and_claims_of_others_are_left_alone() {
    let names = ["same-name", "same-handle", "reserved", "own-claim"];
    let source = Site::with(&names.map(|name| [volume(name), claim(name)]).concat());
    let theirs = [
        with(
            volume("same-name"),
            json!({"spec": {"csi": {"volumeHandle": "other"}}}),
        ),
        with(
            volume("static"),
            json!({"spec": {"csi": {"volumeHandle": "same-handle"}}}),
        ),
        with(
            volume("reserved"),
            json!({"spec": {"claimRef": {"namespace": "red"}}}),
        ),
        with(claim("own-claim"), json!({"spec": {"volumeName": "other"}})),
    ];
    let destination = Site::with(&[]);
    let before = theirs.map(|object| destination.add(&[object]));
    let changes = run(&route(&source, &destination, Direction::Forward), &blue()).unwrap();
    for (name, why) in names.iter().zip([
        "is not volume same-name",
        "already refers to",
        "red/reserved",
        "bound to volume other",
    ]) {
        let error = said(&changes, &format!("persistentvolumeclaim blue/{name}"));
        assert!(error.contains(why), "{error}");
    }
    for object in &before {
        let [kind, name] =
            [&object["kind"], &object["metadata"]["name"]].map(|word| word.as_str().unwrap());
        assert_eq!(destination.read(kind, name), *object);
    }
    assert!(!destination.has(VOLUME, "pv-same-handle"));
    assert_eq!(destination.list(CLAIM, "blue").unwrap().len(), 1);
}

#[test]
fn a_claim_follows_its_original_to_a_new_volume_unless_that_does_harm() {
    let (source, destination) = (Site::with(&[volume("data"), claim("data")]), Site::empty());
    migrate(&source, &destination, &blue());
    source.erase(CLAIM, "data");
    source.add(&[
        with(
            volume("new"),
            json!({"spec": {"claimRef": {"name": "data"}}}),
        ),
        with(claim("data"), json!({"spec": {"volumeName": "pv-new"}})),
    ]);
    let refusal = || {
        let changes = run(&route(&source, &destination, Direction::Forward), &blue()).unwrap();
        assert!(destination.read(CLAIM, "data")["metadata"]["deletionTimestamp"].is_null());
        said(&changes, "persistentvolumeclaim blue/data")
    };
    let policy = |policy: &str| {
        destination.change(
            VOLUME,
            "pv-data",
            json!({"spec": {"persistentVolumeReclaimPolicy": policy}}),
        )
    };
    policy("Delete");
    assert!(refusal().contains("would delete the data"));
    policy("Retain");
    destination.add(&[
        object("v1", "ServiceAccount", "default", json!({})),
        pod("user", Some("data")),
    ]);
    assert!(refusal().contains("pod blue/user uses it"));
    destination.erase("Pod", "user");
    migrate(&source, &destination, &blue());
    assert_bound(&destination, "data", "pv-new");
    assert!(destination.has(VOLUME, "pv-data"));
}

#[test]
fn a_binding_from_one_side_counts_if_it_has_no_rival() {
    let free = |name| with(volume(name), json!({"spec": {"claimRef": null}}));
    let naming = |name, volume: &str| with(claim(name), json!({"spec": {"volumeName": volume}}));
    let reserved = |name, claim: Value| with(volume(name), json!({"spec": {"claimRef": claim}}));
    let source = Site::with(&[
        free("by-claim"),
        claim("by-claim"),
        volume("by-volume"),
        naming("by-volume", ""),
        free("wanted"),
        claim("wanted"),
        naming("rival", "pv-wanted"),
        volume("twice"),
        reserved("again", json!({"name": "twice"})),
        naming("twice", ""),
        reserved("released", json!({"uid": "of-an-earlier-claim"})),
        naming("released", ""),
    ]);
    let listed = wait(claims::list(&source.cluster, &blue())).unwrap();
    let handles: Vec<&str> = listed.iter().map(|claim| claim.handle.as_str()).collect();
    assert_eq!(handles, ["by-claim", "by-volume"]);
    let destination = Site::empty();
    assert_eq!(
        named(&migrate(&source, &destination, &blue()), Verb::Skip).len(),
        4
    );
    assert_bound(&destination, "by-claim", "pv-by-claim");
    assert_bound(&destination, "by-volume", "pv-by-volume");
    let writes = destination.writes();
    migrate(&source, &destination, &blue());
    assert_eq!(destination.writes(), writes);
    fail_back(&destination, &source, &blue());
}
