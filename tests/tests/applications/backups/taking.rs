//! Single backups: their content, their rules, kills of the operator, and their deletion.

use super::rig::{BACKUP, LOCATION, Rig, Stores, file};
use crate::applications::sites::until;
use isthmus_api::JobKind;
use serde_json::json;
use std::fs;

const DONE: &str = "backed up successfully";

#[test]
fn restic_reads_a_backup_and_it_outlives_its_namespace() {
    let stores = Stores::start();
    let rig = Rig::start(&stores);
    rig.put(
        "ConfigMap",
        "settings",
        json!({"apiVersion": "v1", "data": {"colour": "teal"}}),
    );
    rig.site.fill("demo", b'x');
    let told = rig.back_up("first --wait").unwrap();
    assert!(
        told.ends_with("ApplicationBackup first completed successfully\n"),
        "{told}"
    );
    let status = rig.until(BACKUP, "first", DONE);
    assert_eq!(status["backupPath"], stores.backups()[0].id);
    assert_eq!(status["volumes"][0]["totalSize"], 8 << 20);
    let archive = stores.restic("bucket/apps", "dump latest /");
    for text in [
        "settings.yaml",
        "colour: teal",
        "demo.img",
        &"x".repeat(4096),
    ] {
        assert!(archive.contains(text), "{text:.20}");
    }
    assert!(!archive.contains("kvdb.json"));
    let settings = stores.server.faults().object_settings.clone();
    assert!(
        settings.contains(&["AES256", "", "STANDARD_IA"].map(str::to_owned)),
        "{settings:?}"
    );

    for (name, mut spec, refusal) in [
        (
            "other",
            json!({"namespaces": ["red"]}),
            "only contain the current",
        ),
        (
            "selected",
            json!({"namespaceSelector": "kubernetes.io/metadata.name=red"}),
            "only contain the current",
        ),
        (
            "hub",
            json!({"clusterResources": {}}),
            "only in namespace kube-system",
        ),
        (
            "rancher",
            json!({"platformCredential": "x"}),
            "does not support platformCredential",
        ),
    ] {
        spec["backupLocation"] = "offsite".into();
        rig.put(BACKUP, name, json!({"spec": spec}));
        assert_eq!(rig.until(BACKUP, name, refusal)["status"], "Failed");
    }
    rig.site
        .kubernetes
        .patch_status(BACKUP, "blue", "other", &status)
        .unwrap();
    rig.delete(BACKUP, "other");
    rig.back_up("objects --resourceTypes cm --wait").unwrap();
    assert_eq!(stores.backups()[1].volumes, []);
    rig.delete(BACKUP, "objects");
    stores.until_stored(&["first"]);
    rig.until(LOCATION, "offsite", "pruneTimestamp");

    rig.site.kubernetes.delete("Namespace", "", "blue").unwrap();
    rig.delete(BACKUP, "first");
    assert_eq!(stores.backups().len(), 1);
}

#[test]
fn long_a_killed_operator_resumes_the_application_and_writes_one_backup() {
    let stores = Stores::start();
    let mut rig = Rig::start(&stores);
    let [log, hang, fail] = ["log", "hang", "fail"].map(|name| stores.folder.path().join(name));
    rig.put("ServiceAccount", "default", json!({"apiVersion": "v1"}));
    let spec = json!({"containers": [{"name": "main", "image": "db"}]});
    rig.put(
        "Pod",
        "db-0",
        json!({"apiVersion": "v1", "spec": spec, "status": {"phase": "Running"}}),
    );
    let pre = "echo pre >>log; while [ -e hang ]; do sleep 0.1; done; ! cat fail 2>/dev/null";
    for (name, command) in [("pre", pre), ("post", "echo post >>log")] {
        let value = format!("cd {}; {command}", stores.folder.path().display());
        rig.put(
            "Rule",
            name,
            json!({"rules": [{"actions": [{"type": "command", "value": value}]}]}),
        );
    }
    let until_logged = |wanted: &str| {
        until(|| {
            let found = fs::read_to_string(&log)
                .unwrap_or_default()
                .replace('\n', " ");
            (found.trim() == wanted).then_some(()).ok_or(found)
        });
        fs::remove_file(&log).unwrap();
    };
    let rules = "--preExecRule pre --postExecRule post";

    fs::write(&fail, "disk full").unwrap();
    let error = rig.back_up(&format!("failing {rules} --wait")).unwrap_err();
    assert!(error.contains("exit code 1: disk full"), "{error}");
    until_logged("pre post");
    fs::remove_file(fail).unwrap();

    fs::write(&hang, "").unwrap();
    rig.back_up(&format!("locked {rules}")).unwrap();
    until_logged("pre");
    rig.restart();
    until_logged("post pre");
    rig.site.fill("demo", b'q');
    fs::remove_file(&hang).unwrap();
    rig.until(BACKUP, "locked", DONE);
    until_logged("post");
    assert!(
        stores
            .restic("bucket/apps", "dump latest /demo.img")
            .starts_with("qqqq")
    );

    // The status is written before the objects are read, after the snapshot, and after the job has begun.
    for (writes, name) in ["unread", "snapshotted", "begun"].into_iter().enumerate() {
        let count = std::sync::atomic::AtomicUsize::new(0);
        let fault = rig.site.kubernetes.hang(move |it| {
            it.name == name
                && it.subresource == "status"
                && count.fetch_add(1, std::sync::atomic::Ordering::SeqCst) >= writes
        });
        rig.back_up(name).unwrap();
        until(|| (fault.hits() > 0).then_some(()).ok_or(name.to_owned()));
        rig.site.kill_operator();
        drop(fault);
        rig.site.start_operator();
        rig.until(BACKUP, name, DONE);
    }
    assert_eq!(stores.jobs(JobKind::Backup), 4);

    fs::write(&hang, "").unwrap();
    rig.back_up(&format!("deleted {rules}")).unwrap();
    until_logged("pre");
    rig.run("delete applicationbackup deleted").unwrap();
    fs::remove_file(&hang).unwrap();
    until_logged("post");
    until(|| {
        let (left, objects) = (rig.site.snapshots(), rig.objects());
        let only_base = left.len() <= 1
            && left
                .iter()
                .all(|it| it.holds.len() == 1 && it.holds[0].tag == "backup");
        (only_base && objects.len() == 5)
            .then_some(())
            .ok_or(format!("{objects:?} {left:?}"))
    });
    stores.until_stored(&["locked", "unread", "snapshotted", "begun"]);
}

#[test]
fn long_uninstalling_deletes_no_backup_and_the_operator_runs_with_older_manifests() {
    let stores = Stores::start();
    let mut rig = Rig::start(&stores);
    rig.back_up("first --wait").unwrap();
    rig.delete(
        "CustomResourceDefinition",
        "/applicationbackups.stork.libopenstorage.org",
    );
    assert_eq!(stores.backups().len(), 1);

    rig.site.kill_operator();
    rig.delete("ClusterRoleBinding", "/isthmus-backups");
    rig.site.start_operator();
    rig.put(
        "Migration",
        "old",
        json!({"spec": {"namespaces": ["blue"]}}),
    );
    rig.until("Migration", "old", "Final");
    for name in ["crds", "backups-rbac"] {
        rig.site
            .kubernetes
            .apply(&file(&format!("deploy/kubernetes/{name}.yaml")))
            .unwrap();
    }
    rig.back_up("second --wait").unwrap();
}
