//! Deleting copies of what the source no longer has.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::{Direction, Verb};
use serde_json::json;

#[test]
fn only_copies_of_what_is_gone_are_purged() {
    let source = Site::with(&[
        settings("gone", ""),
        settings("skipped", ""),
        volume("data"),
        claim("data"),
        volume("kept"),
    ]);
    let owner = source.add(&[workload("StatefulSet", "db", 1)]);
    source.add(&[
        owned(claim("kept"), &owner),
        global(
            RBAC,
            "ClusterRoleBinding",
            "gone",
            grant("view", &[account("blue", "app")]),
        ),
    ]);
    let destination = Site::with(&[settings("theirs", "")]);
    migrate(&source, &destination, &blue());
    source.change(
        "PersistentVolumeClaim",
        "kept",
        json!({"metadata": {"ownerReferences": null}}),
    );
    source.add(&[annotated(
        settings("skipped", ""),
        "stork.libopenstorage.org/skip-resource",
        "true",
    )]);
    let gone = [
        ("ClusterRoleBinding", "gone"),
        ("ConfigMap", "gone"),
        ("PersistentVolume", "pv-data"),
        ("PersistentVolumeClaim", "data"),
        ("StatefulSet", "db"),
    ];
    for (kind, name) in gone {
        source.erase(kind, name);
    }
    assert_eq!(
        named(&migrate(&source, &destination, &blue()), Verb::Purge),
        [""; 0]
    );

    let changes = migrate(
        &source,
        &destination,
        &selection(json!({"purgeDeletedResources": true})),
    );
    assert_eq!(named(&changes, Verb::Purge).len(), gone.len());
    for (kind, name) in gone {
        assert!(!destination.has(kind, name), "{kind} {name}");
    }
    assert!(destination.has("ConfigMap", "theirs") && destination.has("ConfigMap", "skipped"));
    // The garbage collector would take it along.
    assert!(
        destination.read("PersistentVolumeClaim", "kept")["metadata"]["ownerReferences"].is_null()
    );
}

#[test]
fn what_could_not_be_read_does_not_count_as_gone() {
    let (source, destination) = (Site::with(&[settings("plain", "")]), Site::empty());
    let purging = selection(json!({"purgeDeletedResources": true}));
    migrate(&source, &destination, &purging);
    let (forward, writes) = (
        route(&source, &destination, Direction::Forward),
        destination.writes(),
    );
    for code in [403, 404, 410, 500] {
        let _broken = source.fail(code, |request| request.resource == "configmaps");
        assert_eq!(run(&forward, &purging).unwrap_err().code(), Some(code));
    }
    assert_eq!(migrate(&Site::empty(), &destination, &purging), []);
    assert_eq!(destination.writes(), writes);
}

#[test]
fn a_rebuilt_source_purges_nothing_until_somebody_allows_it() {
    let destination = Site::empty();
    migrate(&Site::with(&[settings("old", "")]), &destination, &blue());
    let rebuilt = Site::with(&[settings("new", "")]);
    let purging = selection(json!({"purgeDeletedResources": true}));
    for _ in 0..2 {
        let changes = migrate(&rebuilt, &destination, &purging);
        assert_eq!(named(&changes, Verb::Skip), ["configmap blue/old"]);
        assert!(destination.has("ConfigMap", "old") && destination.has("ConfigMap", "new"));
    }
    let allowed = json!({"metadata": {"annotations": {"isthmus.dev/origin": null}}});
    destination.change("Namespace", "blue", allowed);
    migrate(&rebuilt, &destination, &purging);
    assert!(!destination.has("ConfigMap", "old"));
}
