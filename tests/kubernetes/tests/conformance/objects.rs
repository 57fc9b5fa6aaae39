//! Rules for objects of every kind.

use crate::steps::{JSON, MAPS, config_map, eventually, refused, version};
use serde_json::{Value, json};
use test_kubernetes::Kubernetes;

pub fn versions_guard_writes(cluster: &Kubernetes) {
    let first = cluster.create(&config_map("one")).unwrap();
    refused(
        cluster.create(&config_map("one")),
        409,
        r#"AlreadyExists (409): configmaps "one" already exists"#,
    );
    refused(cluster.create(&config_map("No_Name")), 422, "metadata.name");
    refused(
        cluster.get("ConfigMap", "blue", "none"),
        404,
        r#"configmaps "none" not found"#,
    );
    let mut homeless = config_map("one");
    homeless["metadata"]["namespace"] = json!("none");
    refused(
        cluster.create(&homeless),
        404,
        r#"namespaces "none" not found"#,
    );
    assert_eq!(
        cluster.replace(&first).unwrap(),
        first,
        "a write that changes nothing"
    );

    let patch = |patch: Value| cluster.patch("ConfigMap", "blue", "one", &patch);
    let second = patch(json!({"data": {"a": null, "b": "2"}})).unwrap();
    assert_eq!(second["data"], json!({"b": "2"}));
    assert_ne!(version(&second), version(&first));
    refused(cluster.replace(&first), 409, "the object has been modified");
    refused(
        patch(json!({"metadata": {"resourceVersion": version(&first)}})),
        409,
        "Conflict",
    );
    refused(
        patch(json!({"metadata": {"labels": {"long": "x".repeat(64)}}})),
        422,
        "metadata.labels",
    );
    let path = format!("{MAPS}/one");
    let tested = json!([{"op": "test", "path": "/data/b", "value": "3"}]);
    refused(
        cluster.send("PATCH", &path, "application/json-patch+json", &tested),
        422,
        "Invalid",
    );
    for preconditions in [
        json!({"uid": "other"}),
        json!({"resourceVersion": version(&first)}),
    ] {
        refused(
            cluster.send(
                "DELETE",
                &path,
                JSON,
                &json!({"preconditions": preconditions}),
            ),
            409,
            "Conflict",
        );
    }

    cluster
        .send("DELETE", &path, JSON, &json!({"dryRun": ["All"]}))
        .unwrap();
    let tried = cluster.send(
        "PUT",
        &format!("{path}?dryRun=All"),
        JSON,
        &config_map("one"),
    );
    assert_eq!(tried.unwrap()["data"], json!({"a": "1"}));
    cluster
        .send(
            "POST",
            &format!("{MAPS}?dryRun=All"),
            JSON,
            &config_map("dry"),
        )
        .unwrap();
    assert_eq!(cluster.get("ConfigMap", "blue", "one").unwrap(), second);
    refused(cluster.get("ConfigMap", "blue", "dry"), 404, "NotFound");

    let made = cluster
        .send(
            "POST",
            MAPS,
            JSON,
            &json!({"metadata": {"generateName": "made-"}}),
        )
        .unwrap();
    assert_eq!(
        made["metadata"]["name"]
            .as_str()
            .unwrap()
            .strip_prefix("made-")
            .unwrap()
            .len(),
        5
    );
    assert_eq!(
        cluster.delete("ConfigMap", "blue", "one").unwrap()["status"],
        "Success"
    );
}

pub fn lists_are_selected_and_paged(cluster: &Kubernetes) {
    for (name, tier) in [("a", "web"), ("b", "db"), ("c", "cache")] {
        let mut object = config_map(name);
        object["metadata"]["labels"] = json!({"example.com/tier": tier});
        cluster.create(&object).unwrap();
    }
    let list = |query: &str| cluster.read(&format!("{MAPS}?{query}"));
    let names = |list: &Value| -> String {
        let items = list["items"].as_array().unwrap().iter();
        items
            .map(|item| item["metadata"]["name"].as_str().unwrap())
            .collect()
    };
    for (query, expected) in [
        ("labelSelector=example.com/tier", "abc"),
        ("labelSelector=example.com/tier%3Ddb", "b"),
        (
            "labelSelector=example.com/tier,example.com/tier!%3Ddb,!other",
            "ac",
        ),
        (
            "labelSelector=example.com/tier+in+(web,db),example.com/tier+notin+(db)",
            "a",
        ),
        ("fieldSelector=metadata.name%3Dc", "c"),
    ] {
        assert_eq!(names(&list(query).unwrap()), expected, "{query}");
    }
    refused(list("fieldSelector=data.a%3D1"), 400, "BadRequest");
    let first = list("labelSelector=example.com/tier&limit=2").unwrap();
    assert_eq!(names(&first), "ab");
    assert_eq!(
        first["items"][0].get("kind"),
        None,
        "items of built-in kinds do not name theirs"
    );
    cluster.delete("ConfigMap", "blue", "c").unwrap();
    let next = format!(
        "labelSelector=example.com/tier&limit=2&continue={}",
        first["metadata"]["continue"].as_str().unwrap()
    );
    let second = list(&next).unwrap();
    assert_eq!(
        (names(&second).as_str(), version(&second)),
        ("c", version(&first))
    );
    assert_eq!(second["metadata"].get("continue"), None);
    if cluster.compact() {
        refused(list(&next), 410, "Expired");
        let mut events = cluster
            .watch(&format!(
                "{MAPS}?watch=true&resourceVersion={}",
                version(&first)
            ))
            .unwrap();
        assert_eq!(events.next().unwrap()["object"]["code"], 410);
    }
}

pub fn watches_resume_and_end(cluster: &Kubernetes) {
    let watch = |query: &str| {
        cluster
            .watch(&format!("{MAPS}?watch=true&labelSelector=seen&{query}"))
            .unwrap()
    };
    let label = |value: Value| {
        cluster
            .patch(
                "ConfigMap",
                "blue",
                "a",
                &json!({"metadata": {"labels": {"seen": value}}}),
            )
            .unwrap()
    };
    let first = label(json!("1"));
    let mut live = watch("");
    assert_eq!(
        live.next().unwrap(),
        json!({"type": "ADDED", "object": first})
    );
    let second = label(json!("2"));
    assert_eq!(
        live.next().unwrap(),
        json!({"type": "MODIFIED", "object": second})
    );
    let third = label(Value::Null);
    let left = live.next().unwrap();
    assert_eq!(
        (&left["type"], version(&left["object"])),
        (&json!("DELETED"), version(&third))
    );

    let resumed = watch(&format!(
        "resourceVersion={}&timeoutSeconds=1",
        version(&first)
    ));
    assert_eq!(
        resumed
            .map(|event| event["type"].clone())
            .collect::<Vec<_>>(),
        ["MODIFIED", "DELETED"]
    );
    // A bookmark tells of changes that the watch had no event for. The real server promises no single one.
    let unseen = json!({"metadata": {"generateName": "unseen-"}});
    let change = || -> u64 {
        version(&cluster.send("POST", MAPS, JSON, &unseen).unwrap())
            .parse()
            .unwrap()
    };
    eventually(|| {
        let from = change();
        let events = watch(&format!(
            "allowWatchBookmarks=true&timeoutSeconds=4&resourceVersion={from}"
        ));
        change();
        let mut marks = events.filter(|event| event["type"] == "BOOKMARK");
        marks.any(|mark| version(&mark["object"]).parse::<u64>().unwrap() > from)
    });
}

pub fn managers_own_what_they_apply(cluster: &Kubernetes) {
    let apply = |manager: &str, data: Value| {
        let mut object = config_map("shared");
        object["data"] = data;
        cluster.send(
            "PATCH",
            &format!("{MAPS}/shared?fieldManager={manager}"),
            "application/apply-patch+yaml",
            &object,
        )
    };
    let first = apply("ann", json!({"a": "1", "b": "1", "c": "1"})).unwrap();
    assert_eq!(
        apply("ann", first["data"].clone()).unwrap(),
        first,
        "an apply that changes nothing"
    );
    refused(
        apply("bob", json!({"a": "2"})),
        409,
        r#"Apply failed with 1 conflict: conflict with "ann": .data.a"#,
    );
    apply("bob", json!({"b": "1", "d": "1"})).unwrap();
    let left_out = apply("ann", json!({"a": "1"})).unwrap();
    assert_eq!(
        left_out["data"],
        json!({"a": "1", "b": "1", "d": "1"}),
        "only a field that nobody shares goes"
    );
    apply("bob&force=true", json!({"a": "2"})).unwrap();
    refused(
        apply("ann", json!({"a": "1"})),
        409,
        r#"conflict with "bob""#,
    );
    cluster
        .patch("ConfigMap", "blue", "shared", &json!({"data": {"a": "3"}}))
        .unwrap();
    refused(
        apply("bob", json!({"a": "2"})),
        409,
        r#"conflict with "test""#,
    );
    assert_eq!(
        apply("bob", json!({"e": "1"})).unwrap()["data"],
        json!({"a": "3", "e": "1"})
    );
    refused(apply("", json!({})), 422, "fieldManager");
}

pub fn finalizers_and_owners_decide_deletion(cluster: &Kubernetes) {
    let exists = |name: &str| cluster.get("ConfigMap", "blue", name).is_ok();
    let hold = |name: &str, finalizers: &[&str]| {
        cluster.patch(
            "ConfigMap",
            "blue",
            name,
            &json!({"metadata": {"finalizers": finalizers}}),
        )
    };
    for policy in ["Background", "Foreground", "Orphan"] {
        let owner = cluster.create(&config_map("owner")).unwrap();
        let mut child = config_map("child");
        child["metadata"]["ownerReferences"] = json!([
            {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": owner["metadata"]["uid"], "blockOwnerDeletion": true},
        ]);
        cluster.create(&child).unwrap();
        hold("child", &["example.com/hold"]).unwrap();
        cluster
            .send(
                "DELETE",
                &format!("{MAPS}/owner"),
                JSON,
                &json!({"propagationPolicy": policy}),
            )
            .unwrap();
        let metadata = || cluster.get("ConfigMap", "blue", "child").unwrap()["metadata"].take();
        if policy == "Orphan" {
            eventually(|| !exists("owner"));
            assert!(
                metadata()["ownerReferences"].is_null()
                    && metadata()["deletionTimestamp"].is_null()
            );
            continue;
        }
        eventually(|| metadata()["deletionTimestamp"].is_string());
        assert_eq!(exists("owner"), policy == "Foreground");
        refused(
            hold("child", &["example.com/other"]),
            422,
            "no new finalizers",
        );
        hold("child", &[]).unwrap();
        eventually(|| !exists("child") && !exists("owner"));
    }

    cluster
        .apply(
            "{apiVersion: v1, kind: Namespace, metadata: {name: brief}}\n---\n\
                   {apiVersion: v1, kind: Secret, metadata: {name: s, namespace: brief}}",
        )
        .unwrap();
    assert_eq!(
        cluster.delete("Namespace", "", "brief").unwrap()["status"]["phase"],
        "Terminating"
    );
    eventually(|| cluster.get("Namespace", "", "brief").is_err());
    refused(cluster.get("Secret", "brief", "s"), 404, "NotFound");
}
