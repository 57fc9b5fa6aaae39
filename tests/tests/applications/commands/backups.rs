//! Application backups, their schedules and locations, and restores.

use super::Site;
use crate::applications::sites::until;
use serde_json::json;

const RESTORE: &str = "ApplicationRestore";

#[test]
fn backups_and_schedules_have_storkctls_texts_and_a_location_shows_no_secret() {
    let site = Site::start();
    let config = json!({"endpoint": "store.test", "region": "north", "accessKeyID": "id", "secretAccessKey": "hush"});
    let location = json!({"type": "s3", "path": "b/p", "repositoryPassword": "hush", "encryptionKey": "hush", "s3Config": config});
    let applied =
        json!({"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "hush"}});
    site.put(
        "BackupLocation",
        "default/far",
        json!({"metadata": applied, "location": location, "status": {"phase": "Available"}}),
    );
    site.says("get bl",
        "NAME   PATH   ACCESS-KEY-ID   SECRET-ACCESS-KEY   REGION   ENDPOINT     SSL-DISABLED   PHASE\n\
         far    b/p    id              <HIDDEN>            north    store.test   false          Available");
    for shown in [
        site.out("get bl -o yaml"),
        site.spawn("get bl -w -o json").line(),
    ] {
        assert!(
            shown.contains("<HIDDEN>") && !shown.contains("hush"),
            "{shown}"
        );
    }

    site.refuses(
        "create applicationbackup x -b far",
        "error: need to provide atleast one namespace to backup",
    );
    site.refuses(
        "create applicationbackup x --namespaces blue",
        "error: need to provide BackupLocation to use for backup",
    );
    site.says(
        "create applicationbackup x -b far --namespaces blue",
        "ApplicationBackup x started successfully",
    );
    let (begun, ended) = ("2020-01-01T00:00:00Z", "2020-01-01T00:05:00Z");
    let status = json!({
        "stage": "Final", "status": "Successful", "volumes": [{"status": "Successful"}], "resourceCount": 7,
        "triggerTimestamp": begun, "finishTimestamp": ended,
    });
    site.put("ApplicationBackup", "default/x", json!({"status": status}));
    site.says(
        "get applicationbackups",
        "NAME   STAGE   STATUS       VOLUMES   RESOURCES   CREATED               ELAPSED\n\
         x      Final   Successful   1/1       7           01 Jan 20 00:00 UTC   5m0s",
    );
    site.says(
        "delete applicationbackup x",
        "ApplicationBackup x deleted successfully",
    );

    site.out("create schedulepolicy p");
    site.says(
        "create applicationbackupschedule s -b far --namespaces blue -s p",
        "ApplicationBackupSchedule s created successfully",
    );
    site.refuses("delete schedulepolicy p",
        "error: cannot delete the schedule policy p.\nThe resource is linked to -> Application Backup Schedules : default/s");
    site.says(
        "suspend applicationbackupschedules -b far",
        "ApplicationBackupSchedule s suspended successfully",
    );
    let run = json!({"status": "Successful", "creationTimestamp": begun, "finishTimestamp": ended});
    site.put(
        "ApplicationBackupSchedule",
        "default/s",
        json!({"status": {"phase": "Paused", "items": {"Daily": [run]}}}),
    );
    site.says("get applicationbackupschedules",
        "NAME   POLICY-NAME   BACKUP-LOCATION   SUSPEND   LAST-SUCCESS-TIME     LAST-SUCCESS-DURATION   PHASE\n\
         s      p             far               true      01 Jan 20 00:05 UTC   5m0s                    Paused");
    site.says(
        "resume applicationbackupschedule s",
        "ApplicationBackupSchedule s resumed successfully",
    );
    site.says(
        "delete applicationbackupschedules -b other",
        "No resources found.",
    );
    site.says(
        "delete applicationbackupschedule s",
        "ApplicationBackupSchedule s deleted successfully",
    );
}

#[test]
fn a_dry_run_leaves_no_object_and_a_partial_activation_is_no_success() {
    let site = Site::start();
    site.refuses(
        "create apprestore r -l far -b x",
        "error: backuplocation far does not exist in namespace default",
    );
    site.put("BackupLocation", "default/far", json!({}));
    site.refuses(
        "create apprestore r -l far",
        "error: need to provide BackupName to restore",
    );
    let restores = || site.kubernetes.list(RESTORE, "default").unwrap();
    let answer = |status| {
        let mut restore = until(|| restores().pop().ok_or("no restore".to_owned()));
        let name = restore["metadata"]["name"].as_str().unwrap();
        site.kubernetes
            .patch_status(RESTORE, "default", name, &status)
            .unwrap();
        restore["spec"].take()
    };

    let running = site.spawn("create apprestore r -l far -b x -r Delete --namespaceMapping blue:green --storageClassMapping a:b --cleanup --dry-run");
    let object = json!({"kind": "Secret", "namespace": "green", "name": "key", "status": "Successful", "reason": "new"});
    let spec = answer(
        json!({"stage": "Final", "status": "Successful", "reason": "all is well", "resources": [object]}),
    );
    assert_eq!(
        json!(
            [
                "dryRun",
                "replacePolicy",
                "namespaceMapping",
                "storageClassMapping",
                "cleanupBeforeRestore"
            ]
            .map(|it| &spec[it])
        ),
        json!([true, "Delete", {"blue": "green"}, {"a": "b"}, "CleanupRestored"])
    );
    assert_eq!(
        running.end().out,
        "KIND     NAMESPACE   NAME   STATUS       REASON\n\
         Secret   green       key    Successful   new\n\
         all is well\n"
    );
    assert!(restores().is_empty());

    let running = site.spawn("create apprestore r -l far --standby --schedule s --wait");
    assert_eq!(
        answer(json!({"stage": "Applications", "status": "Enabled"}))["backupName"],
        "latest"
    );
    assert_eq!(running.end().code, 0);
    let mut running = site.spawn("activate applicationrestore r --wait");
    assert!(running.line().starts_with("STAGE") && running.line().contains("Enabled"));
    assert_eq!(
        answer(
            json!({"stage": "Final", "status": "PartialSuccess", "reason": "a Secret is missing"})
        )["activate"],
        true
    );
    let ended = running.end();
    assert_eq!(
        (ended.code, ended.err.as_str()),
        (1, "error: a Secret is missing\n")
    );

    site.says(
        "create apprestore once -l far -b x",
        "ApplicationRestore once started successfully",
    );
    site.refuses("activate applicationrestore once",
        "error: ApplicationRestore once is not a running standby; create a restore with --activate instead");
}
