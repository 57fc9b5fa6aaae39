//! Locations: sharing a repository, outages, shares, mirrors, and the removal of their entries.

use super::rig::{BACKUP, LOCATION, PASSWORD, Rig, Stores, file};
use crate::applications::sites::until;
use isthmus_api::{JobKind, RepositoryList};
use serde_json::json;
use test_s3::{KEY_ID, SECRET};

#[test]
fn each_location_proves_its_own_password_and_an_outage_is_reported() {
    let stores = Stores::start();
    let rig = Rig::start(&stores);
    let config = json!({"endpoint": stores.server.endpoint(), "accessKeyID": KEY_ID, "secretAccessKey": SECRET});
    let location = json!({"type": "s3", "path": "bucket/apps", "repositoryPassword": "mistyped", "s3Config": config});
    rig.put(LOCATION, "red/same", json!({"location": location}));
    let refused = rig.until(LOCATION, "red/same", "vailable");
    assert!(
        refused["reason"].to_string().contains("password"),
        "{refused}"
    );
    rig.patch(
        LOCATION,
        "red/same",
        json!({"location": {"repositoryPassword": PASSWORD}}),
    );
    let [red, blue] = ["red/same", "offsite"].map(|name| rig.until(LOCATION, name, "Available"));
    assert_eq!(red["repository"], blue["repository"]);
    rig.put(LOCATION, "azure", json!({"location": {"type": "azure"}}));
    rig.until(LOCATION, "azure", "use s3 or nfs");

    rig.has_metric(r#"backup_location_available{object="blue/offsite"} 1"#);
    stores.server.faults().expire_after_writes = Some(0);
    let told = rig.until(LOCATION, "offsite", "Unavailable").to_string() + &rig.site.log();
    rig.has_metric(r#"backup_location_available{object="blue/offsite"} 0"#);
    for secret in [PASSWORD, "mistyped", SECRET, KEY_ID] {
        assert!(!told.contains(secret), "{told}");
    }

    let (alerts, runbook) = (
        file("deploy/prometheus/operator-alerts.yml"),
        file("docs/operate/alerts.md"),
    );
    for name in alerts.split(|it: char| !it.is_alphanumeric() && it != '_') {
        if name.starts_with("isthmus_") {
            rig.has_metric(&format!("# TYPE {name} "));
        }
    }
    for (_, alert) in alerts.lines().filter_map(|it| it.split_once("- alert: ")) {
        assert!(runbook.contains(&format!("\n### {alert}\n")), "{alert}");
    }
}

#[test]
fn long_a_share_is_mirrored_and_pruned_and_a_dead_store_holds_no_object_forever() {
    let stores = Stores::start();
    let mut rig = Rig::start(&stores);
    rig.run("create backuplocation share --nfs files.test:/export --path blue --password-file password --sync --wait").unwrap();
    rig.run("create applicationbackup kept -b share --namespaces blue --wait")
        .unwrap();
    assert!(
        stores
            .restic("share/blue", "ls latest")
            .contains("/demo.img")
    );
    rig.patch(BACKUP, "kept", json!({"spec": {"reclaimPolicy": "Retain"}}));
    rig.delete(BACKUP, "kept");
    let mirror = until(|| rig.objects().pop().ok_or("no mirror".to_owned()));
    assert!(mirror.starts_with("kept-20"), "{mirror}");
    let id = stores.backups().remove(0).id;
    assert_eq!(rig.until(BACKUP, &mirror, &id)["status"], "Successful");
    stores.restic("share/blue", &format!("forget {id} --no-lock=false"));
    let due = json!({"pruneTimestamp": "2020-01-01T00:00:00Z"});
    rig.site
        .kubernetes
        .patch_status(LOCATION, "blue", "share", &due)
        .unwrap();
    until(|| {
        let status = rig.site.get(LOCATION, "blue", "share")["status"].take();
        (rig.objects().is_empty() && status["pruneTimestamp"].is_null())
            .then_some(())
            .ok_or(status.to_string())
    });
    assert_eq!(
        [JobKind::Backup, JobKind::Prune].map(|it| stores.jobs(it)),
        [1, 1]
    );

    rig.back_up("stuck --wait").unwrap();
    rig.site.flags.push("--sync-timeout=1".to_owned());
    rig.restart();
    stores.server.faults().expire_after_writes = Some(0);
    rig.delete(BACKUP, "stuck");
    assert!(rig.site.log().contains("The stored backup was not deleted"));
    rig.until(LOCATION, "offsite", "Unavailable");
    stores.server.faults().expire_after_writes = None;
    rig.until(LOCATION, "offsite", "Available");

    rig.run("delete backuplocation share offsite").unwrap();
    until(|| {
        let entries = stores
            .storage
            .get::<RepositoryList>(&["get", "repositories"])
            .unwrap()
            .items;
        let snapshots = rig.site.snapshots();
        (entries.is_empty() && snapshots.is_empty())
            .then_some(())
            .ok_or(format!("{entries:?} {snapshots:?}"))
    });
}
