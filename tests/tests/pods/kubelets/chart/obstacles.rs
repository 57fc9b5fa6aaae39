//! Mistakes and states that hold up the chart: each is named in an event, and ends once its cause is gone.

use super::{BLUE, DESTINATION, HEALTHY, Rig, SOURCE, commands};

#[test]
fn mistakes_are_events_on_the_pod_and_a_second_cluster_is_never_founded() {
    let rig = Rig::start_empty();
    let desk = &rig.desk;
    // A later --set wins.
    let with = |name: &str, more: &str| {
        let script = commands(name)
            .replace("helm install", "helm upgrade --install")
            .replace("--wait", "");
        desk.run(&format!(
            "{} --set controller.replicas=1 {more}",
            script.replace("{a1,a2}", "{a1}").trim()
        ));
    };
    let expect = |kubectl: &str, words: &str| {
        desk.until(&format!(
            "{kubectl} get events --field-selector type=Warning | grep 'pod/isthmus-node-.*{words}'"
        ));
    };
    let ctl = format!("{SOURCE} exec daemonset/isthmus-agent -- domain-ctl");

    with("found", "--set nodes.folder=/mnt/missing");
    expect(SOURCE, "/mnt/missing is not a directory");
    with("found", "--set 'nodes.newCluster.sites={site-a,site-a}'");
    expect(SOURCE, "site name site-a is a duplicate");
    desk.until("kubectl --context source get node a1 -o yaml | grep 'isthmus.dev/folder: empty'");
    rig.source
        .run("test ! -e /mnt/missing; test -z \"$(find /var/lib/isthmus -type f)\"");
    with("found", "--wait");

    desk.run("echo nonsense >site-b.token");
    with("join", "");
    expect(DESTINATION, "not a join token");
    // With a token, values that were copied from the founder found nothing.
    with("join", "--set nodes.newCluster.name=prod");
    desk.until(&format!(
        "{DESTINATION} get pods -l app=isthmus-node -o yaml | grep new-cluster=prod"
    ));
    desk.run(&format!(
        "{DESTINATION} delete events --all; {DESTINATION} delete pod -l app=isthmus-node"
    ));
    expect(DESTINATION, "not a join token");
    desk.run(&commands("token").replace("--site site-b", "--site site-a"));
    with("join", "");
    expect(DESTINATION, "the token is for data nodes at site-a");
    with("join", "--set nodes.site=site-a");
    expect(
        DESTINATION,
        "another Kubernetes cluster already uses the site name site-a",
    );
    rig.source
        .run("ip rule add pref 1 ipproto udp dport 9540 blackhole");
    desk.run(&commands("token"));
    with("join", "");
    expect(DESTINATION, "UDP port 9540 is blocked");
    rig.destination
        .run("test -z \"$(find /var/lib/isthmus -type f)\"");
    assert_eq!(desk.run(&format!("{ctl} get nodes")).lines().count(), 2);
    rig.source.run("ip rule delete pref 1");
    with("join", "--wait");

    // Without a witness, stopping either node would stop kvdb.
    with("found", "--set nodes.settings.scrub.mib_per_second=8");
    expect(SOURCE, "kvdb would lose its majority");
    desk.run(&commands("witness"));
    desk.until(&format!("{SOURCE} exec daemonset/isthmus-node -- grep 'mib_per_second = 8' /etc/isthmus/isthmusd.toml"));

    desk.run(&format!("{SOURCE} get secret isthmus-join-diskless -o jsonpath={{.data.token}} >old; domain-ctl revoke chart-diskless-site-a"));
    desk.until(&format!(
        "{SOURCE} get secret isthmus-join-diskless -o jsonpath={{.data.token}} >new; ! cmp old new"
    ));

    // The disk is not mounted, and nothing is left of the release.
    desk.run(&format!(
        "{}kubectl --context source delete namespace isthmus-system",
        commands("uninstall")
    ));
    rig.source
        .run("cd /var/lib/isthmus; mkdir away; mv config data away");
    with("found", "");
    expect(SOURCE, "No cluster is founded");
    rig.source.run("cd /var/lib/isthmus; test -z \"$(find config data -type f)\"; mv away/config/* config; mv away/data/* data; chown 9540 data");
    desk.until("domain-ctl get cds | grep InSync.*InSync; ! domain-ctl status | grep 'not answer'");
    desk.until(&format!("{ctl} get nodes | grep b1.site-b"));
}

/// The cluster `destination` holds only the witness, and the desk is site-b.
#[test]
fn a_witness_runs_in_a_third_cluster_and_a_deleted_device_pod_flushes() {
    let rig = Rig::start_empty();
    let desk = &rig.desk;
    let found = commands("found").replace("{a1,a2}", "{a1}");
    desk.run(&format!("{} --set controller.replicas=1", found.trim()));
    desk.run(&commands("witness").replace("witness --role witness", "site-b --role data"));
    desk.run(&commands("token").replace("site-b --role data", "witness --role witness"));
    let join = commands("join").replace("=site-b ", "=witness --set nodes.role=witness ");
    desk.run(&format!("{} --skip-crds", join.trim()));
    desk.run(&commands("claim"));
    desk.until(HEALTHY);
    desk.until("domain-ctl status --check");
    rig.destination
        .run("cd /var/lib/isthmus/config/tls; test -e ca.pem; test ! -e ca-key.pem");

    // With site-b down, the witness is half of kvdb's majority.
    desk.run("systemctl stop isthmusd");
    let drain = commands("drain").replace("source", "destination");
    desk.run(&format!(
        "({}; touch drained) >log 2>&1 &",
        drain.replace("a2", "b1").trim()
    ));
    desk.until(&format!(
        "{DESTINATION} get events | grep 'DrainBlocked.*kvdb would lose its majority'"
    ));
    desk.run("test ! -e drained; systemctl start isthmusd");
    desk.until("test -e drained");
    desk.run(&format!("{DESTINATION} uncordon b1"));
    desk.until(HEALTHY);

    // A node that does not run may return, or have the last replica.
    rig.destination
        .run("cd /var/lib/isthmus/config; cp isthmusd.toml ../kept; echo nonsense >>isthmusd.toml");
    desk.run(&format!(
        "{DESTINATION} delete pod -l app=isthmus-node; {DESTINATION} cordon b1"
    ));
    desk.until(&format!(
        "{DESTINATION} get events | grep 'DrainBlocked.*this node does not run'"
    ));
    desk.run(&format!(
        "{DESTINATION} get pods | grep 'drain-guard.*Running'; {DESTINATION} uncordon b1"
    ));
    rig.destination
        .run("cd /var/lib/isthmus/config; cat ../kept >isthmusd.toml");
    desk.until("domain-ctl status --check");

    let (web, pod) = (
        format!("{BLUE} exec deployment/web -- sh -c"),
        format!("{BLUE} get pods -o name"),
    );
    desk.until(&format!("{web} 'seq 100000 >/data/unsynced'"));
    let before = desk.run(&pod);
    desk.run(&format!("{SOURCE} delete pod -l app=isthmus-devices"));
    desk.until(&format!("{pod} >now; ! grep {} now", before.trim()));
    desk.until(&format!("{web} true"));
    desk.run(&format!("{web} 'seq 100000 | cmp - /data/unsynced'"));
}

/// Both keep their permits from the drain, and each may restart only once the other has none.
#[test]
fn two_drained_nodes_take_turns_and_a_machine_changes_its_role() {
    let rig = Rig::start_empty();
    let (a2, desk) = (rig.add_machine("a2", "10.0.1.11"), &rig.desk);
    for name in ["found", "token", "join", "witness"] {
        desk.run(&commands(name));
    }
    desk.until(HEALTHY);
    desk.run("kubectl --context source cordon a1 a2");
    desk.until(&format!("{SOURCE} get pods >pods; ! grep drain-guard pods"));
    let change = |flags: &str| {
        desk.run(
            &commands("upgrade")
                .replace("image.tag=0.4.1", flags)
                .replace("--wait", ""),
        )
    };
    // As if both machines were off: an agent would update its drained node at once.
    let signal = |name| {
        [&rig.source, &a2].map(|it| it.run(&format!("pkill -{name} -f '^isthmus-operator agent'")))
    };
    signal("STOP");
    change("nodes.settings.scrub.mib_per_second=8");
    desk.run("kubectl --context source uncordon a1 a2");
    signal("CONT");
    desk.until(&format!(
        "{SOURCE} get events | grep 'UpdateBlocked.*is in maintenance'"
    ));
    desk.until(&format!("{SOURCE} get daemonset isthmus-node -o jsonpath={{.status.updatedNumberScheduled}} | grep 2"));
    desk.until(HEALTHY);

    desk.run("domain-ctl remove node a2.site-a");
    desk.until(&format!(
        "{SOURCE} get events | grep 'NodeNotReady.*this node was removed'"
    ));

    change("'nodes.machines={a1}'");
    desk.run("kubectl --context source label node a2 isthmus.node-restriction.kubernetes.io/data-");
    desk.until("domain-ctl get nodes | grep '^a2.*diskless.* now '");
    a2.run("rm -r /var/lib/isthmus/{config,data}");
    desk.run(&commands("token").replace("site-b", "site-a"));
    change("'nodes.machines={a1,a2}' --set-file nodes.join.token=site-a.token");
    desk.until("domain-ctl get nodes | grep '^a2.* data .* now '");
    desk.until("domain-ctl status --check");
}
