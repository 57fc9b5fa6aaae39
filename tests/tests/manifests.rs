//! The Kubernetes manifests, the Helm chart and the examples agree with each other and with the programs.

#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::binaries::{self, workspace};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn manifests() -> PathBuf {
    workspace().join("deploy/kubernetes")
}

fn chart() -> PathBuf {
    workspace().join("deploy/helm/isthmus")
}

fn text(file: &Path) -> String {
    fs::read_to_string(file).unwrap()
}

fn documents(file: &Path) -> Vec<Value> {
    serde_saphyr::from_multiple(&text(file))
        .unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

fn yaml_files(folder: &Path) -> BTreeSet<PathBuf> {
    (fs::read_dir(folder).unwrap())
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect()
}

fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn words(list: &Value) -> Vec<&str> {
    each(list).map(|word| word.as_str().unwrap()).collect()
}

/// The files that `kubectl apply -k` installs.
fn installed_files() -> BTreeSet<PathBuf> {
    let kustomization = documents(&manifests().join("kustomization.yaml"));
    let names = words(&kustomization[0]["resources"]);
    names.iter().map(|name| manifests().join(name)).collect()
}

fn installed() -> Vec<Value> {
    let files = installed_files();
    files.iter().flat_map(|file| documents(file)).collect()
}

/// The containers that run one of our programs.
fn our_containers() -> Vec<Value> {
    let objects = installed();
    let containers = (objects.iter())
        .flat_map(|object| each(&object["spec"]["template"]["spec"]["containers"]))
        .filter(|container| container["image"] == format!("isthmus-csi:{VERSION}"));
    let containers: Vec<Value> = containers.cloned().collect();
    assert_eq!(containers.len(), 3, "controller, node service and operator");
    containers
}

#[test]
fn the_kustomization_installs_every_file_and_all_that_they_refer_to() {
    let mut files = yaml_files(&manifests());
    files.remove(&manifests().join("kustomization.yaml"));
    assert_eq!(installed_files(), files);

    let objects = installed();
    let check = |kind: &Value, name: &Value| {
        let is_it = |object: &Value| object["kind"] == *kind && object["metadata"]["name"] == *name;
        assert!(objects.iter().any(is_it), "there is no {kind} {name}");
    };
    for object in &objects {
        for reference in each(&object["subjects"]).chain(object.get("roleRef")) {
            check(&reference["kind"], &reference["name"]);
        }
        if let Some(account) = object.pointer("/spec/template/spec/serviceAccountName") {
            check(&json!("ServiceAccount"), account);
        }
    }
}

#[test]
fn no_right_is_a_wildcard_and_each_of_the_operator_has_its_reason() {
    for object in installed() {
        let rules = object["rules"].to_string();
        assert!(!rules.contains('*'), "{}", object["metadata"]["name"]);
    }
    for name in ["operator", "pair", "applications"] {
        let text = text(&manifests().join(format!("{name}-rbac.yaml")));
        for (before, line) in text.lines().zip(text.lines().skip(1)) {
            let is_rule = line.starts_with("  - apiGroups:");
            assert!(!is_rule || before.starts_with("  # "), "{name}: {line}");
        }
    }
}

#[test]
fn the_programs_accept_their_arguments() {
    let operator = text(&manifests().join("operator.yaml"));
    let offered = (operator.lines())
        .filter_map(|line| line.trim().strip_prefix("# - "))
        .filter(|word| word.starts_with("--"));
    let containers = our_containers();
    for container in &containers {
        let mut arguments = words(&container["args"]);
        let program = if words(&container["command"]) == ["isthmus-operator"] {
            arguments.extend(offered.clone());
            binaries::isthmus_operator()
        } else {
            binaries::isthmus_csi()
        };
        // The help comes only if all that stands before it is understood.
        let output = Command::new(program).args(&arguments).arg("-h").output();
        let output = output.unwrap();
        let is_help = String::from_utf8_lossy(&output.stdout).contains("Usage:");
        assert!(is_help, "{arguments:?}: {output:?}");
    }
}

#[test]
fn pods_on_one_machine_listen_on_loopback_ports_of_their_own() {
    // Those of isthmusd's admin API.
    let mut taken = BTreeSet::from([9440, 9441, 9442, 9443]);
    for container in our_containers() {
        let arguments = words(&container["args"]);
        for (flag, address) in (arguments.iter()).filter_map(|word| word.split_once("-listen=")) {
            let port: u16 = address.strip_prefix("127.0.0.1:").unwrap().parse().unwrap();
            assert!(taken.insert(port), "{port} is taken");
            if flag == "--health" {
                let probe = json!({"host": "127.0.0.1", "port": port, "path": "/healthz"});
                assert_eq!(container["livenessProbe"]["httpGet"], probe);
            }
        }
    }
    assert_eq!(taken.len(), 7);
}

#[test]
fn the_chart_renders_the_manifests_themselves() {
    for (link, target) in [("kubernetes", "."), ("crds/crds.yaml", "crds.yaml")] {
        let [link, target] =
            [chart().join(link), manifests().join(target)].map(|path| path.canonicalize().unwrap());
        assert_eq!(link, target);
    }
    let about = &documents(&chart().join("Chart.yaml"))[0];
    assert_eq!([&about["version"], &about["appVersion"]], [VERSION; 2]);

    // What the template names, replaces or leaves without a namespace must be in the manifests.
    let template = text(&chart().join("templates/objects.yaml"));
    let quoted: Vec<&str> = template.split('"').skip(1).step_by(2).collect();
    for file in quoted.iter().filter(|word| word.ends_with(".yaml")) {
        let file = file.trim_start_matches("kubernetes/");
        assert!(manifests().join(file).exists(), "{file}");
    }
    let all: String = installed_files().iter().map(|file| text(file)).collect();
    for replaced in [
        "namespace: isthmus-system",
        "image: isthmus-csi:",
        "/var/lib/kubelet",
    ] {
        assert!(quoted.contains(&replaced), "{replaced}");
        assert!(all.contains(replaced), "{replaced}");
    }
    assert_eq!(
        all.matches("image: isthmus").count(),
        all.matches(&format!("image: isthmus-csi:{VERSION}\n"))
            .count()
    );
}

#[test]
fn the_charts_values_fit_its_schema() {
    let schema = serde_json::from_str(&text(&chart().join("values.schema.json"))).unwrap();
    check_fields(&documents(&chart().join("values.yaml"))[0], &schema);
}

#[test]
fn the_examples_use_only_fields_that_the_definitions_have() {
    let definitions = documents(&manifests().join("crds.yaml"));
    let mut checked = 0;
    for file in yaml_files(&manifests().join("examples")) {
        for mut object in documents(&file) {
            let fields = object.as_object_mut().unwrap();
            let [version, kind, _] =
                ["apiVersion", "kind", "metadata"].map(|key| fields.remove(key).unwrap());
            if version != "stork.libopenstorage.org/v1alpha1" {
                continue;
            }
            let mut specs = definitions.iter().map(|definition| &definition["spec"]);
            let spec = specs.find(|spec| spec["names"]["kind"] == kind).unwrap();
            check_fields(&object, &spec["versions"][0]["schema"]["openAPIV3Schema"]);
            checked += 1;
        }
    }
    assert!(checked > 0);
}

/// Each field of the value is in the schema, with its type.
fn check_fields(value: &Value, schema: &Value) {
    let kind = match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let inner = schema["properties"].get(name);
                check_fields(field, inner.unwrap_or_else(|| panic!("no field {name}")));
            }
            "object"
        }
        Value::Array(items) => {
            for item in items {
                check_fields(item, &schema["items"]);
            }
            "array"
        }
        Value::String(_) => "string",
        Value::Number(_) => "integer",
        Value::Bool(_) => "boolean",
        Value::Null => "null",
    };
    assert_eq!(schema["type"], kind, "{value}");
}
