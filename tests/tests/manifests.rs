//! The Kubernetes manifests, the Helm chart and the examples agree with each other and with the programs.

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
fn the_only_wildcard_right_is_to_list_and_each_of_the_operator_has_its_reason() {
    let objects = installed();
    let wildcards: Vec<&Value> = (objects.iter())
        .flat_map(|object| each(&object["rules"]))
        .filter(|rule| rule.to_string().contains('*'))
        .collect();
    let listing = json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]});
    assert_eq!(wildcards, [&listing]);
    for name in ["operator", "pair", "applications"] {
        let text = text(&manifests().join(format!("{name}-rbac.yaml")));
        for (before, line) in text.lines().zip(text.lines().skip(1)) {
            let is_rule = line.starts_with("  - apiGroups:");
            assert!(!is_rule || before.starts_with("  # "), "{name}: {line}");
        }
    }
}

#[test]
fn each_shipped_kind_has_its_rights_and_is_documented() {
    let role = &documents(&manifests().join("applications-rbac.yaml"))[0];
    let page = text(&workspace().join("docs/kubernetes/custom-kinds.md"));
    let shipped = text(&workspace().join("kubernetes/operator/applications/src/shipped.rs"));
    let mut checked = 0;
    for row in shipped.lines().filter(|line| line.starts_with("    (")) {
        let quoted: Vec<&str> = row.split('"').skip(1).step_by(2).collect();
        let (group, kind) = (quoted[0], quoted[2]);
        let singular = kind.to_lowercase();
        let plural = match singular.strip_suffix('y') {
            Some(stem) if !stem.ends_with('a') => format!("{stem}ies"),
            _ => format!("{singular}s"),
        };
        let is_granted = each(&role["rules"]).any(|rule| {
            words(&rule["apiGroups"]) == [group]
                && words(&rule["resources"]).contains(&plural.as_str())
                && words(&rule["verbs"]) == ["get", "list", "create", "update", "delete"]
        });
        assert!(is_granted, "no rule for {plural}.{group}");
        assert!(page.contains(group), "{group}");
        assert!(page.contains(kind), "{kind}");
        checked += 1;
    }
    assert!(checked > 0);
}

#[test]
fn an_update_of_the_controller_needs_no_spare_machine() {
    let controller = &documents(&manifests().join("controller.yaml"))[0];
    let limits = json!({"maxSurge": 0, "maxUnavailable": "100%"});
    assert_eq!(controller["spec"]["strategy"]["rollingUpdate"], limits);
}

#[test]
fn openshift_allows_each_pod_the_host_access_and_volumes_that_it_uses() {
    let constraints = documents(&manifests().join("openshift/constraints.yaml"));
    let objects = installed();
    let pods: Vec<&Value> = (objects.iter())
        .filter_map(|object| object.pointer("/spec/template/spec"))
        .collect();
    assert_eq!(pods.len(), constraints.len());
    for pod in pods {
        let account = pod["serviceAccountName"].as_str().unwrap();
        let user = format!("system:serviceaccount:isthmus-system:{account}");
        let allowed = constraints.iter().find(|one| one["users"][0] == user);
        let allowed = allowed.unwrap();
        let is_privileged = each(&pod["containers"])
            .any(|container| container["securityContext"]["privileged"] == true);
        for (field, is_used) in [
            ("allowHostNetwork", pod["hostNetwork"] == true),
            ("allowHostPID", pod["hostPID"] == true),
            ("allowHostIPC", pod["hostIPC"] == true),
            ("allowPrivilegedContainer", is_privileged),
        ] {
            assert_eq!(allowed[field], is_used, "{account}: {field}");
        }
        // Kubernetes adds a projected volume for the account's token.
        let mut used = BTreeSet::from(["projected"]);
        for volume in each(&pod["volumes"]) {
            used.extend(volume.as_object().unwrap().keys().map(String::as_str));
        }
        used.remove("name");
        assert_eq!(words(&allowed["volumes"]), Vec::from_iter(used));
        if let Some(user) = pod.pointer("/securityContext/runAsUser") {
            assert_eq!(allowed["runAsUser"]["uid"], *user, "{account}");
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

/// Each option's folder and its value in the chart, in the order of installation.
const OPTIONS: [(&str, &str); 5] = [
    ("snapshots", "snapshots"),
    ("group-snapshots", "groupSnapshots"),
    ("changed-blocks", "changedBlocks"),
    ("csi-addons", "csiAddons"),
    ("ramen", "ramen"),
];

fn optional(path: &str) -> PathBuf {
    manifests().join("optional").join(path)
}

/// The objects and pod patches of all options.
fn optional_objects() -> Vec<Value> {
    (OPTIONS.iter())
        .flat_map(|(folder, _)| yaml_files(&optional(folder)))
        .filter(|file| !file.ends_with("kustomization.yaml"))
        .flat_map(|file| documents(&file))
        .collect()
}

/// The arguments of all containers of a workload or a patch.
fn pod_arguments(object: &Value) -> Vec<&str> {
    each(&object["spec"]["template"]["spec"]["containers"])
        .flat_map(|container| words(&container["args"]))
        .collect()
}

#[test]
fn each_option_is_off_by_default_and_lists_all_its_files() {
    let base = manifests().join("kustomization.yaml");
    assert!(documents(&base)[0]["components"].is_null());
    let values = &documents(&chart().join("values.yaml"))[0];
    let template = text(&chart().join("templates/_options.tpl"));
    assert_eq!(fs::read_dir(optional("")).unwrap().count(), OPTIONS.len());
    for (name, value) in OPTIONS {
        assert!(text(&base).contains(&format!("  # - optional/{name}\n")));
        assert_eq!(values[value]["enabled"], false, "{value}");
        assert!(template.contains(&format!("\"{value}\"")), "{value}");

        let folder = optional(name);
        let component = &documents(&folder.join("kustomization.yaml"))[0];
        let mut names = words(&component["resources"]);
        names.extend(each(&component["patches"]).filter_map(|patch| patch["path"].as_str()));
        names.push("kustomization.yaml");
        let listed: BTreeSet<PathBuf> = names.iter().map(|file| folder.join(file)).collect();
        assert_eq!(listed, yaml_files(&folder));
    }
}

#[test]
fn the_options_refer_only_to_objects_that_exist_and_have_no_wildcard_rights() {
    let (base, options) = (installed(), optional_objects());
    let check = |objects: &[Value], kind: &Value, name: &Value| {
        let is_it = |object: &Value| object["kind"] == *kind && object["metadata"]["name"] == *name;
        assert!(objects.iter().any(is_it), "there is no {kind} {name}");
    };
    for object in &options {
        assert!(!object["rules"].to_string().contains('*'), "{object}");
        for subject in each(&object["subjects"]) {
            check(&base, &subject["kind"], &subject["name"]);
        }
        if let Some(role) = object.get("roleRef") {
            check(&options, &role["kind"], &role["name"]);
        }
        if object.pointer("/spec/template").is_some() {
            check(&base, &object["kind"], &object["metadata"]["name"]);
        }
    }
    // The csi-addons sidecar fails the calls of a class that names no Secret.
    for class in documents(&optional("ramen/classes.yaml")) {
        let mut parameters = class["spec"]["parameters"].as_object().unwrap().iter();
        let secret = parameters.find(|(key, _)| key.ends_with("-secret-name"));
        check(&options, &json!("Secret"), secret.unwrap().1);
    }
}

#[test]
fn group_snapshots_only_add_a_feature_gate_to_the_snapshotter() {
    let single = documents(&optional("snapshots/controller.yaml"));
    let group = documents(&optional("group-snapshots/controller.yaml"));
    let mut expected = pod_arguments(&single[0]);
    expected.push("--feature-gates=CSIVolumeGroupSnapshot=true");
    assert_eq!(pod_arguments(&group[0]), expected);
}

#[test]
fn the_optional_sidecars_listen_on_host_ports_of_their_own() {
    let objects = optional_objects();
    let mut ports: Vec<&str> = (objects.iter().flat_map(pod_arguments))
        .filter(|word| word.contains("port=") || word.starts_with("--http-endpoint="))
        .map(|word| word.rsplit(['=', ':']).next().unwrap())
        .collect();
    ports.sort_unstable();
    // Isthmus's own programs use 9440 to 9454.
    assert_eq!(ports, ["9460", "9461", "9462", "9463"]);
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
                let others = Some(&schema["additionalProperties"]).filter(|it| it.is_object());
                let inner = schema["properties"].get(name).or(others);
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
    let is_one_of = each(&schema["type"]).any(|it| it == kind);
    assert!(schema["type"] == kind || is_one_of, "{value}");
}

/// Ramen expands no templates, Velero's mover has its claim in another namespace, and the csi-addons sidecar reads the stage Secret.
#[test]
fn the_encrypted_class_names_one_secret_that_the_sidecar_may_read() {
    let class = &documents(&manifests().join("examples/encrypted-class.yaml"))[0]["parameters"];
    let manual = text(&workspace().join("docs/operate/encryption.md"));
    let role = documents(&optional("csi-addons/rbac.yaml")).remove(2);
    let rule = each(&role["rules"]).find(|it| words(&it["resources"]) == ["secrets"]);
    for call in ["stage", "publish"] {
        let [name, namespace] = ["name", "namespace"].map(|it| {
            let key = format!("csi.storage.k8s.io/node-{call}-secret-{it}");
            let value = class[&key].as_str().unwrap();
            assert!(manual.contains(&format!("{key}: {value}\n")), "{key}");
            value
        });
        assert!(words(&rule.unwrap()["resourceNames"]).contains(&name));
        assert_eq!(role["metadata"]["namespace"], namespace);
    }
}

#[test]
fn each_shipped_class_has_a_storage_profile() {
    let names = |file: &str| {
        Vec::from_iter(
            documents(&manifests().join(file))
                .iter()
                .map(|it| it["metadata"]["name"].clone()),
        )
    };
    assert_eq!(
        names("kubevirt/storageprofiles.yaml"),
        names("storageclass.yaml")
    );
}
