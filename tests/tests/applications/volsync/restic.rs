//! The provider `isthmus.dev/restic`.

use super::site::{DESTINATION, SOURCE, Site, external, latest_image};
use crate::applications::callers::region::{Region, read, until_only, write};
use crate::applications::sites::until;
use crate::csi::used::Used;
use isthmus_api::{Backup, BackupList, JobKind, JobList, RepositoryList, VolumeList};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use tempfile::TempDir;
use test_kubernetes::Kubernetes;
use test_s3::{Faults, KEY_ID, SECRET, Server};
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::length::short_or_long;
use tests::{Node, scratch, tool};

const PASSWORD: &str = "correct horse battery";

struct Store {
    server: Server,
    folder: TempDir,
}

impl Store {
    fn start() -> Store {
        let folder = scratch::folder(false);
        fs::create_dir(folder.path().join("bucket")).unwrap();
        let server = Server::start(folder.path(), 0, None, Faults::default()).unwrap();
        Store { server, folder }
    }

    /// The files of the newest backup, as its owner sees them.
    fn files(&self) -> String {
        let mut restic = tool::command(None, Duration::from_secs(90), "restic");
        restic.args([
            "--no-cache",
            "--no-lock",
            "ls",
            "latest",
            "-r",
            &format!("s3:{}/bucket/db", self.server.endpoint()),
        ]);
        restic.envs([
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", SECRET),
            ("RESTIC_PASSWORD", PASSWORD),
        ]);
        String::from_utf8(restic.output().unwrap().stdout).unwrap()
    }

    /// Writes the Secret `restic`, with these values in place of the right ones.
    fn describe(&self, site: &Site<'_>, namespace: &str, changes: &[(&str, &str)]) {
        let mut values = json!({
            "RESTIC_REPOSITORY": format!("s3:{}/bucket/db", self.server.endpoint()),
            "RESTIC_PASSWORD": PASSWORD,
            "AWS_ACCESS_KEY_ID": KEY_ID,
            "AWS_SECRET_ACCESS_KEY": SECRET,
        });
        for (key, value) in changes {
            values[key] = (*value).into();
        }
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"namespace": namespace, "name": "restic"}, "stringData": values,
        });
        site.kubernetes.apply_object(&secret).unwrap();
    }
}

fn restic(mut parameters: Value) -> Value {
    parameters["repository"] = "restic".into();
    external("restic", parameters)
}

fn backups(storage: &Cluster) -> Vec<Backup> {
    storage
        .get::<BackupList>(&["get", "backups"])
        .unwrap()
        .items
}

fn repositories(storage: &Cluster) -> usize {
    storage
        .get::<RepositoryList>(&["get", "repositories"])
        .unwrap()
        .items
        .len()
}

fn jobs(storage: &Cluster, kind: JobKind) -> usize {
    let jobs = storage.get::<JobList>(&["get", "jobs"]).unwrap().items;
    jobs.iter().filter(|it| it.kind == kind).count()
}

#[test]
fn backups_follow_the_keep_rules_outlive_their_source_and_are_restored_as_chosen() {
    let (storage, store) = (
        Cluster::start(&Options::with_volume(8 << 20)),
        Store::start(),
    );
    let mut site = Site::start(&storage);
    site.install_definitions();
    site.allow("blue", "servers", &store.server.endpoint());
    site.claim("blue", "demo");
    store.describe(&site, "blue", &[]);
    site.fill("demo", 1);
    site.sync(SOURCE, "one", restic(json!({"retainLast": "2"})));
    site.fill("demo", 2);
    let second = site.sync_with_kills(SOURCE, "two", json!({}));
    site.fill("demo", 3);
    let third = site.sync(SOURCE, "three", restic(json!({"pruneIntervalDays": "0"})));
    assert_eq!(third["latestMoverStatus"]["result"], "Successful");
    assert!(third["external"]["lastPruned"].is_string(), "{third:#}");
    let ids = || Vec::from_iter(backups(&storage).into_iter().map(|it| Value::from(it.id)));
    let kept = [&second, &third].map(|it| it["external"]["backup"].clone());
    assert_eq!(ids(), kept);
    assert_eq!(jobs(&storage, JobKind::Backup), 3);
    let files = store.files();
    assert!(
        files.contains("/demo.img") && !files.contains("kvdb.json"),
        "{files}"
    );
    assert!(backups(&storage)[1].read_bytes < 8 << 20);
    site.until_status(SOURCE, "blue", "WaitingForManual");
    assert_eq!(site.snapshots().len(), 1);
    site.delete(SOURCE, "blue");
    assert_eq!((repositories(&storage), site.snapshots().len()), (0, 0));

    let mut early = restic(json!({"restoreAsOf": "2001-01-01T00:00:00Z"}));
    early["trigger"]["manual"] = "as-of".into();
    site.ask(DESTINATION, "blue", early);
    site.until_error(
        DESTINATION,
        "blue",
        "no Isthmus backup is eligible: there are 2",
    );
    let as_of = restic(json!({"restoreAsOf": second["external"]["pointTime"]}));
    let older = latest_image(&site.sync_with_kills(DESTINATION, "as-of", as_of));
    assert_eq!(jobs(&storage, JobKind::Restore), 1);
    site.until_status(DESTINATION, "blue", "WaitingForManual");
    let driver = Driver::start(&storage, Node::A1);
    assert_eq!(site.provision(&driver, &older, "older"), 2);

    // A claim that waits for its first pod keeps its image.
    let pending = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"namespace": "blue", "name": "new"},
        "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}},
            "dataSource": {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": older},
        },
    });
    site.kubernetes.create(&pending).unwrap();
    let newest =
        latest_image(&site.sync(DESTINATION, "newest", restic(json!({"restoreAsOf": null}))));
    site.until_status(DESTINATION, "blue", "WaitingForManual");
    site.until_images(&[&older, &newest]);
    let bound = json!({"spec": {"volumeName": "older"}});
    site.kubernetes
        .patch("PersistentVolumeClaim", "blue", "new", &bound)
        .unwrap();
    site.until_images(&[&newest]);
    assert_eq!(site.provision(&driver, &newest, "newest"), 3);

    assert_eq!(ids(), kept);
    site.delete(DESTINATION, "blue");
    site.until_images(&[]);
    assert_eq!((repositories(&storage), site.snapshots().len()), (0, 0));
    let volumes = storage
        .get::<VolumeList>(&["get", "volumes"])
        .unwrap()
        .items;
    assert_eq!(volumes.len(), 3);
    assert_eq!(["older", "newest"].map(|it| site.filling(it)), [2, 3]);
    let files = fs::read_dir(store.folder.path().join("bucket/db/snapshots"));
    assert_eq!(files.unwrap().count(), 2);
}

#[test]
fn a_secret_opens_only_its_own_repository_and_other_providers_are_left_alone() {
    let (storage, store) = (
        Cluster::start(&Options::with_volume(8 << 20)),
        Store::start(),
    );
    let site = Site::start(&storage);
    site.install_definitions();
    let foreign = [
        (SOURCE, "red", json!({"restic": {"repository": "restic"}})),
        (
            DESTINATION,
            "blue",
            json!({"external": {"provider": "example.com/peer"}}),
        ),
    ];
    for (kind, namespace, spec) in foreign.clone() {
        site.ask(kind, namespace, spec);
    }
    site.claim("blue", "demo");
    store.describe(&site, "blue", &[]);
    let mut scheduled = restic(json!({"retainDayly": "7"}));
    scheduled["trigger"]["schedule"] = short_or_long("@yearly", "* * * * *").into();
    site.ask(SOURCE, "blue", scheduled);
    site.until_error(SOURCE, "blue", "the parameter retainDayly is unknown");
    site.ask(SOURCE, "blue", restic(json!({"retainDayly": null})));
    site.until_error(
        SOURCE,
        "blue",
        "namespace blue may not use http://127.0.0.1",
    );
    assert_eq!(repositories(&storage), 0);
    site.allow("blue", "servers", &store.server.endpoint());
    let first = site.until_status(SOURCE, "blue", "WaitingForSchedule");

    site.allow("red", "servers", &store.server.endpoint());
    let folder = store.folder.path().join("local");
    let url = format!("file://{}", folder.display());
    for (place, (change, error)) in [
        (
            ("RESTIC_REPOSITORY", url.as_str()),
            "other stores are not supported",
        ),
        (("AWS_ACCESS_KEY_ID", ""), "it has no AWS_ACCESS_KEY_ID"),
        (("RESTIC_PASSWORD", "a wrong guess"), "password"),
        (("RESTIC_PASSWORD", PASSWORD), "has that repository already"),
    ]
    .into_iter()
    .enumerate()
    {
        store.describe(&site, "red", &[change]);
        // A change of the spec ends the pause after a failure.
        site.ask(
            DESTINATION,
            "red",
            restic(json!({"previous": place.to_string()})),
        );
        site.until_error(DESTINATION, "red", error);
    }
    site.delete(DESTINATION, "red");
    assert!(!folder.exists());
    assert_eq!(repositories(&storage), 1);

    if short_or_long(false, true) {
        let next = &first["nextSyncTime"];
        tests::patience::pass(std::time::Duration::from_secs(30));
        until(|| {
            let status = &site.get(SOURCE, "blue", "db")["status"];
            (status["external"]["pointTime"].as_str() >= next.as_str())
                .then_some(())
                .ok_or(format!("no sync at {next}: {status:#}"))
        });

        // A failed backup is shown, and begun again.
        site.sync(SOURCE, "before", json!({}));
        store.server.faults().read_only = true;
        site.ask(SOURCE, "blue", json!({"trigger": {"manual": "retried"}}));
        site.until_error(SOURCE, "blue", "is Failed");
        store.server.faults().read_only = false;
        let retried = site.sync(SOURCE, "retried", json!({}));
        let ids = Vec::from_iter(backups(&storage).into_iter().map(|it| Value::from(it.id)));
        assert_eq!(ids, [retried["external"]["backup"].clone()]);
    }
    // Beyond 12 repositories, the least recently used one gives way.
    let more = short_or_long(1, 12);
    for number in 0..more {
        let url = format!("s3:{}/bucket/{number}", store.server.endpoint());
        store.describe(&site, "blue", &[("RESTIC_REPOSITORY", &url)]);
        site.sync(SOURCE, &format!("to-{number}"), json!({}));
    }
    assert_eq!(repositories(&storage), (more + 1).min(12));
    site.delete(SOURCE, "blue");
    assert_eq!(repositories(&storage), 0);
    for (kind, namespace, _) in foreign {
        let object = site.get(kind, namespace, "db");
        assert!(
            object["status"].is_null() && object["metadata"]["finalizers"].is_null(),
            "{object:#}"
        );
    }
    let events = Value::from(site.kubernetes.list("Event", "").unwrap());
    let told = format!("{events} {} {first}", site.log());
    assert!(told.contains("TransferFailed"));
    for secret in [PASSWORD, KEY_ID, SECRET, "a wrong guess"] {
        assert!(!told.contains(secret), "{secret}");
    }
}

#[test]
fn a_first_deployment_starts_empty_only_by_choice_and_a_claim_is_restored_in_place() {
    let (storage, store) = (
        Cluster::start(&Options::with_volume(8 << 20)),
        Store::start(),
    );
    let site = Site::start_in(&storage, Kubernetes::start_with_scheduler());
    let region = Region::start(&storage, &site.kubernetes);
    site.install_definitions();
    site.allow("blue", "servers", &store.server.endpoint());
    store.describe(&site, "blue", &[]);
    site.ask(DESTINATION, "blue", restic(json!({})));
    site.until_error(DESTINATION, "blue", "or set the parameter allowEmpty");
    let empty = site.sync(DESTINATION, "first", restic(json!({"allowEmpty": "true"})));
    assert!(empty["external"]["pointTime"].is_null(), "{empty:#}");
    let handle = site.handle(&latest_image(&empty));
    let claim = region.provision(Region::request(
        "db",
        &csi::mounted("ext4"),
        8 << 20,
        &[],
        Some(&handle),
    ));
    let pod = Used::new(&storage, Node::A1, "db", claim.capability.clone());
    let write_rows = |rows| {
        pod.up(&region.driver);
        write(&pod, rows);
        pod.down(&region.driver);
    };
    write_rows("saved");
    site.claim("blue", "db");
    site.sync(SOURCE, "one", restic(json!({})));
    site.delete(SOURCE, "blue");
    write_rows("spoiled");
    let restored = site.sync(
        DESTINATION,
        "again",
        restic(json!({"destinationPVC": "data"})),
    );
    assert_eq!(restored["latestImage"]["name"], "data");
    assert!(
        restored["external"]["previousContent"].is_string(),
        "{restored:#}"
    );

    // Once it has restored a backup, an empty repository is a wrong one.
    let url = format!("s3:{}/bucket/typo", store.server.endpoint());
    store.describe(&site, "blue", &[("RESTIC_REPOSITORY", &url)]);
    site.ask(DESTINATION, "blue", json!({"trigger": {"manual": "typo"}}));
    site.until_error(DESTINATION, "blue", "check the repository's path");
    site.delete(DESTINATION, "blue");
    site.until_images(&[]);

    let request = Region::request("reader", &claim.capability, 8 << 20, &[], Some("db"));
    let reader = region.run(&storage, &region.provision(request));
    assert_eq!(read(&reader), "saved");
    [reader, pod].iter().for_each(|it| region.delete(it));
    until_only(&storage, &["demo"]);
}
