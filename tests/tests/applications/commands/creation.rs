//! Policies, schedules and migrations: created, suspended and deleted.

use super::Site;
use serde_json::json;

#[test]
fn a_policy_is_validated_and_stays_while_a_schedule_uses_it() {
    let site = Site::start();
    for (flags, policy) in [
        (
            "",
            json!({"interval": {"intervalMinutes": 30, "retain": 10}}),
        ),
        (
            "-t Daily --time 10:14PM",
            json!({"daily": {"time": "10:14PM", "retain": 30, "forceFullSnapshotDay": "monday"}}),
        ),
        (
            "-t weekly --day-of-week Thurs --retain 2",
            json!({"weekly": {"day": "thurs", "time": "12:00AM", "retain": 2}}),
        ),
        (
            "-t Monthly --date-of-month 31",
            json!({"monthly": {"date": 31, "time": "12:00AM", "retain": 12}}),
        ),
    ] {
        site.says(
            &format!("create schedulepolicy p {flags}"),
            "Schedule policy p created successfully",
        );
        assert_eq!(site.get("SchedulePolicy", "p")["policy"], policy);
        site.says(
            "delete schedulepolicy p",
            "Schedule policy p deleted successfully",
        );
    }
    for (flags, text) in [
        (
            "-t Hourly",
            "need to provide a valid schedule policy type. Valid schedule types are Interval, Daily, Weekly and Monthly",
        ),
        ("-i 0", "Invalid intervalMinutes (0) in Interval policy"),
        (
            "-t Monthly --date-of-month 32",
            "Invalid date of the month (32) in Monthly policy",
        ),
        (
            "--time 1:00AM",
            "for an Interval SchedulePolicy you can only provide values for --interval-minutes and --retain flags",
        ),
        (
            "--retain -1",
            "need to provide a valid value for retain. It should be a positive integer",
        ),
    ] {
        site.refuses(&format!("create sp p {flags}"), &format!("error: {text}"));
    }
    site.out("create sp p");
    for name in ["blue/a", "green/b"] {
        site.put(
            "MigrationSchedule",
            name,
            json!({"spec": {"schedulePolicyName": "p"}}),
        );
    }
    site.refuses(
        "delete sp p",
        "error: cannot delete the schedule policy p.\nThe resource is linked to -> Migration Schedules : blue/a , green/b",
    );
}

#[test]
fn a_schedule_is_created_suspended_resumed_and_deleted() {
    let site = Site::start();
    let create = "create migrationschedules often -n blue -c remote";
    let refuses = |flags: &str, text: &str| {
        site.refuses(&format!("{create} {flags}"), &format!("error: {text}"))
    };
    refuses(
        "--namespaces blue",
        "unable to find the cluster pair in the given namespace",
    );
    site.put("ClusterPair", "blue/remote", json!({}));
    refuses(
        "--namespaces blue -i 5 -s p",
        "must provide only one of schedule-policy-name or interval values",
    );
    refuses(
        "--namespaces blue --exclude-volumes=false",
        "--exclude-volumes can only be set to true if it is a sync-dr use case or when storage options are not provided in the cluster pair",
    );
    refuses(
        "--namespaces blue,green -i 5",
        "migration namespaces should only contain the current namespace",
    );
    refuses(
        "",
        "no valid namespace found based on the provided --namespaces and --namespace-selectors",
    );
    refuses(
        "--namespaces blue -s p",
        "unable to get schedulepolicy p: schedulepolicies.stork.libopenstorage.org \"p\" not found",
    );
    site.says(
        &format!("{create} --namespaces blue -i 5 --include-jobs --selectors a=b --exclude-resource-types secrets"),
        "MigrationSchedule often created successfully",
    );
    let spec = &site.get("MigrationSchedule", "blue/often")["spec"];
    assert_eq!(
        [&spec["schedulePolicyName"], &spec["autoSuspend"]],
        [&json!("often"), &json!(true)]
    );
    for (key, value) in [
        ("includeVolumes", json!(false)),
        ("startApplications", json!(false)),
        ("includeOptionalResourceTypes", json!(["Job"])),
        ("selectors", json!({"a": "b"})),
        ("excludeResourceTypes", json!(["Secret"])),
    ] {
        assert_eq!(spec["template"]["spec"][key], value, "{key}");
    }
    assert_eq!(
        site.get("SchedulePolicy", "often")["policy"]["interval"]["intervalMinutes"],
        5
    );
    site.put("ClusterPair", "green/remote", json!({}));
    site.out("create migrationschedule often -n green -c remote --namespaces green -i 7");
    let policy = site.get("MigrationSchedule", "green/often")["spec"]["schedulePolicyName"].take();
    assert_eq!(
        site.get("SchedulePolicy", policy.as_str().unwrap())["policy"]["interval"]["intervalMinutes"],
        7
    );
    site.out("create migrationschedule usual -n blue -c remote --namespaces blue");
    site.get("SchedulePolicy", "default-migration-policy");

    let suspended = || {
        ["blue/often", "blue/usual"]
            .map(|name| site.get("MigrationSchedule", name)["spec"]["suspend"] == true)
    };
    site.says(
        "suspend migrationschedules -c remote -n blue",
        "MigrationSchedule often suspended successfully\nMigrationSchedule usual suspended successfully",
    );
    site.says(
        "resume migrationschedules usual -n blue",
        "MigrationSchedule usual resumed successfully",
    );
    assert_eq!(suspended(), [true, false]);
    site.out("suspend migrationschedules often -c remote -n blue");
    site.says(
        "suspend migrationschedules usual -c other -n blue",
        "No resources found.",
    );
    assert_eq!(suspended(), [true, false]);
    site.put_static_copy("green/copy", &["green"]);
    site.refuses(
        "resume migrationschedules copy -n green",
        "error: MigrationSchedule copy is the destination's static copy, which never runs: resume the schedule at the source",
    );
    site.says(
        "delete migrationschedules -c other -n blue",
        "No resources found.",
    );
    site.says(
        "delete migrationschedules often -n blue",
        "MigrationSchedule often deleted successfully",
    );
    assert_eq!(
        site.kubernetes
            .list("MigrationSchedule", "blue")
            .unwrap()
            .len(),
        1
    );
}

#[test]
fn waiting_for_a_migration_succeeds_only_if_everything_was_copied() {
    let site = Site::start();
    site.refuses(
        "create migrations m -c remote",
        "error: need to provide atleast one namespace to migrate",
    );
    site.refuses(
        "create migrations m",
        "error: ClusterPair name needs to be provided for migration",
    );
    site.refuses(
        "create migrations",
        "error: exactly one name needs to be provided for migration name",
    );
    let create = "create migrations m -n blue -c remote --namespaces blue";
    site.says(create, "Migration m created successfully");
    assert_eq!(
        site.get("Migration", "blue/m")["spec"]["startApplications"],
        true
    );
    for (status, code, verdict) in [
        ("Successful", 0, "completed successfully"),
        ("PartialSuccess", 1, "completed only in part"),
        ("Failed", 1, "failed"),
    ] {
        site.says(
            "delete migrations -c remote -n blue",
            "Migration m deleted successfully",
        );
        let mut running = site.spawn(&format!("{create} --startApplications=false --wait"));
        assert_eq!(running.line(), "STAGE\t\tSTATUS              ");
        let last = json!({"stage": "Final", "status": status});
        let stored = site
            .kubernetes
            .patch_status("Migration", "blue", "m", &last)
            .unwrap();
        assert_eq!(stored["spec"]["startApplications"], false);
        let ended = running.end();
        assert_eq!(
            ended.out,
            format!("Final\t\t{status:<20}\nMigration m {verdict}\n")
        );
        assert_eq!(ended.code, code);
    }
}
