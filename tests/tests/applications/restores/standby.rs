//! Standby hubs on another storage cluster, with the shipped examples for RHACM.

use super::rig::{
    ADMIN, Bucket, RESTORE, Site, create, ctl, ended, example, state, until_status, volume,
    volume_count,
};
use crate::applications::definitions;
use crate::applications::sites::{next_second, until};
use isthmus_api::BackupList;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use tests::cluster::Options;
use tests::length::short_or_long;
use tests::pair::Pair;

const SCHEDULE: &str = "ApplicationBackupSchedule";

#[test]
fn a_standby_follows_the_backups_and_its_activation_locks_the_old_hub_out() {
    let (pair, bucket) = (Pair::start(&Options::with_volume(8 << 20)), Bucket::start());
    let (old, mut new) = (Site::start(&pair.near), Site::start(&pair.far));
    for (group, kind, scope) in [
        ("cluster", "ManagedCluster", "Cluster"),
        ("apps", "Channel", "Namespaced"),
        ("work", "ManifestWork", "Namespaced"),
        ("authentication", "ManagedServiceAccount", "Namespaced"),
    ] {
        old.kubernetes
            .apply_object(&definitions::of(
                &format!("{group}.open-cluster-management.io"),
                "v1",
                kind,
                scope,
            ))
            .unwrap();
    }
    old.kubernetes.apply(include_str!("shop.yaml")).unwrap();
    old.kubernetes.apply(include_str!("fleet.yaml")).unwrap();
    bucket.locate(&old, ADMIN);
    bucket.locate(&new, ADMIN);
    let first = back_up(&old, 1);
    for site in [&old, &new] {
        site.kubernetes
            .apply_object(&example("rhacm-standby"))
            .unwrap();
    }
    until_status(&old, RESTORE, ADMIN, "hub", |it| {
        it["reason"]
            .to_string()
            .contains("this cluster writes backup set")
    });
    assert_eq!(state(&old, "blue"), (2, 1));
    old.kubernetes.delete(RESTORE, ADMIN, "hub").unwrap();
    until_following(&new, "hub", &first);
    assert_eq!(state(&new, "blue"), (0, 1));
    assert_eq!(
        fleet(&new),
        ["Channel charts", "Secret auto-import-account"]
    );
    assert_eq!(
        new.get("ClusterRoleBinding", "", "fleet-viewers")["subjects"][0]["name"],
        "viewers"
    );

    follow_changes(&old, &new);

    let account = json!({
        "apiVersion": "authentication.open-cluster-management.io/v1", "kind": "ManagedServiceAccount",
        "metadata": {"name": "auto-import-account", "namespace": "edge"}, "status": {"expirationTimestamp": "2020-01-01T00:00:00Z"},
    });
    old.kubernetes.create(&account).unwrap();
    back_up(&old, 3);
    until_status(&new, RESTORE, ADMIN, "hub", |it| {
        it["status"] == "EnabledWithErrors"
            && it["reason"]
                .to_string()
                .contains("token of managed cluster edge expired")
    });
    activate_with_kills(&mut new);
    assert_eq!(state(&new, "blue"), (2, 3));
    assert_eq!(
        fleet(&new),
        [
            "Channel derived",
            "ManagedCluster edge",
            "ManifestWork labelled",
            "Secret auto-import-account",
            "Secret auto-import-secret"
        ]
    );
    assert_eq!(
        new.get("Secret", "edge", "auto-import-secret")["data"]["token"],
        "YWJj"
    );
    restart_schedule(&old);
    until_status(&old, SCHEDULE, ADMIN, "hub", |it| {
        it["phase"] == "BackupCollision"
    });
    assert_eq!(
        pair.far
            .get::<BackupList>(&["get", "backups"])
            .unwrap()
            .items
            .len(),
        3
    );

    if short_or_long(false, true) {
        fail_back(&old, &new);
    }
}

fn fail_back(old: &Site<'_>, new: &Site<'_>) {
    new.kubernetes
        .delete("ManagedServiceAccount", "edge", "auto-import-account")
        .unwrap();
    let fourth = back_up(new, 4);
    old.kubernetes
        .apply_object(&example("rhacm-standby"))
        .unwrap();
    until_following(old, "hub", &fourth);
    until_following(new, "second", &fourth);
    assert_eq!((state(old, "blue"), old.filling("demo")), ((0, 4), 3));
    assert_eq!([state(new, "blue"), state(new, "red")], [(2, 4), (0, 4)]);
    ctl(old, "activate applicationrestore hub --wait");
    let resources = ended(old, RESTORE, ADMIN, "hub", "Successful")["resources"].take();
    assert_eq!(
        resources[0]["kind"], "ManagedServiceAccount",
        "{resources:#}"
    );
    assert_eq!(state(old, "blue"), (2, 4));
    until_status(new, SCHEDULE, ADMIN, "hub", |it| {
        it["phase"] == "BackupCollision"
    });
    until_status(old, SCHEDULE, ADMIN, "hub", |it| it["phase"] == "Enabled");
}

/// Two standbys follow. The clean-up spares an object that has only inherited the marks, and is not held up by a finalizer.
fn follow_changes(old: &Site<'_>, new: &Site<'_>) {
    let mut second = example("rhacm-standby");
    second["spec"]["namespaceMapping"] = json!({"blue": "red"});
    create(new, RESTORE, ADMIN, "second", second);
    let mut derived = new.get("Channel", "edge", "charts");
    derived["metadata"]["name"] = "derived".into();
    derived["metadata"]["resourceVersion"].take();
    new.kubernetes.create(&derived).unwrap();
    new.kubernetes
        .patch(
            "Channel",
            "edge",
            "charts",
            &json!({"metadata": {"finalizers": ["example.com/destroy"]}}),
        )
        .unwrap();
    old.kubernetes.delete("Channel", "edge", "charts").unwrap();
    old.kubernetes
        .patch("Widget", "blue", "one", &json!({"spec": {"size": 4}}))
        .unwrap();
    let scale = |replicas: u8| {
        new.kubernetes
            .patch(
                "Deployment",
                "blue",
                "db",
                &json!({"spec": {"replicas": replicas}}),
            )
            .unwrap()
    };
    scale(1);
    let (warm, backup) = (volume(new, "blue"), back_up(old, 2));
    until_status(new, RESTORE, ADMIN, "hub", |it| {
        it["reason"].to_string().contains("would overwrite volumes")
    });
    assert_eq!(state(new, "blue"), (1, 1));
    scale(0);
    for (name, namespace) in [("hub", "blue"), ("second", "red")] {
        until_following(new, name, &backup);
        assert_eq!(state(new, namespace), (0, 2));
        assert_eq!(new.get("Widget", namespace, "one")["spec"]["size"], 4);
    }
    assert_eq!((volume(new, "blue"), volume_count(new)), (warm, 2));
    assert_eq!(
        fleet(new),
        ["Channel derived", "Secret auto-import-account"]
    );
}

fn activate(site: &Site<'_>) {
    site.kubernetes
        .patch(RESTORE, ADMIN, "hub", &json!({"spec": {"activate": true}}))
        .unwrap();
}

/// Each operator may save the status a few times, and is killed at its next try.
fn activate_with_kills(site: &mut Site<'_>) {
    let (writes, allowed) = (Arc::new(AtomicU32::new(0)), short_or_long(2, 1));
    let counted = Arc::clone(&writes);
    let _fault = site.kubernetes.fail(500, move |it| {
        it.resource == "applicationrestores"
            && it.name == "hub"
            && it.is_write()
            && it.user != "admin"
            && counted.fetch_add(1, SeqCst) >= allowed
    });
    activate(site);
    until(|| {
        if writes.load(SeqCst) > allowed {
            site.kill_operator();
            writes.store(0, SeqCst);
            site.start_operator();
        }
        let status = &site.get(RESTORE, ADMIN, "hub")["status"];
        (status["stage"] == "Final")
            .then_some(())
            .ok_or(format!("{status:#}"))
    });
    ended(site, RESTORE, ADMIN, "hub", "Successful");
}

/// A new schedule is due at once, unless it finds earlier ApplicationBackups.
fn restart_schedule(site: &Site<'_>) {
    for kind in [SCHEDULE, "ApplicationBackup"] {
        for object in site.kubernetes.list(kind, ADMIN).unwrap() {
            let name = object["metadata"]["name"].as_str().unwrap();
            site.kubernetes.delete(kind, ADMIN, name).unwrap();
            until(|| {
                site.get(kind, ADMIN, name)
                    .as_null()
                    .ok_or(format!("{name} is still there"))
            });
        }
    }
    next_second();
    let mut schedule = example("rhacm-backup");
    schedule["spec"]["template"]["spec"]["namespaces"] = json!(["blue"]);
    schedule["spec"]["template"]["spec"]["reclaimPolicy"] = "Retain".into();
    site.kubernetes.apply_object(&schedule).unwrap();
}

/// Fills the volume with this byte, and returns the name of the backup that has it.
fn back_up(site: &Site<'_>, byte: u8) -> String {
    site.fill(&volume(site, "blue"), byte);
    restart_schedule(site);
    let name = |status: &Value| {
        status["items"]["Interval"][0]["name"]
            .as_str()
            .map(str::to_owned)
    };
    let name = name(&until_status(site, SCHEDULE, ADMIN, "hub", |it| {
        name(it).is_some()
    }))
    .unwrap();
    ended(site, "ApplicationBackup", ADMIN, &name, "Successful");
    name
}

#[track_caller]
fn until_following(site: &Site<'_>, name: &str, backup: &str) {
    until_status(site, RESTORE, ADMIN, name, |it| {
        it["status"] == "Enabled" && it["backupName"] == backup
    });
}

fn fleet(site: &Site<'_>) -> Vec<String> {
    let kinds = [
        ("Channel", "edge"),
        ("ManagedCluster", ""),
        ("ManifestWork", "edge"),
        ("Secret", "edge"),
    ];
    let named = kinds.into_iter().flat_map(|(kind, namespace)| {
        let objects = site.kubernetes.list(kind, namespace).unwrap().into_iter();
        objects.map(move |it| format!("{kind} {}", it["metadata"]["name"].as_str().unwrap()))
    });
    named.collect()
}
