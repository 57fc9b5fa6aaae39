//! `generate clusterpair` and `create clusterpair`.

use super::Site;
use serde_json::{Value, json};
use std::fs;

#[test]
fn a_generated_pair_holds_one_context_with_its_files_inline() {
    let site = Site::start();
    let folder = tempfile::tempdir().unwrap();
    let server = site.kubernetes.url();
    let config = json!({
        "current-context": "b",
        "contexts": [
            {"name": "b", "context": {"cluster": "b", "user": "admin"}},
            {"name": "cloud", "context": {"cluster": "cloud", "user": "cloud"}},
        ],
        "clusters": [
            {"name": "b", "cluster": {"server": server, "certificate-authority": "ca.pem"}},
            {"name": "cloud", "cluster": {"server": server}},
        ],
        "users": [
            {"name": "admin", "user": {"tokenFile": "token", "client-certificate": "ca.pem", "client-key": "key.pem"}},
            {"name": "cloud", "user": {"exec": {"command": "false"}}},
        ],
    });
    for (name, text) in [
        ("config", &*config.to_string()),
        ("ca.pem", "ca"),
        ("key.pem", "key"),
        ("token", "0123\n"),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let generate = format!(
        "generate clusterpair remote -n blue --kubeconfig {}/config",
        folder.path().display()
    );
    let ended = site.run(&generate);
    assert!(ended.err.contains("is a loopback address"), "{ended:?}");
    assert!(
        ended
            .out
            .contains("\n    insert_storage_options_here: \"\"\n"),
        "{}",
        ended.out
    );
    site.kubernetes.apply(&ended.out).unwrap();
    assert_eq!(
        site.get("ClusterPair", "blue/remote")["spec"]["config"],
        json!({
            "current-context": "b",
            "preferences": {},
            "contexts": {"b": {"cluster": "b", "user": "admin"}},
            "clusters": {"b": {"server": server, "certificate-authority-data": "Y2E="}},
            "users": {"admin": {"token": "0123", "client-certificate-data": "Y2E=", "client-key-data": "a2V5"}},
        })
    );
    let ended = site.run(&format!("{generate} --context cloud"));
    assert!(
        ended.code == 1 && ended.err.contains("--service-account"),
        "{ended:?}"
    );

    let broken = folder.path().join("broken");
    fs::write(&broken, "users: [{name: a, user: {token: hunter2, x: [}").unwrap();
    for line in ["get cp", "generate cp remote"] {
        site.refuses(
            &format!("{line} --kubeconfig {}", broken.display()),
            "error: the kubeconfig is not valid: check it with `kubectl config view`",
        );
    }

    let generate = "generate clusterpair remote --service-account blue/pair --server https://b.invalid:6443 -o json";
    assert!(
        site.run(generate)
            .err
            .contains("no Secret holds a token of service account blue/pair")
    );
    site.kubernetes
        .apply("{apiVersion: v1, kind: ServiceAccount, metadata: {name: pair, namespace: blue}}")
        .unwrap();
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token", "data": {"token": "aXRz"},
        "metadata": {"name": "any", "namespace": "blue", "annotations": {"kubernetes.io/service-account.name": "pair"}},
    });
    site.kubernetes.apply_object(&secret).unwrap();
    let ended = site.run(generate);
    assert_eq!(ended.err, "");
    let pair: Value = serde_json::from_str(&ended.out).unwrap();
    assert_eq!(
        pair["spec"]["config"]["users"],
        json!({"pair": {"token": "its"}})
    );
    assert_eq!(
        pair["spec"]["config"]["clusters"]["test"]["server"],
        "https://b.invalid:6443"
    );
}

#[test]
fn both_pairs_are_created_or_neither() {
    let (source, destination) = (Site::start(), Site::start());
    let files =
        [&source, &destination].map(|site| site.kubernetes.kubeconfig().display().to_string());
    let create = format!(
        "create clusterpair remote --src-kube-file {} --dest-kube-file {}",
        files[0], files[1]
    );
    source.refuses(
        "create clusterpair remote",
        "error: missing parameter \"src-kube-file\" - Kubeconfig file missing for source cluster",
    );
    assert!(
        source
            .run(&format!("{create} --mode migration"))
            .err
            .contains("use --mode async-dr")
    );
    let forward = "ClusterPair remote created successfully. Direction Source -> Destination\n";
    let back = "Cluster pair remote created successfully. Direction: Destination -> Source";
    source.says(
        &format!("{create} --mode sync-dr -n new"),
        &format!("{forward}\n{back}"),
    );
    for (here, there) in [(&source, &destination), (&destination, &source)] {
        let spec = &here.get("ClusterPair", "new/remote")["spec"];
        assert_eq!(
            spec["config"]["clusters"]["test"]["server"],
            there.kubernetes.url()
        );
        assert_eq!(spec["options"], json!({}));
    }
    source.says(&format!("{create} -u -n blue"), forward);
    assert!(
        destination
            .kubernetes
            .list("ClusterPair", "blue")
            .unwrap()
            .is_empty()
    );
    destination.put("ClusterPair", "green/remote", json!({}));
    assert_eq!(source.run(&format!("{create} -n green")).code, 1);
    assert!(
        source
            .kubernetes
            .list("ClusterPair", "green")
            .unwrap()
            .is_empty()
    );
}
