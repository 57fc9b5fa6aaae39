//! What stopping and starting need besides the switches: users that end, webhooks, CronJobs' last runs, and readiness.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::scale::{self, Scope};
use isthmus_applications::{cron as cron_jobs, users, webhooks};
use serde_json::json;

const CONFIGURATION: &str = "ValidatingWebhookConfiguration";

#[test]
fn only_users_that_a_stopped_workload_ends_pass_the_check() {
    let site = Site::with(&[volume("data"), claim("data")]);
    let check = || {
        wait(users::check_stoppable(&site.cluster, &selection(json!({}))))
            .map_err(|it| it.to_string())
    };
    let web = site.add(&[workload("Deployment", "web", 1)]);
    let revision = site.add(&[owned(workload("ReplicaSet", "web-a", 1), &web)]);
    site.add(&[
        owned(pod("web-a-b", Some("data")), &revision),
        pod("harmless", None),
    ]);
    assert_eq!(check(), Ok(()));

    let nightly = site.add(&[cron("nightly", false)]);
    let run = site.add(&[owned(job("run", Some("data")), &nightly)]);
    assert!(check().is_err_and(|it| it.contains("by job blue/run,")));
    site.add(&[
        owned(pod("run-a", Some("data")), &run),
        pod("debug", Some("data")),
    ]);
    assert!(check().is_err_and(|it| it.contains("pod blue/debug, pod blue/run-a")));

    site.erase("Pod", "debug");
    assert!(
        wait(users::check_stoppable(&site.cluster, &blue())).is_ok(),
        "Jobs that are copied are suspended"
    );
}

#[test]
fn controllers_start_before_their_resources_and_stop_after_them() {
    let machine = object(
        "kubevirt.io/v1",
        "VirtualMachine",
        "vm",
        json!({"spec": {"runStrategy": "Always"}}),
    );
    let site = Site::with(&[
        definition("kubevirt.io", "VirtualMachine"),
        cron("nightly", false),
        workload("Deployment", "controller", 1),
        machine,
    ]);
    let order = |wish| {
        Vec::from_iter(
            site.steps(&blue(), wish, Scope::All)
                .into_iter()
                .map(|it| it.object.name),
        )
    };
    assert_eq!(order(&STOP), ["nightly", "vm", "controller"]);
    site.scale(&STOP);
    assert_eq!(order(&START), ["controller", "vm", "nightly"]);
}

#[test]
fn a_webhook_is_strict_again_once_it_was_started_and_its_server_is_up() {
    let source = Site::with(&[
        webhook(CONFIGURATION, "check", "blue"),
        webhook(CONFIGURATION, "foreign", "red"),
    ]);
    let destination = Site::empty();
    let policy = |site: &Site, name| {
        site.get(CONFIGURATION, "", name).expect("it exists")["webhooks"][0]["failurePolicy"].take()
    };
    let serve = |site: &Site, ready: bool| {
        let fields = json!({"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"], "conditions": {"ready": ready}}]});
        let slice = object("discovery.k8s.io/v1", "EndpointSlice", "check-a", fields);
        site.add(&[labelled(
            slice,
            json!({"kubernetes.io/service-name": "check"}),
        )]);
        wait(webhooks::restore(&site.cluster))
            .expect("it works")
            .len()
    };
    wait(webhooks::relax(&source.cluster, &blue())).expect("it works");
    migrate(&source, &destination, &blue());
    for site in [&source, &destination] {
        // A server that is being stopped still has its endpoint.
        assert_eq!(
            (serve(site, true), policy(site, "check")),
            (0, json!("Ignore"))
        );
        wait(webhooks::expect_servers(&site.cluster, &blue())).expect("it works");
        assert_eq!(
            (serve(site, false), policy(site, "check")),
            (1, json!("Ignore"))
        );
        assert_eq!(
            (serve(site, true), policy(site, "check")),
            (0, json!("Fail"))
        );
    }
    assert_eq!(policy(&source, "foreign"), "Fail");
}

#[test]
fn a_cron_job_knows_its_last_run_in_both_directions() {
    let (source, destination) = (Site::with(&[cron("billing", false)]), Site::empty());
    let last_run =
        |site: &Site| site.read("CronJob", "billing")["status"]["lastScheduleTime"].take();
    let (first, second) = ("2020-01-01T00:00:00Z", "2020-01-01T01:00:00Z");
    migrate(&source, &destination, &blue());
    source.report("CronJob", "billing", json!({"lastScheduleTime": first}));
    source.scale(&STOP);
    migrate(&source, &destination, &blue());
    assert_eq!(last_run(&destination), first);

    destination.scale(&START);
    destination.report("CronJob", "billing", json!({"lastScheduleTime": second}));
    destination.scale(&STOP);
    fail_back(&destination, &source, &blue());
    assert_eq!(last_run(&source), second);

    wait(cron_jobs::skip_missed_runs(&destination.cluster, &blue())).expect("it works");
    assert!(last_run(&destination).as_str() > Some("2021"));
}

#[test]
fn a_workload_is_ready_with_all_its_replicas() {
    let site = Site::with(&[workload("Deployment", "web", 2)]);
    let late = || wait(scale::not_ready(&site.cluster, &blue())).expect("it works");
    let generation = site.read("Deployment", "web")["metadata"]["generation"].take();
    for (ready, count) in [(1, 1), (2, 0)] {
        site.report(
            "Deployment",
            "web",
            json!({"observedGeneration": generation, "replicas": 2, "readyReplicas": ready}),
        );
        assert_eq!(late().map(|it| it.len()), Some(count));
    }
    site.scale(&STOP);
    assert_eq!(late(), None);
}
