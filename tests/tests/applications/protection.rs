//! Backups and recovery points follow an application, and outlive its objects.

use crate::applications::regions::{migrate, start};
use crate::applications::restores::rig::{Bucket, RESTORE};
use crate::applications::sites::{PATIENT, SCHEDULE, Site, Sites, next_second, options, until};
use serde_json::{Value, json};
use std::net::TcpListener;
use test_kubernetes::Request;
use tests::cluster::Cluster;
use tests::{Node, http};

const BACKUPS: &str = "ApplicationBackupSchedule";

fn back_up_now(site: &Site) {
    site.until(BACKUPS, "shop", "/status/phase", "Enabled");
    let has_run = || site.until(BACKUPS, "shop", "/status/items/Cron/0/status", "Successful");
    has_run();
    next_second();
    let no_runs = json!({"items": null});
    site.cluster
        .patch_status(BACKUPS, "blue", "shop", &no_runs)
        .unwrap();
    has_run();
}

fn backups_follow(sites: &Sites) {
    let (source, destination, bucket) = (&sites.source, &sites.destination, Bucket::start());
    source
        .cluster
        .apply_object(&bucket.location("blue"))
        .unwrap();
    source.done("create applicationbackupschedule shop -b hub --namespaces blue --cron @yearly");
    source.until(BACKUPS, "shop", "/status/items/Cron/0/status", "Successful");
    until(|| {
        destination
            .cluster
            .get(BACKUPS, "blue", "shop")
            .map_err(|it| format!("{it:?}"))
    });
    destination.until(BACKUPS, "shop", "/status/phase", "Paused");

    sites.end(&sites.begin("failover"), "Successful");
    back_up_now(destination);
    source.until(BACKUPS, "shop", "/status/phase", "Paused");
    sites.fail_back();
    back_up_now(source);
    destination.until(BACKUPS, "shop", "/status/phase", "Paused");

    source.cluster.delete(BACKUPS, "blue", "shop").unwrap();
    until(|| match destination.cluster.get(BACKUPS, "blue", "shop") {
        Ok(it) if it["metadata"]["deletionTimestamp"].is_null() => {
            Err("it is still there".to_owned())
        }
        _ => Ok(()),
    });
}

#[test]
fn long_backups_follow_a_failover_between_sites() {
    backups_follow(&Sites::start(Cluster::start(&options()).into()));
}

#[test]
fn long_backups_follow_a_failover_between_regions() {
    let (sites, _bridge) = start();
    backups_follow(&sites);
}

#[test]
fn long_a_point_outlives_the_claims_and_needs_no_quota_of_the_tenant() {
    let (sites, _bridge) = start();
    let (source, there) = (&sites.source, &sites.destination);
    let newest = || there.get("MigrationSchedule", SCHEDULE)["status"]["far"]["points"].take();
    let good = newest()[0]["number"].clone();
    let secrets = |namespace| there.cluster.list("Secret", namespace).unwrap();
    let is_point = |it: &&Value| it["metadata"]["name"].to_string().contains("-objects-");
    assert_eq!(
        ["blue", "kube-system"].map(|it| secrets(it).iter().filter(is_point).count()),
        [0, 1]
    );

    // The claims are merely left out, because the ledger's pods go on writing.
    for name in ["data", "disk"] {
        let skip = json!({"metadata": {"annotations": {"stork.libopenstorage.org/skip-resource": "true"}}});
        source.patch("PersistentVolumeClaim", name, &skip);
    }
    let status = migrate(source, SCHEDULE);
    assert!(
        status["reason"]
            .to_string()
            .contains("has lost the claims blue/data; blue/disk"),
        "{status:#}"
    );
    assert_eq!(newest()[0]["number"], 0);
    let failover = |flags: String| {
        next_second();
        there.domain_ctl(&format!("perform failover -m {SCHEDULE} {flags}"))
    };
    for flag in ["--dry-run", "--wait"] {
        let said = failover(format!("--point 999 {flag}"));
        assert!(
            said.code == Some(1) && format!("{said:?}").contains("does not have point 999"),
            "{said:#?}"
        );
    }
    // Going back loses the later writes.
    source.patch("StatefulSet", "db", &json!({"spec": {"replicas": 0}}));
    source.patch(
        "VirtualMachine",
        "vm",
        &json!({"spec": {"runStrategy": "Halted"}}),
    );
    until(|| {
        let pods = sites.ledger.lock().pods[Node::A1.index()].clone();
        let writes = pods.contains_key("db-0") || pods.contains_key("vm-0");
        (!writes).then_some(()).ok_or(format!("{pods:?}"))
    });
    for writes in sites.ledger.lock().writes.values_mut() {
        writes.acknowledged.clear();
    }
    let said = failover(format!("--point {good} --wait"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    sites.until_written_at(Node::B1);
}

#[test]
fn long_metrics_report_schedules_that_have_stopped_where_the_application_runs() {
    let mut sites = Sites::start(Cluster::start(&options()).into());
    let free = TcpListener::bind("127.0.0.42:0").and_then(|it| it.local_addr());
    let address = free.unwrap();
    let listen = format!("--health-listen={address}");
    (sites.source).restart_operator(&[PATIENT[0], PATIENT[1], &listen]);
    let (source, bucket) = (&sites.source, Bucket::start());
    let until_values = |name: &str, wanted: &[&str]| {
        until(|| {
            let page = http::text(address, "/metrics").map_err(|it| format!("{it:?}"))?;
            let lines = page.lines().filter(|it| it.starts_with(name));
            let values = Vec::from_iter(lines.filter_map(|it| it.rsplit(' ').next()));
            (values == wanted).then_some(()).ok_or(page.clone())
        });
    };
    let late = "isthmus_operator_migration_schedule_late";
    until_values(late, &["0"]);
    source.done(&format!("suspend migrationschedules {SCHEDULE}"));
    let mut status = source.get("MigrationSchedule", SCHEDULE)["status"].take();
    status["items"]["Interval"][0]["finishTimestamp"] = "2020-01-01T00:00:00Z".into();
    (source
        .cluster
        .patch_status("MigrationSchedule", "blue", SCHEDULE, &status))
    .unwrap();
    until_values(late, &["1"]);

    (source.cluster.apply_object(&bucket.location("blue"))).unwrap();
    source.done("create applicationbackupschedule shop -b hub --namespaces blue --cron @yearly");
    let suspended = "isthmus_operator_backup_schedule_suspended";
    until_values(suspended, &["0"]);
    source.done("suspend applicationbackupschedule shop");
    until_values(suspended, &["1"]);

    sites.fail_over();
    until_values(late, &[]);
}

#[test]
fn long_the_passive_side_neither_backs_up_nor_starts_a_restored_copy() {
    let (sites, bucket) = (
        Sites::start(Cluster::start(&options()).into()),
        Bucket::start(),
    );
    let (source, destination) = (&sites.source, &sites.destination);
    for site in [source, destination] {
        site.cluster.apply_object(&bucket.location("blue")).unwrap();
    }
    let restore_is_refused = |site: &Site| {
        let said = site.domain_ctl(
            "create applicationrestore back -l hub -b once -r Delete --activate --wait",
        );
        let is_refused = format!("{said:?}").contains("would start a second copy");
        assert!(said.code == Some(1) && is_refused, "{said:#?}");
    };
    source.done("create applicationbackup once -b hub --namespaces blue --wait");
    restore_is_refused(destination);
    destination
        .done("create applicationbackupschedule own -b hub --namespaces blue --cron @yearly");
    destination.until(BACKUPS, "own", "/status/phase", "Paused");

    sites.fail_over();
    destination.until(BACKUPS, "own", "/status/items/Cron/0/status", "Successful");
    source.until(
        "MigrationSchedule",
        SCHEDULE,
        "/status/failedOver/0",
        "blue",
    );
    restore_is_refused(source);
    let (seen, requests) = std::sync::mpsc::channel();
    let _listener = source.cluster.hang(move |it| {
        drop(seen.send(it.clone()));
        false
    });
    sites.fail_back();
    destination.until(BACKUPS, "own", "/status/phase", "Paused");

    // The source must know without the destination that the application is back, from before it starts.
    let writes = Vec::from_iter(requests.try_iter());
    let is_back = |it: &Request| {
        let status = &it.body["status"];
        it.resource == "migrationschedules"
            && it.subresource == "status"
            && status.is_object()
            && status["failedOver"][0].is_null()
    };
    let is_start = |it: &Request| it.resource == "deployments" && it.body["spec"]["replicas"] == 2;
    let start = writes.iter().position(is_start).unwrap();
    assert!(writes[..start].iter().any(is_back));
}

#[test]
fn long_a_backup_is_failed_while_its_location_lacks_it() {
    let (sites, _bucket) = with_a_backup();
    let source = &sites.source;
    for (path, status) in [("bucket/empty", "Failed"), ("bucket/hub", "Successful")] {
        source.patch(
            "BackupLocation",
            "hub",
            &json!({"location": {"path": path}}),
        );
        source.until("ApplicationBackup", "once", "/status/status", status);
    }
}

#[test]
fn long_the_source_takes_its_backups_back_though_the_destination_is_lost_after_the_failback() {
    let (mut sites, bucket) = (
        Sites::start(Cluster::start(&options()).into()),
        Bucket::start(),
    );
    let source = &sites.source;
    source
        .cluster
        .apply_object(&bucket.location("blue"))
        .unwrap();
    source.done("create applicationbackupschedule shop -b hub --namespaces blue --cron @yearly");
    sites
        .destination
        .until(BACKUPS, "shop", "/status/phase", "Paused");
    sites.fail_over();
    back_up_now(&sites.destination);
    // So that it can't ask the destination in time.
    source.done("suspend applicationbackupschedule shop");
    sites.fail_back();
    sites.destination.crash();
    sites.source.done("resume applicationbackupschedule shop");
    back_up_now(&sites.source);
}

#[test]
fn long_a_restore_and_an_action_wait_for_each_other() {
    let (sites, _bucket) = with_a_backup();
    let source = &sites.source;
    let until_reason = |site: &Site, kind, name: &str, words: &str| {
        until(|| {
            let reason = site.get(kind, name)["status"]["reason"].to_string();
            reason.contains(words).then_some(()).ok_or(reason)
        });
    };
    // Both wait for this pod.
    sites.ledger.lock().stuck.insert("db-0".to_owned());
    source.done("create applicationrestore first -l hub -b once -r Delete");
    until_reason(source, RESTORE, "first", "blue/db-0");
    let action = sites.begin("failover");
    let words = "ApplicationRestore blue/first has not ended";
    until_reason(&sites.destination, "Action", &action, words);
    source.cluster.delete(RESTORE, "blue", "first").unwrap();

    until_reason(&sites.destination, "Action", &action, "db-0");
    source.done("create applicationrestore second -l hub -b once -r Delete");
    until_reason(source, RESTORE, "second", &action);
    sites.ledger.lock().stuck.clear();
    sites.end(&action, "Successful");
    until_reason(source, RESTORE, "second", "would start a second copy");
    sites.until_running_at(Node::B1);
}

#[test]
fn long_a_restore_gives_up_on_an_action_that_does_not_end() {
    let (mut sites, _bucket) = with_a_backup();
    (sites.source).restart_operator(&[PATIENT[0], PATIENT[1], "--sync-timeout", "3"]);
    sites.ledger.lock().stuck.insert("db-0".to_owned());
    let action = sites.begin("failover");
    (sites.destination).until("Action", &action, "/status/stage", "WaitAfterScaleDown");
    let source = &sites.source;
    source.done("create applicationrestore late -l hub -b once -r Delete");
    let restore = source.until(RESTORE, "late", "/status/status", "Failed");
    let reason = restore["status"]["reason"].to_string();
    assert!(reason.contains(&action), "{reason}");
}

/// Two sites, whose source has the location `hub` and the backup `once`.
fn with_a_backup() -> (Sites, Bucket) {
    let sites = Sites::start(Cluster::start(&options()).into());
    let (source, bucket) = (&sites.source, Bucket::start());
    let location = bucket.location("blue");
    source.cluster.apply_object(&location).unwrap();
    source.done("create applicationbackup once -b hub --namespaces blue --wait");
    (sites, bucket)
}
