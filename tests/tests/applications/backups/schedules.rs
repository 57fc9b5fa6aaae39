//! Schedules: retention, phases, and two Kubernetes clusters that want one backup set.

use super::rig::{BACKUP, Rig, SCHEDULE, Stores};
use crate::applications::sites::{next_second, until};
use serde_json::{Value, json};

const LONG_AGO: &str = "2020-01-01T00:00:00Z";

impl Rig<'_> {
    fn create_schedule(&self, retain: u32) {
        let policy = json!({"policy": {"interval": {"intervalMinutes": 60, "retain": retain}}});
        self.put("NamespacedSchedulePolicy", "hourly", policy);
        self.run("create applicationbackupschedule shop -b offsite --namespaces blue -s hourly")
            .unwrap();
    }

    /// Moves a time of each run into the past.
    fn age(&self, field: &str) {
        next_second();
        let mut items = self.site.get(SCHEDULE, "blue", "shop")["status"]["items"].take();
        for run in items["Interval"].as_array_mut().unwrap() {
            run[field] = LONG_AGO.into();
        }
        self.site
            .kubernetes
            .patch_status(SCHEDULE, "blue", "shop", &json!({"items": items}))
            .unwrap();
    }

    /// Waits until a run that was not aged has ended like this, and returns its name.
    #[track_caller]
    fn until_run(&self, outcome: &str) -> String {
        until(|| {
            let status = self.site.get(SCHEDULE, "blue", "shop")["status"].take();
            let last = status["items"]["Interval"]
                .as_array()
                .and_then(|it| it.last());
            let ended =
                last.filter(|it| it["status"] == outcome && it["creationTimestamp"] != LONG_AGO);
            ended
                .map(|it| it["name"].as_str().unwrap().to_owned())
                .ok_or(format!("{status:#}"))
        })
    }

    #[track_caller]
    fn run_with(&self, template: Value, outcome: &str) -> String {
        self.patch(
            SCHEDULE,
            "shop",
            json!({"spec": {"template": {"spec": template}}}),
        );
        self.age("creationTimestamp");
        self.until_run(outcome)
    }

    #[track_caller]
    fn until_phase(&self, phase: &str) {
        self.until(SCHEDULE, "shop", &format!(r#""phase":"{phase}""#));
        self.has_metric(&format!(
            r#"schedule_phase{{object="blue/shop",phase="{phase}"}} 1"#
        ));
    }
}

#[test]
fn long_a_second_cluster_collides_before_it_writes_and_expires_the_set_after_a_takeover() {
    let stores = Stores::start();
    let (old, new) = (Rig::start(&stores), Rig::start(&stores));
    old.create_schedule(1);
    let first = old.until_run("Successful");
    new.create_schedule(1);
    new.until_phase("BackupCollision");
    assert_eq!(new.objects(), [""; 0]);

    next_second();
    let take_over = "resume applicationbackupschedule shop --take-over";
    new.run(take_over).unwrap();
    let second = new.until_run("Successful");
    stores.until_stored(&[&second]);
    old.until_phase("BackupCollision");
    assert_eq!(old.objects(), [first]);

    old.run(take_over).unwrap();
    old.until_phase("Enabled");
    new.delete(BACKUP, &second);
    assert_eq!(stores.backups().len(), 1);
}

#[test]
fn long_failed_and_partial_runs_never_push_out_the_last_complete_backup() {
    let stores = Stores::start();
    let rig = Rig::start(&stores);
    rig.create_schedule(1);
    let complete = rig.until_run("Successful");
    rig.has_metric(r#"schedule_age_seconds{object="blue/shop"} "#);
    rig.age("finishTimestamp");
    rig.until_phase("Late");

    rig.run_with(json!({"preExecRule": "missing"}), "Failed");
    rig.until_phase("Failed");
    let missing = json!([{"kind": "ConfigMap", "namespace": "blue", "name": "missing"}]);
    rig.run_with(
        json!({"preExecRule": null, "includeResources": missing}),
        "PartialSuccess",
    );
    let partial = rig.run_with(json!({}), "PartialSuccess");
    stores.until_stored(&[&complete, &partial]);
    rig.until_phase("Failed");

    rig.patch(
        BACKUP,
        &complete,
        json!({"spec": {"reclaimPolicy": "Retain"}}),
    );
    let newest = rig.run_with(json!({"includeResources": null}), "Successful");
    rig.until_phase("Enabled");
    until(|| {
        (rig.objects() == [&*complete, &newest])
            .then_some(())
            .ok_or(rig.objects().join(" "))
    });
    stores.until_stored(&[&complete, &newest]);
    rig.patch(
        SCHEDULE,
        "shop",
        json!({"spec": {"schedulePolicyName": "missing"}}),
    );
    rig.until_phase("FailedValidation");
    rig.run("suspend applicationbackupschedule shop").unwrap();
    rig.until_phase("Paused");
}

#[test]
fn long_a_schedule_waits_for_its_restores_and_for_its_domain() {
    let stores = Stores::start();
    let mut rig = Rig::start(&stores);
    // The operator can't touch the restore, so the test decides its status.
    let _fault = rig
        .site
        .kubernetes
        .hang(|it| it.name == "standby" && it.user != "admin");
    let spec = json!({"syncRestoreWithNewBackups": true, "activate": true});
    let status = json!({"backupSchedule": "shop", "status": "EnabledWithErrors"});
    rig.put(
        "ApplicationRestore",
        "standby",
        json!({"spec": spec, "status": status}),
    );
    rig.create_schedule(1);
    rig.until_phase("Paused");
    rig.has_metric(r#"standby_errors{object="blue/standby"} 1"#);
    rig.has_metric(r#"standby_backup_age_seconds{object="blue/standby"} "#);
    let error = rig
        .run("resume applicationbackupschedule shop --take-over")
        .unwrap_err();
    assert!(
        error.contains("while ApplicationRestore standby"),
        "{error}"
    );
    let failed = json!({"stage": "Final", "status": "PartialSuccess", "committed": true});
    rig.site
        .kubernetes
        .patch_status("ApplicationRestore", "blue", "standby", &failed)
        .unwrap();
    rig.until(SCHEDULE, "shop", "delete that restore");
    assert_eq!(rig.objects(), [""; 0]);
    rig.delete("ApplicationRestore", "standby");
    rig.until_run("Successful");

    rig.site.kill_operator();
    let _: Value = stores
        .storage
        .get(&["deactivate", "clusterdomain", "site-a", "--wait"])
        .unwrap();
    rig.age("creationTimestamp");
    rig.site.start_operator();
    rig.until(SCHEDULE, "shop", "cluster domain is inactive");
    assert_eq!(rig.objects().len(), 1);
}

#[test]
fn long_retention_spares_retained_backups_and_the_last_one_of_a_lost_volume() {
    let stores = Stores::start();
    let rig = Rig::start(&stores);
    // As the roles of 0.3, which give no right to patch.
    let _old_rights = rig
        .site
        .kubernetes
        .fail(403, |it| it.verb == "patch" && it.user != "admin");
    rig.create_schedule(1);
    let retained = rig.until_run("Successful");
    rig.patch(
        BACKUP,
        &retained,
        json!({"spec": {"reclaimPolicy": "Retain"}}),
    );
    rig.delete(BACKUP, &retained);
    let whole = rig.run_with(json!({}), "Successful");

    rig.site
        .kubernetes
        .delete("PersistentVolumeClaim", "blue", "data")
        .unwrap();
    rig.site
        .kubernetes
        .patch(
            "PersistentVolumeClaim",
            "blue",
            "data",
            &json!({"metadata": {"finalizers": null}}),
        )
        .unwrap();
    let partial = rig.run_with(json!({}), "PartialSuccess");
    rig.until(BACKUP, &partial, "it is gone since backup");
    let newest = rig.run_with(json!({}), "Successful");
    rig.until(SCHEDULE, "shop", "last backups of volumes that are gone");
    stores.until_stored(&[&retained, &whole, &newest]);
}

#[test]
fn long_backups_expire_by_age_except_the_last() {
    let stores = Stores::start();
    let rig = Rig::start(&stores);
    rig.create_schedule(10);
    let first = rig.until_run("Successful");
    let second = rig.run_with(json!({}), "Successful");
    stores.until_stored(&[&first, &second]);
    next_second();
    next_second();
    rig.patch(SCHEDULE, "shop", json!({"spec": {"ttl": "1s"}}));
    stores.until_stored(&[&second]);
    rig.patch(SCHEDULE, "shop", json!({"spec": {"cron": "@daily"}}));
    rig.until_phase("FailedValidation");
    rig.run("suspend applicationbackupschedule shop").unwrap();
    rig.has_metric(r#"schedule_suspended{object="blue/shop"} 1"#);
}
