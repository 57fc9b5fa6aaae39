//! Registered kinds, and KubeVirt's machines.

use crate::back::failed_over;
use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::{Direction, Verb};
use serde_json::{Value, json};

const MACHINE: &str = "VirtualMachine";

fn registrations() -> Value {
    let mut all = isthmus_resources::definitions().into_iter();
    json!(all.find(|one| one.spec.names.kind == "ApplicationRegistration"))
}

fn registration(kinds: Value) -> Value {
    global(
        "stork.libopenstorage.org/v1alpha1",
        "ApplicationRegistration",
        "shop",
        json!({"resources": kinds}),
    )
}

fn machine(name: &str, spec: Value, status: Value) -> Value {
    object(
        "kubevirt.io/v1",
        MACHINE,
        name,
        json!({"spec": spec, "status": status}),
    )
}

#[test]
fn registered_kinds_are_copied_with_their_definitions_and_switched_off() {
    let entry = |kind: &str, more| {
        with(
            json!({"group": "example.com", "version": "v1", "kind": kind}),
            more,
        )
    };
    let switches = json!({
        "suspendOptions": {"path": "spec.size", "type": "int"},
        "customSuspendOptions": [
            {"path": "spec.mode", "type": "string", "value": "off"},
            {"path": "spec.paused", "type": "bool"},
        ],
    });
    let custom = |kind, spec| {
        object(
            "example.com/v1",
            kind,
            "one",
            json!({"spec": spec, "status": {"seen": 1}}),
        )
    };
    let spec = json!({"size": 3, "mode": "a,b", "unknown": [{"deep": {}}]});
    let source = Site::with(&[registrations()]);
    source.add(
        &["Database", "Note", "Stranger", "DataVolume"].map(|kind| definition("example.com", kind)),
    );
    let kinds = [
        entry("Database", switches),
        entry("Note", json!({"keepStatus": true})),
        entry("DataVolume", json!({})),
        entry("Unserved", json!({})),
    ];
    source.add(&["Note", "Stranger", "DataVolume"].map(|kind| custom(kind, json!({}))));
    let owner = source.add(&[registration(json!(kinds)), custom("Database", spec.clone())]);
    source.add(&[owned(workload("StatefulSet", "made", 3), &owner)]);

    let destination = Site::with(&[registrations()]);
    let changes = migrate(&source, &destination, &blue());
    assert_eq!(
        named(&changes, Verb::Create),
        ["database blue/one", "note blue/one"]
    );
    let copy = destination.read("Database", "one");
    assert_eq!(
        copy["spec"],
        with(
            spec.clone(),
            json!({"size": 0, "mode": "off", "paused": true})
        )
    );
    assert_eq!(
        [mark(&copy, "spec.size"), mark(&copy, "spec.mode")],
        ["3,", "a,b,off"]
    );
    assert_eq!(
        [&copy["status"], &destination.read("Note", "one")["status"]],
        [&Value::Null, &json!({"seen": 1})]
    );
    assert_eq!(
        named(&migrate(&source, &destination, &blue()), Verb::Unchanged).len(),
        2
    );

    assert_eq!(source.scale(&STOP), ["Updated CR for database blue/one"]);
    assert_eq!(
        destination.scale(&START),
        ["Updated CR for database blue/one"]
    );
    assert_eq!(destination.read("Database", "one")["spec"], spec);
}

#[test]
fn a_stop_field_may_have_dots_in_its_key_and_one_that_can_not_be_used_fails_the_copy() {
    let rows = [
        (
            "metadata.annotations.example.com/asleep",
            Some("/metadata/annotations/example.com~1asleep"),
        ),
        (
            "spec.template.metadata.labels.a.b/c",
            Some("/spec/template/metadata/labels/a.b~1c"),
        ),
        (
            r"spec.config.server\.mode",
            Some("/spec/config/server.mode"),
        ),
        ("metadata.namespace", None),
        ("spec.sets[0].mode", None),
    ];
    let (source, destination) = (
        Site::with(&[registrations()]),
        Site::with(&[registrations()]),
    );
    let kind = |row: usize| format!("Sleeper{row}x");
    let mut entries = Vec::new();
    for (row, (path, _)) in rows.iter().enumerate() {
        let switch = json!({"path": path, "type": "string", "value": "on"});
        entries.push(json!({"group": "example.com", "version": "v1", "kind": kind(row), "suspendOptions": switch}));
        source.add(&[definition("example.com", &kind(row))]);
        source.add(&[object(
            "example.com/v1",
            &kind(row),
            "db",
            json!({"spec": {}}),
        )]);
    }
    source.add(&[registration(json!(entries))]);
    let changes = run(&route(&source, &destination, Direction::Forward), &blue()).expect("it ends");
    for (row, (path, pointer)) in rows.iter().enumerate() {
        match pointer {
            Some(pointer) => assert_eq!(
                destination.read(&kind(row), "db").pointer(pointer),
                Some(&json!("on"))
            ),
            None => {
                assert!(said(&changes, &format!("sleeper{row}x blue/db")).contains(path));
                assert!(!destination.has(&kind(row), "db"));
            }
        }
    }
    assert_eq!(errors(&changes).len(), 2);
    destination.scale(&START);
    for (row, (_, pointer)) in rows.iter().enumerate().take(3) {
        assert_eq!(
            pointer.and_then(|it| destination.read(&kind(row), "db").pointer(it).cloned()),
            None
        );
    }
}

#[test]
fn a_cloudnativepg_cluster_arrives_hibernated_without_a_registration() {
    let kind = definition("postgresql.cnpg.io", "Cluster");
    let (source, destination) = (Site::with(std::slice::from_ref(&kind)), Site::with(&[kind]));
    source.add(&[object(
        "postgresql.cnpg.io/v1",
        "Cluster",
        "db",
        json!({"spec": {"instances": 1}}),
    )]);
    migrate(&source, &destination, &blue());
    let marks = || {
        let all = destination.read("Cluster", "db")["metadata"]["annotations"].take();
        json!([
            all["cnpg.io/hibernation"],
            all["cnpg.io/reconciliationLoop"]
        ])
    };
    assert_eq!(
        named(&migrate(&source, &destination, &blue()), Verb::Unchanged),
        ["cluster blue/db"]
    );
    assert_eq!(marks(), json!(["on", "disabled"]));
    destination.scale(&START);
    assert_eq!(marks(), json!([null, null]));
}

#[test]
fn a_machine_runs_at_the_destination_if_it_ran_at_the_source() {
    let (running, stopped) = (
        json!({"created": true, "printableStatus": "Running"}),
        json!({"printableStatus": "Stopped"}),
    );
    let starting = with(stopped.clone(), json!({"runStrategy": "Halted"}));
    let rows = [
        ("old", json!({"running": true}), &running, "Always"),
        ("old-off", json!({"running": false}), &stopped, "Halted"),
        (
            "always",
            json!({"runStrategy": "Always"}),
            &running,
            "Always",
        ),
        (
            "halted",
            json!({"runStrategy": "Halted"}),
            &stopped,
            "Halted",
        ),
        (
            "rerun",
            json!({"runStrategy": "RerunOnFailure"}),
            &running,
            "RerunOnFailure",
        ),
        (
            "starting",
            json!({"runStrategy": "RerunOnFailure"}),
            &starting,
            "RerunOnFailure",
        ),
        (
            "shut-down",
            json!({"runStrategy": "RerunOnFailure"}),
            &stopped,
            "Halted",
        ),
        (
            "manual",
            json!({"runStrategy": "Manual"}),
            &running,
            "Manual",
        ),
        (
            "manual-off",
            json!({"runStrategy": "Manual"}),
            &stopped,
            "Manual",
        ),
    ];
    let (source, destination) = (
        Site::with(&[definition("kubevirt.io", MACHINE)]),
        Site::empty(),
    );
    for (name, spec, status, _) in &rows {
        source.add(&[machine(name, spec.clone(), Value::clone(status))]);
    }
    migrate(&source, &destination, &blue());
    for (name, ..) in &rows {
        assert_eq!(
            destination.read(MACHINE, name)["spec"],
            json!({"runStrategy": "Halted"}),
            "{name}"
        );
    }
    assert_eq!(
        mark(&destination.read(MACHINE, "old"), "spec.runStrategy"),
        "Always,Halted"
    );
    destination.scale(&START);
    for (name, .., strategy) in &rows {
        assert_eq!(
            destination.read(MACHINE, name)["spec"],
            json!({"runStrategy": strategy}),
            "{name}"
        );
    }
    let mut starts = destination.requests();
    starts.retain(|it| it.group == "subresources.kubevirt.io");
    assert_eq!(Vec::from_iter(starts.iter().map(|it| &it.name)), ["manual"]);
}

#[test]
fn a_machine_uses_its_disks_at_the_destination_and_comes_back_as_it_was() {
    let disk = json!({"name": "root", "dataVolume": {"name": "data"}});
    let spec = json!({
        "running": true,
        "instancetype": {"name": "small", "revisionName": "small-1"},
        "dataVolumeTemplates": [{"metadata": {"name": "data"}}],
        "template": {"spec": {"volumes": [disk]}},
    });
    let (source, destination) = failed_over(&[
        definition("kubevirt.io", MACHINE),
        machine("vm", spec.clone(), json!({})),
    ]);
    assert_eq!(
        source.read(MACHINE, "vm")["spec"],
        with(spec.clone(), json!({"running": false}))
    );
    let claimed = json!({"name": "root", "persistentVolumeClaim": {"claimName": "data"}});
    assert_eq!(
        destination.read(MACHINE, "vm")["spec"],
        json!({"runStrategy": "Always", "instancetype": {"name": "small"}, "template": {"spec": {"volumes": [claimed]}}})
    );

    let added = json!({"name": "scratch", "emptyDisk": {"capacity": "1Gi"}});
    destination.change(
        MACHINE,
        "vm",
        json!({"spec": {"template": {"spec": {"volumes": [added, claimed]}}}}),
    );
    destination.scale(&STOP);
    fail_back(&destination, &source, &blue());
    source.scale(&START);
    assert_eq!(
        source.read(MACHINE, "vm")["spec"],
        with(
            spec,
            json!({"template": {"spec": {"volumes": [added, disk]}}})
        )
    );
}
