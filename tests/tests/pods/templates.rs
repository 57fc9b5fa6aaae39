//! What Helm renders from the chart.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Output};
use test_kubernetes::Kubernetes;
use tests::binaries::workspace;

/// By `KIND/NAME`.
type Objects = BTreeMap<String, Value>;

fn helm(verb: &str, values: &str) -> Command {
    let mut command = Command::new(test_kubernetes::programs().join("helm"));
    command.args(format!("{verb} isthmus deploy/helm/isthmus -n isthmus-system").split(' '));
    command.args(values.split_whitespace().flat_map(|it| ["--set", it]));
    command.current_dir(workspace());
    command
}

fn helm_template(values: &str) -> Output {
    helm("template", values).output().unwrap()
}

fn parse(yaml: &str) -> Objects {
    let objects: Vec<Value> = serde_saphyr::from_multiple(yaml).unwrap();
    let key = |it: &Value| format!("{}/{}", it["kind"], it["metadata"]["name"]).replace('"', "");
    objects.into_iter().map(|it| (key(&it), it)).collect()
}

fn render(values: &str) -> Objects {
    let output = helm_template(values);
    assert!(output.status.success(), "{output:?}");
    parse(&String::from_utf8(output.stdout).unwrap())
}

fn pods(objects: &Objects) -> BTreeMap<&str, &Value> {
    let specs = objects.iter().filter_map(|(key, object)| {
        let name = key.split_once("/isthmus-")?.1;
        Some((name, object.pointer("/spec/template/spec")?))
    });
    specs.collect()
}

#[test]
fn by_default_the_nodes_stay_on_the_hosts() {
    let rendered = render("");
    // `helm upgrade --reuse-values` has none of the values that version 0.3 lacks.
    let reused = render("nodes=null pods=null sidecars=null image.pullPolicy=null");
    assert_eq!(reused, rendered);
    let names = Vec::from_iter(pods(&rendered).into_keys());
    assert_eq!(
        names,
        ["csi-controller", "csi-node", "operator", "uninstall"]
    );
    for file in ["controller", "node", "operator"] {
        let file = workspace().join(format!("deploy/kubernetes/{file}.yaml"));
        for (key, object) in parse(&fs::read_to_string(file).unwrap()) {
            assert_eq!(rendered[&key]["spec"], object["spec"], "{key}");
        }
    }
}

#[test]
fn each_role_has_its_own_pods() {
    for (role, expected) in [
        (
            "data",
            "agent check-image csi-controller csi-node devices diskless node operator uninstall",
        ),
        (
            "diskless",
            "agent check-image csi-controller csi-node devices diskless operator uninstall",
        ),
        ("witness", "agent check-image node"),
    ] {
        let rendered = render(&format!("nodes.site=one nodes.role={role}"));
        let names = Vec::from_iter(pods(&rendered).into_keys());
        assert_eq!(names.join(" "), expected);
    }
}

#[test]
fn a_site_is_shared_only_on_request() {
    for is_shared in [false, true] {
        let rendered = render(&format!("nodes.site=one nodes.join.shareSite={is_shared}"));
        let node = pods(&rendered)["node"].to_string();
        assert_eq!(node.contains("--share-site"), is_shared);
    }
}

#[test]
fn kubernetes_never_restarts_a_data_node_or_a_device_pod_by_itself() {
    let rendered = render("nodes.site=one");
    for name in ["node", "devices"] {
        let strategy = &rendered[&format!("DaemonSet/isthmus-{name}")]["spec"]["updateStrategy"];
        assert_eq!(strategy["type"], "OnDelete");
        let refused = helm_template(&format!(
            "nodes.site=one pods.{name}.tolerations[0].key=ours"
        ));
        assert!(String::from_utf8_lossy(&refused.stderr).contains("tolerate every taint"));
    }
}

#[test]
fn a_worker_may_not_read_a_data_nodes_token() {
    let rendered = render("nodes.site=one nodes.join.url=https://a1 nodes.join.token=secret");
    let rules = rendered["Role/isthmus-diskless"]["rules"].as_array();
    let secrets = (rules.unwrap().iter()).filter(|it| it["resources"] == json!(["secrets"]));
    let names = Vec::from_iter(secrets.map(|it| &it["resourceNames"]));
    assert_eq!(names, [&json!(["isthmus-join-diskless"])]);
    let holders = (rendered.iter()).filter(|(_, it)| it.to_string().contains("c2VjcmV0\""));
    assert_eq!(
        Vec::from_iter(holders.map(|it| it.0)),
        ["Secret/isthmus-join"]
    );
}

#[test]
fn the_usual_values_reach_every_pod() {
    let keys = [
        "controller",
        "csiNode",
        "operator",
        "node",
        "diskless",
        "devices",
        "agent",
    ];
    let each = keys
        .map(|key| format!("pods.{key}.priorityClassName=high pods.{key}.resources.limits.cpu=3"));
    let rendered = render(&format!(
        "nodes.site=one image.repository=mirror/isthmus image.tag=next image.pullSecrets={{login}} image.pullPolicy=Never
         sidecars.images.registrar=mirror/registrar sidecars.resources.limits.cpu=1 {}
         pods.controller.tolerations[0].key=ours pods.csiNode.tolerations[0].key=ours pods.operator.tolerations[0].key=ours",
        each.join(" ")
    ));
    for (name, pod) in pods(&rendered) {
        assert_eq!(pod["priorityClassName"], "high", "{name}");
        let tolerations = match name {
            "csi-controller" | "csi-node" | "operator" | "uninstall" => json!([{"key": "ours"}]),
            _ => json!([{"operator": "Exists"}]),
        };
        assert_eq!(pod["tolerations"], tolerations, "{name}");
        assert_eq!(
            pod["imagePullSecrets"],
            json!([{"name": "login"}]),
            "{name}"
        );
        let lists = ["containers", "initContainers"].map(|it| pod[it].as_array());
        for container in lists.into_iter().flatten().flatten() {
            let image = container["image"].as_str().unwrap();
            let is_ours = image == "mirror/isthmus:next";
            assert_eq!(image.contains("isthmus"), is_ours, "{image}");
            assert_eq!(
                container["name"] == "registrar",
                image == "mirror/registrar"
            );
            assert_eq!(container["imagePullPolicy"], "Never", "{image}");
            let cpu = &container["resources"]["limits"]["cpu"];
            assert_eq!(*cpu, if is_ours { 3 } else { 1 }, "{name}: {image}");
        }
    }
}

#[test]
fn an_upgrade_that_would_stop_all_nodes_or_a_workers_volumes_is_refused() {
    let cluster = Kubernetes::start_without_controllers();
    let objects = "
kind: Node
apiVersion: v1
metadata: {name: a3, labels: {kubernetes.io/os: linux, pool: web}}
---
kind: VolumeAttachment
apiVersion: storage.k8s.io/v1
metadata: {name: db}
spec: {attacher: csi.isthmus.dev, nodeName: a3, source: {persistentVolumeName: db}}";
    cluster.apply(objects).unwrap();
    for (values, refusal) in [
        ("nodes.site=one", None),
        ("image.tag=next", Some("would stop all pods")),
        (
            "nodes.site=one nodes.role=diskless",
            Some("all pods of isthmus-node"),
        ),
        (
            "nodes.site=one nodes.role=witness",
            Some("all pods of isthmus-devices"),
        ),
        (
            "nodes.site=one nodes.workerSelector.pool=db",
            Some("leaves out machine a3"),
        ),
        (
            "nodes.site=one nodes.machines={a3}",
            Some("a3 is a worker with volumes"),
        ),
        ("nodes.site=one nodes.workerSelector.pool=web", None),
    ] {
        let mut command = helm(
            "upgrade --install --create-namespace --no-hooks --skip-crds",
            values,
        );
        let output = command
            .arg("--kubeconfig")
            .arg(cluster.direct_kubeconfig())
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            output.status.success(),
            refusal.is_none(),
            "{values}: {said}"
        );
        assert!(
            said.contains(refusal.unwrap_or_default()),
            "{values}: {said}"
        );
    }
}
