//! An application is a graph, and its copies are passive.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::archive::Archive;
use isthmus_applications::copy::{Capture, Direction, Stamp, Verb};
use isthmus_applications::{DRIVER, claims};
use serde_json::{Value, json};

fn secret(name: &str) -> Value {
    object("v1", "Secret", name, json!({}))
}

fn chosen(object: Value) -> Value {
    labelled(object, json!({"app": "shop"}))
}

fn back_up(site: &Site, spec: Value) -> Archive {
    let (spec, namespaces) = (
        serde_json::from_value(spec).expect("a spec"),
        ["blue".to_owned()],
    );
    wait(Archive::read(
        &site.cluster,
        &spec,
        &namespaces,
        DRIVER,
        false,
    ))
    .expect("an archive")
}

fn names(archive: &Archive, kind: &str) -> Vec<String> {
    let objects = archive.objects().into_iter().filter(|it| it.kind == kind);
    objects.map(|it| it.name).collect()
}

#[test]
fn selectors_find_the_roots_and_references_lead_to_the_rest() {
    let mut pods = pod_spec(Some("data"));
    pods["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "key"}}, {"configMapRef": {"name": "extra", "optional": true}}]);
    pods["serviceAccountName"] = "robot".into();
    let web = with(
        workload("Deployment", "web", 1),
        json!({"spec": {"template": {"spec": pods}}}),
    );
    let template = json!({"metadata": {"name": "log"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": claim("")["spec"]["resources"]}});
    let db = with(
        workload("StatefulSet", "db", 1),
        json!({"spec": {"volumeClaimTemplates": [template]}}),
    );
    let disks = json!([{"dataVolume": {"name": "root"}}, {"cloudInitNoCloud": {"secretRef": {"name": "cloud"}}}]);
    let machine = json!({"spec": {"runStrategy": "Halted", "template": {"spec": {"domain": {"devices": {}}, "volumes": disks}}}});
    let robot = json!({"imagePullSecrets": [{"name": "pull"}]});
    let source = Site::with(&[
        class(false),
        definition("kubevirt.io", "VirtualMachine"),
        chosen(web),
        chosen(db),
        chosen(object("kubevirt.io/v1", "VirtualMachine", "vm", machine)),
        object("v1", "ServiceAccount", "robot", robot),
    ]);
    source.add(&["key", "cloud", "pull", "other"].map(secret));
    for name in ["data", "log-db-0", "root", "log-db-x"] {
        source.add(&[volume(name), claim(name)]);
    }
    let (shop, needed) = (
        json!({"selectors": {"app": "shop"}}),
        ["data", "log-db-0", "root"],
    );

    let archive = back_up(&source, shop.clone());
    assert_eq!(names(&archive, "PersistentVolumeClaim"), needed);
    assert_eq!(names(&archive, "Secret"), ["cloud", "key", "pull"]);
    assert!(archive.left_out().is_empty(), "{:?}", archive.left_out());

    let (destination, selection) = (Site::empty(), selection(shop.clone()));
    migrate(&source, &destination, &selection);
    for site in [&source, &destination] {
        let claims = wait(claims::list(&site.cluster, &selection)).unwrap();
        assert_eq!(Vec::from_iter(claims.iter().map(|it| &it.name)), needed);
    }
    assert!(!destination.has("Secret", "other"));
    destination.change("Secret", "key", json!({"data": {"new": "YQ=="}}));
    fail_back(&destination, &source, &selection);
    assert_eq!(source.read("Secret", "key")["data"]["new"], "YQ==");

    source.erase("PersistentVolumeClaim", "data");
    let changes = migrate(&source, &destination, &selection);
    assert_eq!(
        named(&changes, Verb::Skip),
        ["persistentvolumeclaim blue/data"]
    );
    let archive = back_up(&source, shop);
    assert!(archive.is_partial());
    assert_eq!(
        Vec::from_iter(archive.left_out().iter().map(|it| &it.name)),
        ["data"]
    );
}

#[test]
fn an_object_whose_owner_stays_behind_is_backed_up_and_named_by_a_migration() {
    let teams = with(
        definition("example.com", "Team"),
        json!({"spec": {"scope": "Cluster"}}),
    );
    let source = Site::with(&[teams, definition("example.com", "Widget")]);
    let team = source.add(&[global("example.com/v1", "Team", "one", json!({}))]);
    let widget = |name| object("example.com/v1", "Widget", name, json!({}));
    let own = source.add(&[owned(widget("own"), &team)]);
    source.add(&[owned(widget("part"), &own)]);
    assert_eq!(names(&back_up(&source, json!({})), "Widget"), ["own"]);
    let all = selection(json!({"includeCustomResources": true}));
    let changes = migrate(&source, &Site::empty(), &all);
    assert_eq!(named(&changes, Verb::Skip), ["widget blue/own"]);
}

#[test]
fn copies_write_no_backups_and_a_test_starts_nothing_that_can_not_be_stopped() {
    let custom =
        |group: &str, kind, name| object(&format!("{group}/v1"), kind, name, json!({"spec": {}}));
    let source = Site::with(&[
        definition("example.com", "Widget"),
        definition("traefik.io", "IngressRouteTCP"),
        definition("volsync.backube", "ReplicationSource"),
        custom("traefik.io", "IngressRouteTCP", "front"),
        custom("volsync.backube", "ReplicationSource", "db"),
        custom("example.com", "Widget", "plain"),
    ]);
    let top = source.add(&[custom("example.com", "Widget", "top")]);
    let middle = source.add(&[owned(custom("example.com", "Widget", "middle"), &top)]);
    source.add(&[owned(pod("bottom", None), &middle)]);
    let (destination, all) = (
        Site::empty(),
        selection(json!({"includeCustomResources": true})),
    );
    migrate(&source, &destination, &all);
    assert_eq!(
        destination.read("ReplicationSource", "db")["spec"]["paused"],
        true
    );

    let route = route(&source, &destination, Direction::Forward);
    let stored = wait(Capture::read(&route, &all)).unwrap().encode().unwrap();
    let namespaces = [("blue".to_owned(), "trial".to_owned())].into();
    let capture = Capture::decode(&stored).unwrap();
    let (test, left_out) = capture.for_test(&namespaces, &[].into(), ("test", "1"));
    assert_eq!(left_out, ["widget blue/top"]);
    let mut trial = all;
    trial.namespaces = vec!["trial".to_owned()];
    let changes = wait(test.copy(&route, &trial, None)).unwrap();
    assert_eq!(named(&changes, Verb::Create), ["widget trial/plain"]);
}

#[test]
fn a_labelled_claim_without_a_volume_leaves_a_hubs_backup_complete() {
    let mut pending = claim("pending");
    pending["spec"]["volumeName"].take();
    let label = json!({"cluster.open-cluster-management.io/backup": ""});
    let site = Site::with(&[labelled(pending, label)]);
    let spec = serde_json::from_value(json!({"clusterResources": {}})).unwrap();
    let archive = wait(Archive::read(&site.cluster, &spec, &[], DRIVER, true)).unwrap();
    assert_eq!(archive.left_out()[0].name, "pending");
    assert!(!archive.is_partial());
}

#[test]
fn a_node_pool_arrives_before_its_tokens() {
    let group = "hypershift.openshift.io";
    let mut kind = definition(group, "NodePool");
    kind["spec"]["versions"][0]["name"] = "v1beta1".into();
    let pool = object(&format!("{group}/v1beta1"), "NodePool", "pool", json!({}));
    let token = annotated(secret("token"), &format!("{group}/nodePool"), "blue/pool");
    let source = Site::with(&[kind.clone(), pool, token]);
    let destination = Site::with(&[kind]);
    migrate(&source, &destination, &blue());
    let version = |kind, name| {
        let version = destination.read(kind, name)["metadata"]["resourceVersion"].take();
        version.as_str().unwrap().parse::<u64>().unwrap()
    };
    assert!(version("NodePool", "pool") < version("Secret", "token"));
}

#[test]
fn a_tests_database_does_not_archive_to_the_originals_store() {
    let (group, archive) = ("postgresql.cnpg.io", json!({"barmanObjectStore": {}}));
    let spec = json!({"spec": {"instances": 1, "backup": archive}});
    let database = object(&format!("{group}/v1"), "Cluster", "pg", spec);
    let site = Site::with(&[definition(group, "Cluster"), database]);
    let capture = wait(Capture::read(
        &route(&site, &site, Direction::Forward),
        &blue(),
    ))
    .unwrap();
    let namespaces = [("blue".to_owned(), "trial".to_owned())].into();
    let (test, _) = capture.for_test(&namespaces, &[].into(), ("test", "1"));
    let mut trial = blue();
    trial.namespaces = vec!["trial".to_owned()];
    let stamp = Stamp {
        migration: "test".to_owned(),
        namespace: "blue".to_owned(),
        time: jiff::Timestamp::UNIX_EPOCH,
    };
    wait(test.copy(&route(&site, &site, Direction::Back), &trial, Some(&stamp))).unwrap();
    let copy = site.get("Cluster", "trial", "pg").unwrap();
    assert_eq!(copy["spec"], json!({"instances": 1}));
}
