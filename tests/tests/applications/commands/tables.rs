//! `get`: columns, cells and padding.

use super::Site;
use serde_json::{Value, json};
use test_kubernetes::Kubernetes;

#[test]
fn pairs_are_listed_by_name_and_namespace_in_each_format() {
    let site = Site::start();
    site.says("get clusterpair", "No resources found.");
    let ready = json!({"status": {"storageStatus": "NotProvided", "schedulerStatus": "Ready"}});
    let first = site.put("ClusterPair", "blue/remotecluster", ready);
    let second = site.put("ClusterPair", "green/new", json!({}));
    let table = format!(
        "NAME            STORAGE-STATUS   SCHEDULER-STATUS   CREATED\n\
         remotecluster   NotProvided      Ready              {first}"
    );
    let file = site.kubernetes.kubeconfig();
    let file = file.display();
    site.says("get clusterpair -n blue", &table);
    let mut listed = site.command("get clusterpair -n blue");
    let listed = listed.env("KUBECONFIG", format!("{file}.missing:{file}"));
    assert!(listed.output().unwrap().status.success());
    site.says(
        &format!("--kubeconfig {file} -n blue get --context test cp remotecluster"),
        &table,
    );
    site.says(
        "get cp --all-namespaces",
        &format!(
            "NAMESPACE   NAME            STORAGE-STATUS   SCHEDULER-STATUS   CREATED\n\
             blue        remotecluster   NotProvided      Ready              {first}\n\
             green       new                                                 {second}"
        ),
    );
    let list: Value = serde_json::from_str(&site.out("get cp -n blue -o json")).unwrap();
    assert_eq!(list["kind"], "List");
    assert_eq!(list["items"][0]["status"]["schedulerStatus"], "Ready");
    let yaml: Value = serde_saphyr::from_str(&site.out("get cp -n blue -o yaml")).unwrap();
    assert_eq!(yaml, list);
    let missing =
        "Error from server (NotFound): clusterpairs.stork.libopenstorage.org \"x\" not found";
    site.refuses("get cp x", missing);
    site.refuses("get cp x --all-namespaces", missing);
    assert!(site.run("get cp --context other").err.contains("other"));

    let mut watch = site.spawn("get cp -n blue -w");
    assert_eq!(format!("{}\n{}", watch.line(), watch.line()), table);
    site.put(
        "ClusterPair",
        "blue/remotecluster",
        json!({"status": {"schedulerStatus": "Error"}}),
    );
    assert_eq!(
        watch.line(),
        format!("remotecluster   NotProvided      Error              {first}")
    );
    site.kubernetes
        .delete("ClusterPair", "blue", "remotecluster")
        .unwrap();
    assert_eq!(watch.line(), "remotecluster   deleted");
}

#[test]
fn policies_schedules_and_migrations_have_storkctls_cells() {
    let site = Site::start();
    let all = json!({
        "interval": {"intervalMinutes": 60},
        "daily": {"time": "12:15pm"},
        "weekly": {"day": "Sun", "time": "12:15pm"},
        "monthly": {"date": 15, "time": "12:15pm"},
    });
    site.put("SchedulePolicy", "all", json!({"policy": all}));
    site.put(
        "SchedulePolicy",
        "bad",
        json!({"metadata": {"labels": {"app": "shop"}}, "policy": {"daily": {"time": "23:00"}}}),
    );
    site.says(
        "get sp bad -o wide --show-labels",
        "NAME   INTERVAL-MINUTES   DAILY     WEEKLY   MONTHLY   LABELS\n\
         bad    N/A                Invalid   N/A      N/A       app=shop",
    );
    site.says(
        "get sp",
        "NAME   INTERVAL-MINUTES   DAILY     WEEKLY        MONTHLY\n\
         all    60                 12:15pm   Sun@12:15pm   15@12:15pm\n\
         bad    N/A                Invalid   N/A           N/A",
    );

    let run = |day: u8, status: &str| {
        let at = |minute: &str| format!("2026-03-0{day}T10:{minute}:00Z");
        json!({"name": "run", "creationTimestamp": at("00"), "finishTimestamp": at("05"), "status": status})
    };
    let items = json!({"Daily": [run(2, "Successful")], "Interval": [run(1, "Successful"), run(3, "Failed")]});
    let spec =
        json!({"schedulePolicyName": "all", "template": {"spec": {"clusterPair": "remote"}}});
    site.put(
        "MigrationSchedule",
        "default/often",
        json!({"spec": spec, "status": {"items": items}}),
    );
    site.says(
        "get migrationschedule -c remote",
        "NAME    POLICYNAME   CLUSTERPAIR   SUSPEND   LAST-SUCCESS-TIME     LAST-SUCCESS-DURATION\n\
         often   all          remote        false     02 Mar 26 10:05 UTC   5m0s",
    );
    site.says("get migrationschedules -c other", "No resources found.");

    let summary = json!({
        "totalNumberOfVolumes": 5, "numOfMigratedVolumes": 4, "totalNumberOfResources": 7, "numOfMigratedResources": 6,
        "totalBytesMigrated": 12345, "elapsedTimeForVolumeMigration": "5m0s", "elapsedTimeForResourceMigration": "1m0s",
    });
    let status = json!({"stage": "Final", "status": "Successful", "summary": summary});
    let new = site.put(
        "Migration",
        "default/new",
        json!({"spec": {"clusterPair": "remote"}, "status": status}),
    );
    let status = json!({"stage": "Final", "status": "Failed", "resources": [{"status": "Successful"}, {"status": "Failed"}]});
    let spec = json!({"clusterPair": "other", "includeVolumes": false});
    let old = site.put(
        "Migration",
        "default/old",
        json!({"spec": spec, "status": status}),
    );
    site.says(
        "get migrations",
        &format!(
            "NAME   CLUSTERPAIR   STAGE   STATUS       VOLUMES   RESOURCES   CREATED               ELAPSED                           TOTAL BYTES TRANSFERRED\n\
             new    remote        Final   Successful   4/5       6/7         {new}   Volumes (5m0s) Resources (1m0s)   12345\n\
             old    other         Final   Failed       N/A       1/2         {old}                                     Available with stork v2.9.0+"
        ),
    );
}

#[test]
fn failovers_and_failbacks_have_tables_of_their_own() {
    let site = Site::start();
    let summary = |first: &str, second: &str| json!([{"namespace": "blue", "status": first}, {"namespace": "green", "status": second}]);
    let put = |name: &str, action: &str, status: Value| {
        site.put(
            "Action",
            name,
            json!({"spec": {"actionType": action}, "status": status}),
        )
    };
    let status = json!({"stage": "Final", "status": "Successful", "summary": {"failoverSummary": summary("Successful", "Failed")}});
    let one = put("blue/one", "failover", status);
    let two = put(
        "blue/two",
        "failover",
        json!({"stage": "ScaleDownSource", "status": "In-Progress", "reason": "a\nb"}),
    );
    let undone = json!({"failbackSummary": summary("RollbackSuccessful", "RollbackFailed")});
    let back = put(
        "blue/back",
        "failback",
        json!({"stage": "Final", "status": "Failed", "reason": "why", "summary": undone}),
    );
    site.says(
        "get failover -n blue",
        &format!(
            "NAME   CREATED               STAGE                    STATUS        MORE INFO\n\
             one    {one}   Completed                Successful    Scaled up Apps in : 1/2 namespaces\n\
             two    {two}   Scale Down (on source)   In-Progress   a\\nb"
        ),
    );
    site.says(
        "get failback -n blue",
        &format!(
            "NAME   CREATED               STAGE       STATUS   MORE INFO\n\
             back   {back}   Completed   Failed   Rolled back Apps in : 1/2 namespaces ; why"
        ),
    );
}

#[test]
fn a_cluster_without_the_operator_or_without_an_answer_is_an_error() {
    let site = Site {
        kubernetes: Kubernetes::start(),
    };
    for line in [
        "get migrations",
        "get cp remote",
        "create sp often",
        "perform failover -m daily",
    ] {
        let ended = site.run(line);
        assert_eq!(ended.code, 1, "{line}");
        assert!(
            ended.err.contains("install the operator"),
            "{line}: {ended:?}"
        );
    }
    site.kubernetes.stop();
    let ended = site.run("get migrations");
    assert!(
        ended.code == 1 && ended.err.contains("does not answer"),
        "{ended:?}"
    );
}
