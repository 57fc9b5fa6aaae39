//! Who gets an answer, and when nobody does.

use crate::steps::{JSON, config_map, eventually, refused};
use serde_json::json;
use test_kubernetes::Kubernetes;

pub fn accounts_have_the_rights_of_their_bindings(cluster: &Kubernetes) {
    refused(
        cluster.with_token("wrong").read("/version"),
        401,
        "Unauthorized",
    );
    cluster.apply("
{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot, namespace: blue}}
---
{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token,
 metadata: {name: robot, namespace: blue, annotations: {kubernetes.io/service-account.name: robot}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: robot}, rules: [
  {apiGroups: [''], resources: [configmaps], verbs: [list, patch]},
  {apiGroups: [''], resources: [secrets], resourceNames: [robot], verbs: [get]},
  {apiGroups: [apps], resources: [deployments], verbs: ['*']},
  {apiGroups: [rbac.authorization.k8s.io], resources: [roles], verbs: [create]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: robot, namespace: blue},
 roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: robot},
 subjects: [{kind: ServiceAccount, name: robot, namespace: blue}]}").unwrap();
    refused(
        cluster.patch(
            "RoleBinding",
            "blue",
            "robot",
            &json!({"roleRef": {"name": "other"}}),
        ),
        422,
        "roleRef",
    );
    let robot = cluster.with_token(&cluster.token("blue", "robot").unwrap());
    eventually(|| {
        robot
            .get("Secret", "blue", "robot")
            .is_ok_and(|secret| secret["data"]["token"].is_string())
    });
    robot.read("/apis/apps/v1").unwrap();
    robot.list("ConfigMap", "blue").unwrap();
    let last = cluster.requests().pop().unwrap();
    assert_eq!(
        [last.user, last.verb, last.resource],
        ["system:serviceaccount:blue:robot", "list", "configmaps"]
    );
    refused(
        robot.list("ConfigMap", ""),
        403,
        r#"configmaps is forbidden: User "system:serviceaccount:blue:robot" cannot list resource "configmaps" in API group "" at the cluster scope"#,
    );
    refused(
        robot.get("Secret", "blue", "key"),
        403,
        r#"secrets "key" is forbidden"#,
    );
    refused(
        robot.patch_status("Deployment", "blue", "web", &json!({})),
        403,
        r#""deployments/status" in API group "apps" in the namespace "blue""#,
    );
    robot.apply_object(&config_map("a")).unwrap();
    refused(robot.apply_object(&config_map("new")), 403, "Forbidden");
    let role = |verb: &str| {
        robot.create(&json!({
            "kind": "Role", "metadata": {"name": verb, "namespace": "blue"},
            "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": [verb]}],
        }))
    };
    role("list").unwrap();
    refused(
        role("delete"),
        403,
        "attempting to grant RBAC permissions not currently held",
    );
    for (verb, is_allowed) in [("list", true), ("delete", false)] {
        let review = json!({"spec": {"resourceAttributes": {"namespace": "blue", "verb": verb, "resource": "configmaps"}}});
        let answer = robot.send(
            "POST",
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
            JSON,
            &review,
        );
        assert_eq!(answer.unwrap()["status"]["allowed"], is_allowed);
    }
    cluster.delete("ServiceAccount", "blue", "robot").unwrap();
    eventually(|| {
        robot
            .read("/version")
            .is_err_and(|refusal| refusal.code == 401)
    });
}

pub fn faults_end_and_objects_survive_a_stop(cluster: &Kubernetes) {
    let fault = cluster.fail(503, |request| request.body["metadata"]["name"] == "late");
    refused(
        cluster.create(&config_map("late")),
        503,
        "ServiceUnavailable",
    );
    drop(fault);
    let fault = cluster.hang(|request| request.is_write());
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| cluster.create(&config_map("late")));
        eventually(|| fault.hits() == 1);
        drop(fault);
        refused(waiting.join().unwrap(), 504, "Timeout");
    });
    let made = cluster.create(&config_map("late")).unwrap();
    let mut watch = cluster
        .watch("/api/v1/nodes?watch=true&resourceVersion=0")
        .unwrap();
    cluster.stop();
    assert_eq!(watch.next(), None);
    refused(cluster.read("/version"), 0, "");
    cluster.resume();
    assert_eq!(cluster.get("ConfigMap", "blue", "late").unwrap(), made);
}
