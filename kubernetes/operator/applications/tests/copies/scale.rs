//! Stopping and starting.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::Verb;
use isthmus_applications::scale::{Scope, Wish};
use serde_json::{Value, json};

const WORKLOADS: [(&str, &str); 9] = [
    ("CronJob", "hourly"),
    ("CronJob", "paused"),
    ("DaemonSet", "agent"),
    ("DaemonSet", "writer"),
    ("Deployment", "idle"),
    ("Deployment", "web"),
    ("Job", "free"),
    ("Job", "writer"),
    ("StatefulSet", "db"),
];

fn application() -> Site {
    let deleting =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}});
    let site = Site::with(&[
        cron("hourly", false),
        cron("paused", true),
        daemons("agent", None),
        daemons("writer", Some("data")),
        workload("Deployment", "idle", 0),
        job("free", None),
        job("writer", Some("data")),
        with(workload("StatefulSet", "db", 2), deleting),
    ]);
    let web = site.add(&[labelled(
        workload("Deployment", "web", 3),
        json!({"tier": "front"}),
    )]);
    site.add(&[owned(workload("ReplicaSet", "web-1", 3), &web)]);
    site
}

fn all(site: &Site) -> [Value; 9] {
    WORKLOADS.map(|(kind, name)| content(site.read(kind, name)))
}

#[test]
fn originals_that_are_stopped_and_started_look_as_before() {
    let site = application();
    let before = all(&site);
    let steps = site.steps(&blue(), &STOP, Scope::All);
    assert_eq!(
        steps.iter().map(ToString::to_string).collect::<Vec<_>>(),
        [
            "cronjob blue/hourly: suspend false -> true",
            "daemonset blue/writer: node selector isthmus.dev/stopped unset -> true",
            "deployment blue/web: replicas 3 -> 0",
            "job blue/writer: suspend false -> true",
            "statefulset blue/db: replicas 2 -> 0, whenScaled Delete -> Retain",
        ]
    );
    assert!(site.steps(&blue(), &STOP, Scope::Copies).is_empty());
    site.scale(&STOP);
    assert_eq!(
        site.read("StatefulSet", "db")["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"],
        "Retain"
    );
    assert_eq!(site.read("ReplicaSet", "web-1")["spec"]["replicas"], 3);

    let writes = site.writes();
    for step in &steps {
        wait(step.apply(&site.cluster)).unwrap();
    }
    assert_eq!((site.scale(&STOP).len(), site.writes()), (0, writes));
    assert_eq!(
        site.scale(&START),
        [
            "Updated node selector for daemonset blue/writer",
            "Updated replicas for deployment blue/web to 3",
            "Updated suspend option for job blue/writer to false",
            "Updated replicas for statefulset blue/db to 2",
            "Updated suspend option for cronjob blue/hourly to false",
        ]
    );
    assert_eq!(all(&site), before);
}

#[test]
fn copies_start_as_their_originals_ran() {
    let (source, destination) = (application(), Site::empty());
    migrate(&source, &destination, &blue());
    assert!(destination.steps(&blue(), &STOP, Scope::All).is_empty());
    source.scale(&STOP);
    assert_eq!(
        named(&migrate(&source, &destination, &blue()), Verb::Update),
        [""; 0]
    );
    source.scale(&START);

    destination.scale(&START);
    assert_eq!(destination.scale(&START), [""; 0]);
    for (original, copy) in all(&source).iter().zip(all(&destination)) {
        // A Job's template and selector hold its uid.
        let place = if copy["kind"] == "Job" {
            "/spec/suspend"
        } else {
            "/spec"
        };
        assert_eq!(
            copy.pointer(place),
            original.pointer(place),
            "{}",
            copy["metadata"]["name"]
        );
    }
    assert_eq!(
        mark(&destination.read("Deployment", "web"), "migrationReplicas"),
        "3"
    );

    destination.change("Deployment", "web", json!({"spec": {"replicas": 0}}));
    destination.change("StatefulSet", "db", json!({"spec": {"replicas": 4}}));
    destination.scale(&STOP);
    let kept = [("Deployment", "web"), ("StatefulSet", "db")]
        .map(|(kind, name)| mark(&destination.read(kind, name), "migrationReplicas").clone());
    assert_eq!(kept, ["0", "4"]);
}

#[test]
fn an_action_undoes_only_what_it_did() {
    let site = application();
    let front = selection(json!({"selectors": {"tier": "front"}}));
    let steps = site.steps(&front, &STOP, Scope::All);
    assert_eq!(steps.len(), 1);
    // A step goes by the workload as it is when it is applied.
    site.change("Deployment", "web", json!({"spec": {"replicas": 7}}));
    wait(steps[0].apply(&site.cluster)).unwrap();
    assert_eq!(
        mark(&site.read("Deployment", "web"), "migrationReplicas"),
        "7"
    );

    let action = Some("failover-1".to_owned());
    assert_eq!(site.scale(&Wish::Stop { by: action.clone() }).len(), 4);
    assert_eq!(
        site.scale(&Wish::Start {
            stopped_by: Some("other".to_owned())
        })
        .len(),
        0
    );
    assert_eq!(site.scale(&Wish::Start { stopped_by: action }).len(), 4);
    assert_eq!(site.read("Deployment", "web")["spec"]["replicas"], 0);

    site.erase("Deployment", "web");
    assert_eq!(
        wait(steps[0].apply(&site.cluster)).unwrap(),
        "Skipped deployment blue/web: it was deleted"
    );
}

#[test]
fn a_job_that_has_ended_does_not_run_again() {
    let (source, destination) = (Site::with(&[job("setup", Some("data"))]), Site::empty());
    migrate(&source, &destination, &blue());
    let time = "2026-01-01T00:00:00Z";
    let conditions =
        ["SuccessCriteriaMet", "Complete"].map(|name| json!({"type": name, "status": "True"}));
    source.report(
        "Job",
        "setup",
        json!({"startTime": time, "completionTime": time, "conditions": conditions}),
    );
    assert_eq!(source.scale(&STOP), [""; 0]);
    migrate(&source, &destination, &blue());
    destination.scale(&START);
    assert_eq!(destination.read("Job", "setup")["spec"]["suspend"], true);
}
