//! `perform --dry-run`.

use super::Site;
use serde_json::{Value, json};
use tests::cluster::{Cluster, Node, Options};

const OBJECTS: &str = "
{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: blue, MARK}, stringData: {password: hunter2}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pv1, MARK}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: blue, name: data}
  csi: {driver: csi.isthmus.dev, volumeHandle: vol1}
status: {phase: Bound}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: blue, MARK}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, volumeName: pv1}
status: {phase: Bound}
";

/// A source that has scaled up and gained a Deployment since its last copy, and the destination.
fn sites() -> (Site, Site) {
    let (source, destination) = (Site::start(), Site::start());
    source
        .kubernetes
        .apply(&destination.out("generate clusterpair remote -n blue"))
        .unwrap();
    let run =
        json!({"name": "run", "finishTimestamp": "2026-03-02T10:05:00Z", "status": "Successful"});
    let spec = json!({
        "template": {"spec": {"clusterPair": "remote", "namespaces": ["blue"], "includeVolumes": false}},
        "postFailover": {"url": "https://me:hunter2@dns.invalid/hunter2"},
    });
    source.put(
        "MigrationSchedule",
        "blue/often",
        json!({"spec": spec, "status": {"items": {"Interval": [run]}}}),
    );
    destination.put_static_copy("blue/often", &["blue"]);
    source.put_domains("site-a", "Active");
    destination.put_domains("site-b", "Active");
    source.put_deployment("blue/web", 5, false);
    source.put_deployment("blue/new", 1, false);
    destination.put_deployment("blue/web", 3, true);
    source
        .kubernetes
        .apply(&OBJECTS.replace(", MARK", ""))
        .unwrap();
    let mark = "annotations: {stork.libopenstorage.org/migrated: 'true'}";
    destination
        .kubernetes
        .apply(&OBJECTS.replace("MARK", mark))
        .unwrap();
    (source, destination)
}

/// The plan of a command at `sites[0]`, which writes nothing anywhere and shows no secret.
#[track_caller]
fn plan(sites: [&Site; 2], flags: &str, code: i32) -> Value {
    let writes = sites.map(Site::writes);
    let line = format!("perform {flags} -m often -n blue --dry-run");
    let (table, json) = (
        sites[0].run(&line),
        sites[0].run(&format!("{line} -o json")),
    );
    assert_eq!(sites.map(Site::writes), writes);
    for ended in [&table, &json] {
        assert_eq!(ended.code, code, "{ended:?}");
        assert!(
            !ended.out.contains("hunter2") && !ended.out.contains("aHVudGVyMg"),
            "{}",
            ended.out
        );
    }
    let plan: Value = serde_json::from_str(&json.out).unwrap();
    for step in plan["steps"].as_array().unwrap() {
        assert!(
            table.out.contains(step["subject"].as_str().unwrap()),
            "{}",
            table.out
        );
    }
    plan
}

/// The plan has steps that begin like these, in this order.
#[track_caller]
fn assert_steps(plan: &Value, wanted: &[&str]) {
    let line = |step: &Value| {
        ["stage", "cluster", "change", "subject", "detail"]
            .map(|key| step[key].as_str().unwrap())
            .join(" ")
    };
    let lines: Vec<String> = plan["steps"].as_array().unwrap().iter().map(line).collect();
    let mut rest = lines.iter();
    for step in wanted {
        assert!(
            rest.any(|line| line.starts_with(step)),
            "{step}: {lines:#?}"
        );
    }
}

#[test]
fn a_failovers_plan_lists_what_can_be_seen_and_says_what_can_not() {
    let (source, destination) = sites();
    let whole = plan([&source, &destination], "failover", 0);
    assert_steps(
        &whole,
        &[
            "ScaleDownSource source suspend migrationschedule blue/often",
            "ScaleDownSource source stop deployment blue/web replicas 5 -> 0",
            "LastMileMigration destination create deployment blue/new",
            "DeactivateSource storage deactivate clusterdomain site-a",
            "DeactivateSource storage move volume vol1 claim blue/data",
            "ScaleUpDestination destination start deployment blue/new replicas 0 -> 1",
            "ScaleUpDestination destination start deployment blue/web replicas 0 -> 5",
            "PostFailover destination post hook https://dns.invalid for site site-b",
        ],
    );
    assert_eq!(whole["last_copy"], "2026-03-02T10:05:00Z");
    assert!(
        whole["unseen"][0]
            .as_str()
            .unwrap()
            .starts_with("the storage: ")
    );

    let half = plan([&destination, &source], "failover", 0);
    assert!(
        half["unseen"][0]
            .as_str()
            .unwrap()
            .starts_with("the source: ")
    );
    assert_steps(
        &half,
        &[
            "ScaleDownSource source stop deployment blue/web replicas 3 -> 0",
            "LastMileMigration destination compare secret blue/key",
            "DeactivateSource storage move volume vol1",
            "ScaleUpDestination destination start deployment blue/web replicas 0 -> 3",
        ],
    );
    destination
        .kubernetes
        .apply(&source.out("generate clusterpair remote -n blue"))
        .unwrap();
    let new = "ScaleUpDestination destination start deployment blue/new";
    assert_steps(&plan([&destination, &source], "failover", 0), &[new]);
    assert_steps(
        &plan(
            [&destination, &source],
            "failover --skip-source-operations",
            0,
        ),
        &[
            "ScaleDownSource source skip",
            "LastMileMigration destination unchanged secret blue/key",
            "DeactivateSource storage deactivate",
            "ScaleUpDestination destination start deployment blue/web replicas 0 -> 3",
        ],
    );
    destination.put_domains("site-a", "Active");
    let refused = plan([&destination, &source], "failover", 1);
    assert_eq!(
        refused["refusals"],
        json!([
            "both Kubernetes clusters are in cluster domain site-a; check each operator's --api or --domain"
        ])
    );
}

#[test]
fn a_failbacks_plan_needs_a_failover_first() {
    let (source, destination) = sites();
    let refused = plan([&source, &destination], "failback", 1);
    assert_eq!(
        refused["refusals"],
        json!(["the applications of MigrationSchedule often have not failed over"])
    );
    destination.out("activate migrations -n blue");
    let failed_over = json!({"failedOver": ["blue"]});
    destination
        .kubernetes
        .patch_status("MigrationSchedule", "blue", "often", &failed_over)
        .unwrap();
    source.put_domains("site-a", "Inactive");
    let again = plan([&destination, &source], "failover", 1);
    assert_eq!(
        again["refusals"],
        json!(["the applications have already failed over to this cluster"])
    );
    assert_steps(
        &plan([&source, &destination], "failback", 0),
        &[
            "ActivateSource storage activate clusterdomain site-a",
            "ScaleDownDestination destination stop deployment blue/web replicas 3 -> 0",
            "LastMileMigration source update deployment blue/web",
            "ScaleUpSource source start deployment blue/web replicas 0 -> 3",
            "ScaleUpSource source resume migrationschedule blue/often",
            "PostFailover source post hook https://dns.invalid for site site-a",
        ],
    );
}

#[test]
fn the_storage_adds_its_own_plan_and_its_other_volumes() {
    let storage = Cluster::start(&Options::with_volume(16 << 20));
    let domains = || {
        let said = storage.domain_ctl(&["get", "cds", "-o", "json"]);
        serde_json::from_str::<Value>(&said.out).unwrap()
    };
    let (source, destination) = sites();
    let flags = format!(
        "failover --api http://{}",
        storage.addresses(Node::B1).api()
    );
    let foreign = plan([&source, &destination], &flags, 0);
    assert!(
        foreign["unseen"][0]
            .as_str()
            .unwrap()
            .contains("not to storage"),
        "{foreign}"
    );

    let status = source.get("ClusterDomainsStatus", "storage")["status"].take();
    source
        .kubernetes
        .delete("ClusterDomainsStatus", "", "storage")
        .unwrap();
    source.put(
        "ClusterDomainsStatus",
        domains()["name"].as_str().unwrap(),
        json!({"status": status}),
    );
    let whole = plan([&source, &destination], &flags, 0);
    assert_eq!(whole["unseen"], json!([]));
    assert_steps(
        &whole,
        &[
            "DeactivateSource storage step clusterdomain site-a site-a is marked inactive",
            "DeactivateSource storage move volume vol1 claim blue/data, which the storage cluster does not have",
            "DeactivateSource storage affect volume demo",
        ],
    );
    assert_eq!(domains()["domains"][0]["state"], "Active");
}
