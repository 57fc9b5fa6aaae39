//! Registered kinds, and KubeVirt's machines.

use crate::back::failed_over;
use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::Verb;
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
            {"path": "metadata.namespace", "type": "string", "value": "default"},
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
            "Always",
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
