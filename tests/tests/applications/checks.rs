//! The dry run and the action agree, and an action says what a person should know.

use crate::applications::sites::{SCHEDULE, Sites, Storage};
use serde_json::json;
use tests::Node;

#[test]
fn a_pod_that_nothing_stops_refuses_and_a_live_source_is_stopped_before_it_is_fenced() {
    let mut sites = Sites::start(Storage::on_loopback());
    sites
        .destination
        .restart_operator(&["--source-timeout", "60", "--ready-timeout", "3"]);
    let dry_run = format!("perform failover -m {SCHEDULE} --dry-run");
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    let spec = json!({"containers": [{"name": "main", "image": "main:1"}], "volumes": volumes});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "debug", "namespace": "blue"}, "spec": spec});
    sites.source.cluster.apply_object(&pod).unwrap();
    let before = sites.source.get("StatefulSet", "db");
    let said = sites.source.domain_ctl(&dry_run).complaints;
    let status = sites.end(&sites.begin("failover"), "Failed");
    for text in [&said, status["reason"].as_str().unwrap()] {
        assert!(text.contains("used by pod blue/debug"), "{text}");
    }
    assert_eq!(sites.source.get("StatefulSet", "db"), before);
    sites.source.cluster.delete("Pod", "blue", "debug").unwrap();
    sites.until_home();

    // What a failback by hand leaves: a copy that counts as started, and has no replicas.
    let marks = json!({"isthmus.dev/activated": "true", "argocd.argoproj.io/tracking-id": "shop"});
    for (kind, name) in [("Deployment", "web"), ("StatefulSet", "db")] {
        sites
            .destination
            .patch(kind, name, &json!({"metadata": {"annotations": marks}}));
    }
    let activated = json!({"applicationActivated": true});
    sites
        .destination
        .cluster
        .patch_status("MigrationSchedule", "blue", SCHEDULE, &activated)
        .unwrap();
    crate::applications::sites::until(|| {
        let reason =
            sites.source.get("MigrationSchedule", SCHEDULE)["status"]["reason"].to_string();
        reason
            .contains("activated at the destination")
            .then_some(())
            .ok_or(reason)
    });
    let plan = sites.source.done(&dry_run);
    for words in [
        "replicas 2 -> 0",
        "the last migration",
        "Warning: Argo CD manages",
    ] {
        assert!(plan.contains(words), "{plan}");
    }
    let status = sites.fail_over();
    assert_eq!(
        (
            &status["progress"]["withoutSource"],
            &status["progress"]["keepsCopies"]
        ),
        (&json!(false), &json!(true))
    );
    assert!(
        status["reason"]
            .as_str()
            .unwrap()
            .contains("Argo CD manages"),
        "{status:#}"
    );
    sites.until_running_at(Node::B1);
    // Nothing reports ready replicas here.
    sites
        .destination
        .until_event("Warning NotReady Action: Not Ready after 3s");
    a_failback_waits_for_old_attachments_before_it_stops_anything(&sites);
    sites.finish();
}

fn a_failback_waits_for_old_attachments_before_it_stops_anything(sites: &Sites) {
    let volume = sites.source.get("PersistentVolumeClaim", "data")["spec"]["volumeName"].take();
    let attachment = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": "old"},
        "spec": {"attacher": "csi.isthmus.dev", "nodeName": "a1", "source": {"persistentVolumeName": volume}},
    });
    sites.source.cluster.apply_object(&attachment).unwrap();
    let action = sites.begin("failback");
    let reason = format!(
        "waiting: Kubernetes has not detached {} from a1",
        volume.as_str().unwrap()
    );
    sites
        .destination
        .until("Action", &action, "/status/reason", reason);
    sites.until_running_at(Node::B1);
    sites
        .source
        .cluster
        .delete("VolumeAttachment", "", "old")
        .unwrap();
    sites.end(&action, "Successful");
    sites.until_home();
}
