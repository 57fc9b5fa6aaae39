//! What objects look like at the destination, and how they are kept up to date.

use crate::manifests::*;
use crate::sites::*;
use isthmus_applications::Error;
use isthmus_applications::copy::{self, Direction, Verb};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
fn objects_arrive_stopped_marked_and_without_what_the_source_assigned() {
    let source = Site::with(&[labelled(
        namespace("blue"),
        json!({"team": "a", "field.cattle.io/projectId": "p"}),
    )]);
    let owner = source.add(&[cron("hourly", false)]);
    let extras = json!({"finalizers": ["example.com/hold"], "annotations": {"note": "kept", "deployment.kubernetes.io/revision": "7"}});
    let token =
        json!({"type": "kubernetes.io/service-account-token", "data": {"token": "c2VjcmV0"}});
    let balanced = json!({"type": "LoadBalancer", "loadBalancerIP": "192.0.2.1", "ports": [{"port": 80, "nodePort": 30080}]});
    source.add(&[
        with(
            workload("Deployment", "web", 3),
            json!({"metadata": extras, "status": {"replicas": 3}}),
        ),
        annotated(
            workload("StatefulSet", "stopped", 0),
            "stork.libopenstorage.org/migrationReplicas",
            "2",
        ),
        owned(settings("owned", "1"), &owner),
        service("web", balanced),
        service("headless", json!({"clusterIP": "None"})),
        annotated(
            object("v1", "Secret", "token", token),
            "kubernetes.io/service-account.name",
            "app",
        ),
        job("once", None),
        webhook("ValidatingWebhookConfiguration", "check", "blue"),
    ]);
    source
        .create(&object(RBAC, "Role", "odd name?", json!({})))
        .unwrap();
    let destination = Site::empty();
    let planned = wait(copy::plan(
        &route(&source, &destination, Direction::Forward),
        &blue(),
    ))
    .unwrap();
    assert_eq!(destination.writes(), 0);
    let changes = migrate(&source, &destination, &blue());
    assert_eq!(changes, planned);
    assert_eq!(said(&changes, "deployment blue/web"), "replicas 3 -> 0");
    assert_eq!(
        said(&changes, "service blue/web"),
        "clusterIP cleared; loadBalancerIP cleared"
    );

    const MARK: &str = "stork.libopenstorage.org~1";
    for (kind, name, place, expected) in [
        ("Namespace", "blue", "/metadata/labels/team", json!("a")),
        (
            "Namespace",
            "blue",
            "/metadata/labels/field.cattle.io~1projectId",
            Value::Null,
        ),
        ("Deployment", "web", "/spec/replicas", json!(0)),
        (
            "Deployment",
            "web",
            "/metadata/labels/@migrated",
            json!("true"),
        ),
        (
            "Deployment",
            "web",
            "/metadata/annotations/@migrationReplicas",
            json!("3"),
        ),
        (
            "Deployment",
            "web",
            "/metadata/annotations/note",
            json!("kept"),
        ),
        (
            "Deployment",
            "web",
            "/metadata/annotations/deployment.kubernetes.io~1revision",
            Value::Null,
        ),
        ("Deployment", "web", "/metadata/finalizers", Value::Null),
        (
            "StatefulSet",
            "stopped",
            "/metadata/annotations/@migrationReplicas",
            json!("2"),
        ),
        ("CronJob", "hourly", "/spec/suspend", json!(true)),
        (
            "ConfigMap",
            "owned",
            "/metadata/ownerReferences",
            Value::Null,
        ),
        (
            "ConfigMap",
            "owned",
            "/metadata/annotations/@migrated",
            json!("true"),
        ),
        (
            "ConfigMap",
            "owned",
            "/metadata/annotations/@migrationName",
            json!("move"),
        ),
        (
            "ConfigMap",
            "owned",
            "/metadata/annotations/@migrationNamespace",
            json!("blue"),
        ),
        ("Service", "web", "/spec/loadBalancerIP", Value::Null),
        ("Service", "web", "/spec/ports/0/nodePort", json!(30080)),
        ("Service", "headless", "/spec/clusterIP", json!("None")),
        ("Secret", "token", "/data/token", Value::Null),
        ("Job", "once", "/spec/suspend", json!(false)),
        (
            "ValidatingWebhookConfiguration",
            "check",
            "/webhooks/0/failurePolicy",
            json!("Ignore"),
        ),
    ] {
        let copy = destination.read(kind, name);
        let found = copy
            .pointer(&place.replace('@', MARK))
            .unwrap_or(&Value::Null);
        assert_eq!(*found, expected, "{kind} {name} {place}");
    }
    let copy = destination.read("ConfigMap", "owned");
    assert!(
        mark(&copy, "resource-hash")
            .as_str()
            .unwrap()
            .parse::<u64>()
            .is_ok()
    );
    assert_eq!(
        mark(&copy, "migrationTime").as_str().unwrap().len(),
        "2006-01-02-150405".len()
    );
    let job = destination.read("Job", "once").to_string();
    assert!(
        !job.contains(uid(&source.read("Job", "once")).as_str().unwrap()),
        "{job}"
    );

    let writes = destination.writes();
    let again = migrate(&source, &destination, &blue());
    assert!(
        again.iter().all(|change| change.verb == Verb::Unchanged),
        "{again:?}"
    );
    assert_eq!(
        named(&again, Verb::Unchanged),
        named(&changes, Verb::Create)
    );
    assert_eq!(destination.writes(), writes);
}

#[test]
fn changes_arrive_in_place_and_drift_is_put_back() {
    let secret = object("v1", "Secret", "password", json!({"data": {"key": "b2xk"}}));
    let source = Site::with(&[
        workload("Deployment", "web", 3),
        service("web", json!({})),
        secret,
    ]);
    let destination = Site::empty();
    migrate(&source, &destination, &blue());
    let first = destination.change(
        "Deployment",
        "web",
        json!({"metadata": {"finalizers": ["example.com/hold"]}}),
    );
    for replicas in [5, 3] {
        source.change("Deployment", "web", json!({"spec": {"replicas": replicas}}));
        assert_eq!(
            named(&migrate(&source, &destination, &blue()), Verb::Update),
            ["deployment blue/web"]
        );
        assert_eq!(
            *mark(&destination.read("Deployment", "web"), "migrationReplicas"),
            replicas.to_string()
        );
    }

    let address = destination.read("Service", "web")["spec"]["clusterIP"].clone();
    destination.change(
        "Deployment",
        "web",
        json!({"spec": {"replicas": 3, "minReadySeconds": 9}}),
    );
    source.change("Service", "web", json!({"spec": {"ports": [{"port": 81}]}}));
    source.change("Secret", "password", json!({"data": {"key": "bmV3"}}));
    let changes = migrate(&source, &destination, &blue());
    assert_eq!(said(&changes, "secret blue/password"), "changed: data.key");
    assert_eq!(
        destination.read("Secret", "password")["data"]["key"],
        "bmV3"
    );
    let (web, service) = (
        destination.read("Deployment", "web"),
        destination.read("Service", "web"),
    );
    assert_eq!((uid(&web), &web["spec"]), (uid(&first), &first["spec"]));
    assert_eq!(
        web["metadata"]["finalizers"],
        first["metadata"]["finalizers"]
    );
    assert_eq!(
        (
            &service["spec"]["clusterIP"],
            &service["spec"]["ports"][0]["port"]
        ),
        (&address, &json!(81))
    );

    migrate(
        &source,
        &destination,
        &selection(json!({"startApplications": true})),
    );
    let web = destination.read("Deployment", "web");
    assert_eq!(
        (&web["spec"]["replicas"], mark(&web, "migrationReplicas")),
        (&json!(3), &Value::Null)
    );
    migrate(&source, &destination, &blue());
    assert_eq!(destination.read("Deployment", "web")["spec"]["replicas"], 0);
}

#[test]
fn a_service_keeps_its_addresses_on_request() {
    let balanced = |name| {
        service(
            name,
            json!({"type": "LoadBalancer", "loadBalancerIP": "192.0.2.1"}),
        )
    };
    let asks = annotated(
        balanced("asks"),
        "stork.libopenstorage.org/skip-modify-resource",
        "true",
    );
    for (object, name, spec) in [
        (asks, "asks", json!({})),
        (balanced("all"), "all", json!({"skipServiceUpdate": true})),
    ] {
        let (source, destination) = (Site::with(&[object]), Site::empty());
        let forward = route(&source, &destination, Direction::Forward);
        let changes = run(&forward, &selection(spec)).unwrap();
        // The destination has another range, and so names the address that it was asked for.
        let address = source.read("Service", name)["spec"]["clusterIP"].take();
        let error = said(&changes, &format!("service blue/{name}"));
        assert!(error.contains(address.as_str().unwrap()), "{error}");
    }
}

#[test]
fn an_object_is_made_again_only_if_it_must_and_can_be() {
    let fixed = |value| with(settings("fixed", value), json!({"immutable": true}));
    let port = |name, port: u32| {
        service(
            name,
            json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]}),
        )
    };
    let source = Site::with(&[fixed("1"), service("db", json!({})), port("web", 30001)]);
    let destination = Site::with(&[port("theirs", 30002)]);
    migrate(&source, &destination, &blue());
    source.erase("ConfigMap", "fixed");
    source.erase("Service", "db");
    source.add(&[
        fixed("2"),
        service("db", json!({"clusterIP": "None"})),
        port("web", 30002),
    ]);
    let web = destination.read("Service", "web");
    let forward = route(&source, &destination, Direction::Forward);

    let full = destination.fail(403, |request| request.verb == "create");
    assert_eq!(errors(&run(&forward, &blue()).unwrap()).len(), 3);
    assert_eq!(destination.read("ConfigMap", "fixed")["data"]["key"], "1");
    drop(full);

    let changes = run(&forward, &blue()).unwrap();
    assert_eq!(errors(&changes).len(), 1, "{changes:?}");
    assert!(said(&changes, "service blue/web").contains("already allocated"));
    assert_eq!(destination.read("Service", "web"), web);
    assert_eq!(destination.read("ConfigMap", "fixed")["data"]["key"], "2");
    assert_eq!(
        destination.read("Service", "db")["spec"]["clusterIP"],
        "None"
    );
}

#[test]
fn what_the_destination_has_of_its_own_is_merged_or_left() {
    let app = |secret: &str| {
        let account = object(
            "v1",
            "ServiceAccount",
            "app",
            json!({"imagePullSecrets": [{"name": secret}]}),
        );
        annotated(account, secret, "yes")
    };
    let role = |verb: &str| {
        global(
            RBAC,
            "ClusterRole",
            "reader",
            json!({"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": [verb]}]}),
        )
    };
    let binding = |subjects: &[Value]| {
        global(
            RBAC,
            "ClusterRoleBinding",
            "readers",
            grant("reader", subjects),
        )
    };
    let source = Site::with(&[
        app("ours"),
        role("delete"),
        binding(&[account("blue", "app"), account("red", "app")]),
    ]);
    let destination = Site::with(&[
        app("theirs"),
        role("get"),
        binding(&[account("green", "app")]),
    ]);
    let changes = migrate(&source, &destination, &blue());
    assert_eq!(named(&changes, Verb::Skip), ["clusterrole reader"]);
    assert_eq!(
        destination.read("ClusterRole", "reader")["rules"][0]["verbs"][0],
        "get"
    );
    let merged = destination.read("ServiceAccount", "app");
    assert_eq!(
        merged["imagePullSecrets"],
        json!([{"name": "theirs"}, {"name": "ours"}])
    );
    assert_eq!(
        ["ours", "theirs"].map(|key| merged["metadata"]["annotations"][key].clone()),
        ["yes", "yes"]
    );
    let shared = destination.read("ClusterRoleBinding", "readers");
    assert_eq!(
        shared["subjects"],
        json!([account("blue", "app"), account("green", "app")])
    );
    assert!(mark(&shared, "migrated").is_null());
    let writes = destination.writes();
    migrate(&source, &destination, &blue());
    assert_eq!(destination.writes(), writes);
}

#[test]
fn cluster_scoped_objects_take_the_admin_connection() {
    let source = Site::with(&[
        class(true),
        volume("data"),
        claim("data"),
        settings("plain", ""),
    ]);
    let destination = Site::with(&[
        object("v1", "ServiceAccount", "tenant", json!({})),
        global(
            RBAC,
            "ClusterRole",
            "all",
            json!({"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}),
        ),
        object(
            RBAC,
            "RoleBinding",
            "tenant",
            grant("all", &[account("blue", "tenant")]),
        ),
    ]);
    let file = destination.kubeconfig_for("blue", "tenant");
    let mut forward = route(&source, &destination, Direction::Forward);
    forward.to = wait(isthmus_resources::Cluster::open(Some(&file), None)).unwrap();
    assert_eq!(run(&forward, &blue()).unwrap_err().code(), Some(403));
    forward.to_admin = Some(destination.cluster.clone());
    assert_eq!(errors(&run(&forward, &blue()).unwrap()), [""; 0]);
    assert!(
        destination.has("PersistentVolume", "pv-data") && destination.has("ConfigMap", "plain")
    );
}

#[test]
fn nothing_is_written_where_the_application_runs() {
    let source = Site::with(&[workload("Deployment", "web", 3), settings("plain", "1")]);
    let destination = Site::empty();
    migrate(&source, &destination, &blue());

    let writes = source.writes();
    let wrong_way = run(&route(&destination, &source, Direction::Forward), &blue()).unwrap_err();
    assert!(
        wrong_way.to_string().contains("is the original"),
        "{wrong_way}"
    );
    assert_eq!(source.writes(), writes);

    destination.scale(&START);
    source.add(&[settings("plain", "2")]);
    let (forward, writes) = (
        route(&source, &destination, Direction::Forward),
        destination.writes(),
    );
    for selection in [
        blue(),
        selection(json!({"excludeResourceTypes": ["Deployment"]})),
    ] {
        assert!(matches!(run(&forward, &selection), Err(Error::Refused(_))));
        assert!(matches!(
            wait(copy::plan(&forward, &selection)),
            Err(Error::Refused(_))
        ));
    }
    assert_eq!(destination.writes(), writes);
    destination.scale(&STOP);
    assert_eq!(
        named(&migrate(&source, &destination, &blue()), Verb::Update),
        ["configmap blue/plain"]
    );
}

#[test]
fn a_workload_that_is_started_during_a_migration_stays_as_it_is() {
    static IS_HELD: AtomicBool = AtomicBool::new(false);
    let source = Site::with(&[workload("Deployment", "web", 3)]);
    let destination = Site::empty();
    migrate(&source, &destination, &blue());
    source.add(&[workload("Deployment", "web", 5), settings("new", "")]);
    // Settings are written after both clusters were read, and before workloads.
    let held = destination.hang(|request| {
        let is_chosen = request.resource == "configmaps" && request.is_write();
        IS_HELD.fetch_or(is_chosen, Ordering::SeqCst);
        is_chosen
    });
    let forward = route(&source, &destination, Direction::Forward);
    let late = std::thread::spawn(move || run(&forward, &blue()));
    while !IS_HELD.load(Ordering::SeqCst) && !late.is_finished() {
        std::thread::yield_now();
    }
    destination.scale(&START);
    let started = destination.read("Deployment", "web");
    drop(held);
    assert!(matches!(late.join().unwrap(), Err(Error::Refused(_))));
    assert_eq!(destination.read("Deployment", "web"), started);
}
