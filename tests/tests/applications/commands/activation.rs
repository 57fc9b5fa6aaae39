//! `activate` and `deactivate`: migrated applications, and cluster domains through Kubernetes.

use super::Site;
use serde_json::json;

#[test]
fn only_copies_are_started_and_an_unfenced_source_is_warned_of() {
    let site = Site::start();
    site.put_static_copy("kube-system/often", &["blue"]);
    site.kubernetes
        .patch_status(
            "MigrationSchedule",
            "kube-system",
            "often",
            &json!({"failedOver": ["blue"]}),
        )
        .unwrap();
    site.put_domains("site-b", "Active");
    site.put_deployment("blue/web", 3, true);
    site.put_deployment("blue/own", 2, false);
    site.put_deployment("green/web", 1, true);
    let replicas = || {
        ["blue/web", "blue/own", "green/web"].map(|name| {
            site.get("Deployment", name)["spec"]["replicas"]
                .as_u64()
                .unwrap()
        })
    };
    let status = || site.get("MigrationSchedule", "kube-system/often")["status"].clone();
    let lines = |replicas: u32, active: bool| {
        format!(
            "Updated replicas for deployment blue/web to {replicas}\n\
             Setting the ApplicationActivated status in the MigrationSchedule kube-system/often to {active}\n"
        )
    };

    let ended = site.run("activate migrations -n blue");
    assert_eq!((ended.code, &ended.out), (0, &lines(3, true)));
    assert!(ended.err.contains("site-a is still Active"), "{ended:?}");
    assert!(
        ended
            .err
            .contains("perform failover -m often -n kube-system"),
        "{ended:?}"
    );
    assert_eq!(replicas(), [3, 2, 0]);

    let fault = site
        .kubernetes
        .fail(403, |it| it.is_write() && it.path.contains("/deployments/"));
    assert_eq!(site.run("deactivate migrations -n blue").code, 1);
    assert_eq!(status()["applicationActivated"], true, "it still runs");
    drop(fault);
    assert_eq!(site.out("deactivate migrations -n blue"), lines(0, false));
    assert_eq!(replicas(), [0, 2, 0]);
    assert_eq!(status()["applicationActivated"], false);
    assert_eq!(status()["failedOver"], json!(["blue"]));

    site.put_domains("site-b", "Inactive");
    assert_eq!(site.run("activate migrations -a").err, "");
    assert_eq!(replicas(), [3, 2, 1]);
    assert_eq!(site.out("activate migrations -n blue"), lines(3, true));

    site.put_static_copy("kube-system/both", &["blue", "green"]);
    site.out("activate migrations -a");
    let ended = site.run("deactivate migrations -n blue");
    assert!(ended.err.contains("green/web runs"), "{ended:?}");
    let both = site.get("MigrationSchedule", "kube-system/both");
    assert_eq!(both["status"]["applicationActivated"], true);
}

#[test]
fn with_a_kubeconfig_cluster_domains_go_through_kubernetes() {
    let site = Site::start();
    let through = |line: &str| {
        format!(
            "{line} --kubeconfig {}",
            site.kubernetes.kubeconfig().display()
        )
    };
    let created = site.put_domains("site-b", "Inactive");
    site.says(
        &through("get cds"),
        &format!(
            "NAME      LOCAL-DOMAIN   ACTIVE            INACTIVE          CREATED\n\
             storage   site-b         site-b (InSync)   site-a (InSync)   {created}"
        ),
    );
    site.refuses(
        &through("deactivate clusterdomain site-c"),
        "error: provided cluster domain site-c not found",
    );
    site.refuses(
        &through("deactivate clusterdomain site-b --dry-run"),
        "error: --dry-run and --accept-data-loss need the admin API: leave out --kubeconfig",
    );
    site.says(
        &through("activate clusterdomain --all"),
        "Cluster Domain activate operation started successfully for site-a",
    );
    let updates = site.kubernetes.list("ClusterDomainUpdate", "").unwrap();
    assert_eq!(
        updates[0]["spec"],
        json!({"clusterdomain": "site-a", "active": true})
    );

    let mut running = site.spawn(&through(
        "deactivate clusterdomain site-b --name off --wait",
    ));
    assert_eq!(
        running.line(),
        "Cluster Domain deactivate operation started successfully for site-b"
    );
    let failed = json!({"status": "Failed", "reason": "it is the last one"});
    site.kubernetes
        .patch_status("ClusterDomainUpdate", "", "off", &failed)
        .unwrap();
    let ended = running.end();
    assert_eq!(
        (ended.code, &*ended.err),
        (
            1,
            "Failed to update ClusterDomain, Reason : it is the last one\n"
        )
    );
    let table = site.out(&through("get cdu off"));
    assert!(table.starts_with("NAME   CLUSTER-DOMAIN   ACTION       STATUS   CREATED\noff    site-b           Deactivate   Failed   "), "{table}");

    let mut command = site.command(&through("delete volume demo"));
    assert_eq!(
        command
            .env_remove("ISTHMUS_API")
            .args(["--context", "none"])
            .output()
            .unwrap()
            .status
            .code(),
        Some(2)
    );
}
