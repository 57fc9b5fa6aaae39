//! Which objects are taken.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::copy::{self, Direction, Verb};
use isthmus_applications::{DRIVER, Selection};
use serde_json::{Value, json};

fn taken(source: &Site, destination: &Site, selection: &Selection) -> Vec<String> {
    let route = route(source, destination, Direction::Forward);
    named(
        &wait(copy::plan(&route, selection)).expect("a plan"),
        Verb::Create,
    )
}

/// Of the objects, exactly those marked true are taken.
#[track_caller]
fn check(source: &Site, rows: &[(bool, Value)], spec: Value) {
    let mut expected = Vec::new();
    for (is_taken, object) in rows {
        source.add(std::slice::from_ref(object));
        let [kind, namespace, name] =
            ["/kind", "/metadata/namespace", "/metadata/name"].map(|place| {
                object
                    .pointer(place)
                    .and_then(Value::as_str)
                    .unwrap_or_default()
            });
        let name = format!("{} {namespace}/{name}", kind.to_lowercase()).replace(" /", " ");
        expected.extend(is_taken.then_some(name));
    }
    expected.sort();
    assert_eq!(taken(source, &Site::empty(), &selection(spec)), expected);
}

fn stork(base: Value, name: &str) -> Value {
    annotated(base, &format!("stork.libopenstorage.org/{name}"), "true")
}

#[test]
fn each_namespaced_kind_has_its_rule() {
    let core = |kind, name, fields| object("v1", kind, name, fields);
    let secret = |name| core("Secret", name, json!({}));
    let pulls = |name, secret: &str| {
        core(
            "ServiceAccount",
            name,
            json!({"imagePullSecrets": [{"name": secret}]}),
        )
    };
    let endpoints = |name, address| {
        let subset = json!({"addresses": [with(json!({"ip": "10.9.9.9"}), address)], "ports": [{"port": 80}]});
        core("Endpoints", name, json!({"subsets": [subset]}))
    };
    let of_pod = json!({"targetRef": {"kind": "Pod", "name": "one"}});
    let network =
        |kind, name, spec| object("networking.k8s.io/v1", kind, name, json!({"spec": spec}));
    let policy = |name, rules| {
        network(
            "NetworkPolicy",
            name,
            with(json!({"podSelector": {}}), rules),
        )
    };
    let range = json!([{"ipBlock": {"cidr": "10.0.0.0/8"}}]);
    let binding = |name| {
        object(
            RBAC,
            "RoleBinding",
            name,
            grant("missing", &[account("blue", "app")]),
        )
    };
    let backend = json!({"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}});
    let limits = json!({"spec": {"limits": [{"type": "Container", "max": {"cpu": "1"}}]}});
    let rows = [
        (true, workload("Deployment", "web", 1)),
        (true, workload("StatefulSet", "db", 1)),
        (true, workload("ReplicaSet", "bare", 1)),
        (true, daemons("agent", None)),
        (true, cron("hourly", false)),
        (false, job("once", None)),
        (true, settings("plain", "")),
        (false, settings("kube-root-ca.crt", "")),
        (false, settings("openshift-service-ca.crt", "")),
        (false, stork(settings("skipped", ""), "skip-resource")),
        (false, stork(settings("skipped-of-old", ""), "skipresource")),
        (
            true,
            annotated(
                settings("not-skipped", ""),
                "stork.libopenstorage.org/skip-resource",
                "false",
            ),
        ),
        (
            false,
            with(
                settings("elsewhere", ""),
                json!({"metadata": {"namespace": "default"}}),
            ),
        ),
        (true, secret("default-password")),
        (false, secret("builder-dockercfg-a")),
        (false, secret("builder-token-a")),
        (false, secret("default-dockercfg-a")),
        (false, secret("default-token-a")),
        (false, secret("deployer-dockercfg-a")),
        (false, secret("deployer-token-a")),
        (true, core("ServiceAccount", "app", json!({}))),
        (true, pulls("default", "registry")),
        (false, pulls("builder", "builder-dockercfg-a")),
        (false, core("ServiceAccount", "deployer", json!({}))),
        (false, pod("one", None)),
        (true, service("web", json!({"selector": {"app": "web"}}))),
        (false, service("kubernetes", json!({}))),
        (true, endpoints("outside", json!({}))),
        (false, endpoints("kubernetes", json!({}))),
        (false, endpoints("web", json!({}))),
        (false, endpoints("of-pods", of_pod.clone())),
        (true, stork(endpoints("wanted", of_pod), "include-resource")),
        (
            false,
            labelled(
                endpoints("headless", json!({})),
                json!({"service.kubernetes.io/headless": ""}),
            ),
        ),
        (true, object(RBAC, "Role", "reader", json!({}))),
        (false, object(RBAC, "Role", "system:own", json!({}))),
        (true, binding("readers")),
        (false, binding("system:image-pullers")),
        (true, binding("system:openshift:scc:anyuid")),
        (true, network("Ingress", "web", backend)),
        (true, policy("closed", json!({}))),
        (
            false,
            policy("from-range", json!({"ingress": [{"from": range}]})),
        ),
        (
            false,
            policy("to-range", json!({"egress": [{"to": range}]})),
        ),
        (
            true,
            object(
                "policy/v1",
                "PodDisruptionBudget",
                "web",
                json!({"spec": {"minAvailable": 1}}),
            ),
        ),
        (true, core("ResourceQuota", "quota", json!({}))),
        (
            false,
            core("ResourceQuota", "gke-resource-quotas", json!({})),
        ),
        (true, core("LimitRange", "limits", limits)),
    ];
    check(&Site::with(&[]), &rows, json!({}));
}

#[test]
fn cluster_scoped_objects_are_taken_if_the_namespace_uses_them() {
    let role = |name| global(RBAC, "ClusterRole", name, json!({}));
    let binding =
        |name, role, subject| global(RBAC, "ClusterRoleBinding", name, grant(role, &[subject]));
    let priority = |name| {
        global(
            "scheduling.k8s.io/v1",
            "PriorityClass",
            name,
            json!({"value": 5}),
        )
    };
    let urgent = |name, class: &str| {
        with(
            workload("Deployment", name, 1),
            json!({"spec": {"template": {"spec": {"priorityClassName": class}}}}),
        )
    };
    let ours = account("blue", "app");
    let rows = [
        (true, role("granted")),
        (true, binding("by-account", "granted", ours.clone())),
        (
            true,
            binding(
                "by-user",
                "granted",
                json!({"kind": "User", "name": "system:serviceaccount:blue:app"}),
            ),
        ),
        (
            true,
            binding(
                "by-group",
                "view",
                json!({"kind": "Group", "name": "system:serviceaccounts:blue"}),
            ),
        ),
        (false, role("system:granted")),
        (false, binding("system:ours", "system:granted", ours)),
        (false, role("foreign")),
        (false, binding("foreign", "foreign", account("red", "app"))),
        (true, role("granted-within")),
        (
            true,
            object(RBAC, "RoleBinding", "within", grant("granted-within", &[])),
        ),
        (true, priority("named")),
        (true, urgent("web", "named")),
        (false, priority("unnamed")),
        (false, priority("openshift-user-critical")),
        (true, urgent("critical", "openshift-user-critical")),
        (
            true,
            webhook("ValidatingWebhookConfiguration", "ours", "blue"),
        ),
        (
            true,
            webhook("MutatingWebhookConfiguration", "ours", "blue"),
        ),
        (
            false,
            webhook("MutatingWebhookConfiguration", "theirs", "red"),
        ),
    ];
    check(&Site::with(&[]), &rows, json!({}));
}

#[test]
fn what_an_owner_makes_again_is_left_out() {
    let source = Site::with(&[object("v1", "ServiceAccount", "default", json!({}))]);
    let (web, holder) = (workload("Deployment", "web", 1), pod("one", None));
    let skipped = stork(settings("skipped", ""), "skip-resource");
    let [owner, one, absent] =
        [&web, &holder, &skipped].map(|object| source.add(std::slice::from_ref(object)));
    let mut rows = vec![
        (true, web),
        (false, owned(workload("ReplicaSet", "web-1", 1), &owner)),
        (true, owned(settings("not-made-again", ""), &owner)),
        (true, owned(service("of-skipped", json!({})), &absent)),
        (
            true,
            stork(
                owned(service("opted-out", json!({})), &owner),
                "skip-owner-ref-check",
            ),
        ),
    ];
    let checked = [
        owned(service("made", json!({})), &owner),
        owned(workload("StatefulSet", "made", 1), &owner),
        owned(object("v1", "ServiceAccount", "made", json!({})), &owner),
        owned(object(RBAC, "Role", "made", json!({})), &owner),
        owned(settings("lock", ""), &one),
    ];
    for is_ignored in [false, true] {
        rows.truncate(5);
        rows.extend(checked.iter().map(|object| (is_ignored, object.clone())));
        check(
            &source,
            &rows,
            json!({"ignoreOwnerReferencesCheck": is_ignored}),
        );
    }
}

#[test]
fn options_narrow_and_widen_the_selection() {
    let range = json!({"spec": {"podSelector": {}, "ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}]}});
    let source = Site::with(&[
        labelled(settings("both", ""), json!({"app": "a", "tier": "b"})),
        labelled(workload("Deployment", "one", 1), json!({"app": "a"})),
        labelled(claim("data"), json!({"tier": "b"})),
        labelled(volume("data"), json!({"app": "a"})),
        job("once", None),
        object("networking.k8s.io/v1", "NetworkPolicy", "range", range),
    ]);
    let destination = Site::empty();
    for (spec, expected) in [
        (json!({}), "both one pv-data data"),
        (json!({"selectors": {"app": "a"}}), "both one"),
        (json!({"selectors": {"tier": "b"}}), "both pv-data data"),
        (json!({"selectors": {"app": "a", "tier": "b"}}), "both"),
        (
            json!({"excludeSelectors": {"tier": "b", "other": "c"}}),
            "one",
        ),
        (
            json!({"excludeResourceTypes": ["DEPLOYMENT", "configmap"]}),
            "pv-data data",
        ),
        (
            json!({"excludeResourceTypes": ["PersistentVolume"]}),
            "both one data",
        ),
        (json!({"includeResources": false}), "pv-data data"),
        (
            json!({"includeOptionalResourceTypes": ["job"]}),
            "both one once pv-data data",
        ),
        (
            json!({"includeNetworkPolicyWithCIDR": true}),
            "both one range pv-data data",
        ),
    ] {
        let taken = taken(&source, &destination, &selection(spec.clone()));
        let names: Vec<&str> = taken
            .iter()
            .filter_map(|name| name.rsplit([' ', '/']).next())
            .collect();
        assert_eq!(names.join(" "), expected, "{spec}");
    }
    assert_eq!(destination.writes(), 0);
}

#[test]
fn namespaces_are_the_named_and_the_labelled_ones() {
    let source = Site::with(&[
        labelled(namespace("red"), json!({"team": "a"})),
        labelled(namespace("green"), json!({"site": "b"})),
        labelled(namespace("grey"), json!({"team": "b"})),
        namespace("ending"),
    ]);
    source.delete("Namespace", "", "ending").unwrap();
    let spec = json!({"namespaces": ["blue", "red", "gone", "ending"], "namespaceSelectors": {"team": "a", "site": "b"}});
    let mut spec = selection(spec).spec;
    let resolved = wait(Selection::resolve(&source.cluster, &spec, DRIVER)).unwrap();
    assert_eq!(resolved.namespaces, ["blue", "green", "red"]);
    spec.skip_deleted_namespaces = false;
    let refusal = wait(Selection::resolve(&source.cluster, &spec, DRIVER)).unwrap_err();
    assert!(
        refusal
            .to_string()
            .starts_with("namespace gone does not exist"),
        "{refusal}"
    );
}

#[test]
fn many_namespaces_cost_one_paged_list_for_a_kind() {
    let source = Site::with(&[]);
    let names: Vec<String> = (0..10).map(|number| format!("team-{number}")).collect();
    for name in &names {
        source.add(&[namespace(name)]);
    }
    source.add(&[settings("unselected", "")]);
    for number in 0..510 {
        let place = json!({"metadata": {"namespace": names[number % 10]}});
        source
            .create(&with(settings(&format!("n{number}"), ""), place))
            .unwrap();
    }
    let (destination, selection) = (Site::empty(), Selection::everything(names));
    assert_eq!(taken(&source, &destination, &selection).len(), 510);
    let requests = source.requests();
    let lists = requests
        .iter()
        .filter(|request| request.verb == "list" && request.resource == "configmaps");
    assert_eq!(lists.count(), 2);

    let _narrow = source.fail(403, |request| {
        request.resource == "configmaps" && request.namespace.is_empty()
    });
    assert_eq!(taken(&source, &destination, &selection).len(), 510);
}
