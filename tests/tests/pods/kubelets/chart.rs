//! `docs/kubernetes/chart.md`, run as written with Helm, while PostgreSQL commits rows. Every confirmed row must survive each step.

mod obstacles;

use super::database::Database;
use super::rig::Rig;
use std::{fs, thread};
use tests::host::{Host, page};

const SOURCE: &str = "kubectl --context source -n isthmus-system";
const DESTINATION: &str = "kubectl --context destination -n isthmus-system";
const BLUE: &str = "kubectl --context source -n blue";
/// The desk is the witness, so its own node answers.
const HEALTHY: &str = "domain-ctl get cds | grep InSync.*InSync; domain-ctl status >status; ! grep -i maintenance status";
const SHARE: &str = "--set 'nodes.hostPaths={/shared/backups}' --set 'operator.extraArgs={--nfs-share=files:/backups=/shared/backups}'";
/// What systemd does at a shutdown with the cgroup driver `systemd`, except that only our own containers are waited for.
const STOP_CONTAINERS: &str = r#"
    signal() { ctr -n k8s.io tasks list | awk 'NR > 1 { print $2 }' | xargs -r kill "$1"; }
    ours() { pgrep -af '^(\S*/)?(isthmusd run|isthmus-csi devices|isthmus-operator|sleep infinity)'; }
    signal -TERM
    for _ in $(seq 88); do ours && sleep 1; done
    ours >/shared/a2/left
    signal -KILL"#;
const PAIRED: &str = "domain-ctl get clusterpair -n blue --context source | grep Ready";

fn commands(name: &str) -> String {
    page("kubernetes/chart", name).replace("ssh root@w1 ", "")
}

/// Runs a step, checks the rows, and prints the longest pause between two of them.
fn measure(
    rig: &mut Rig,
    database: &Database,
    name: &str,
    context: &str,
    step: impl FnOnce(&mut Rig),
) {
    let before = database.noted().lines().count();
    step(rig);
    database.check_at(rig, context);
    let noted = database.noted();
    let times = noted
        .lines()
        .skip(before - 1)
        .filter_map(|it| it.rsplit('|').next()?.parse::<f64>().ok());
    let times = Vec::from_iter(times);
    let pause = times.windows(2).map(|it| it[1] - it[0]).fold(0.0, f64::max);
    println!("RESULT {name}: no row lost, longest pause {pause:.1} s");
}

/// The six commands, with more flags for both releases.
fn install(rig: &Rig, more: &str) -> Database {
    rig.desk.run("install -d -o 9540 /shared/backups");
    for name in ["found", "token", "join", "witness", "claim", "pair"] {
        rig.desk
            .run(&commands(name).replace("--wait", &format!("--wait {more}")));
    }
    let database = Database::create(rig);
    database.check_at(rig, "source");
    rig.desk.until(HEALTHY);
    rig.desk
        .until("kubectl --context destination get -n blue statefulset/db pvc/data-db-0");
    database
}

#[test]
fn six_commands_lead_to_a_database_that_survives_upgrades_drains_and_lost_machines() {
    let mut rig = Rig::start_empty();
    let mut a2 = rig.add_machine("a2", "10.0.1.11");
    let database = install(&rig, "");

    let mut worker = None;
    measure(&mut rig, &database, "add a worker", "source", |rig| {
        let a3 = worker.insert(rig.add_machine("a3", "10.0.1.12"));
        rig.desk.until(&format!(
            "{SOURCE} rollout status --timeout 10s daemonset/isthmus-csi-node"
        ));
        rig.desk
            .until("domain-ctl get nodes | grep 'a3.site-a.*diskless'");
        a3.run("cd /var/lib/isthmus/diskless/config/tls; test -e ca.pem; test ! -e ca-key.pem");
    });
    measure(&mut rig, &database, "move to the worker", "source", |rig| {
        move_database(rig, "a3")
    });
    measure(
        &mut rig,
        &database,
        "upgrade to a missing image",
        "source",
        |rig| refuse_a_missing_image(rig),
    );
    let (a3, file) = (
        worker.as_ref().unwrap(),
        "/var/lib/isthmus/diskless/config/isthmusd.toml",
    );
    measure(
        &mut rig,
        &database,
        "the worker's node stays down",
        "source",
        |rig| {
            a3.run(&format!("cp {file} kept; echo nonsense >>{file}"));
            rig.desk
                .run(&format!("{SOURCE} delete pod -l app=isthmus-diskless"));
        },
    );
    a3.run(&format!("cat kept >{file}"));
    rig.desk.run(&format!(
        "{SOURCE} rollout status --timeout 2m daemonset/isthmus-diskless"
    ));
    measure(&mut rig, &database, "upgrade", "source", upgrade);
    measure(
        &mut rig,
        &database,
        "drain both sites",
        "source",
        drain_both,
    );
    measure(
        &mut rig,
        &database,
        "drain and remove the worker",
        "source",
        |rig| {
            // By mistake, it is labelled before it is drained, which stops its node.
            rig.desk.run("kubectl --context source label node a3 isthmus.node-restriction.kubernetes.io/data=true");
            rig.desk.until(&format!(
                "{SOURCE} get pods -o name >pods; ! grep diskless pods"
            ));
            database.check_at(rig, "source");
            rig.desk.run(&commands("drain").replace("a2", "a3"));
            rig.desk.until(&format!(
                "{BLUE} get pod db-0 -o wide | grep 'Running.* a[12] '"
            ));
            worker.take();
            rig.desk.run("kubectl --context source delete node a3");
            rig.desk
                .until("domain-ctl get nodes >nodes; ! grep ^a3 nodes");
        },
    );

    measure(&mut rig, &database, "move to a2", "source", |rig| {
        move_database(rig, "a2")
    });
    measure(&mut rig, &database, "lose a machine", "source", |rig| {
        // It will return with another address.
        a2.run("sed -i s/10.0.1.11/10.0.1.21/ /etc/systemd/system/kubelet.service; sed -i '/^ExecStartPre/i ExecStartPre=sh -c \"ip address flush dev eth0; ip address add 10.0.1.21/16 dev eth0\"' /etc/systemd/system/kubelet.service");
        a2.power_off();
        rig.desk.run("kubectl --context source taint node a2 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute");
        rig.desk.until(&format!(
            "{BLUE} get pod db-0 -o wide | grep 'Running.* a1 '"
        ));
    });
    measure(
        &mut rig,
        &database,
        "it returns at another address",
        "source",
        |rig| {
            a2.power_on();
            rig.desk
                .run("kubectl --context source taint node a2 node.kubernetes.io/out-of-service-");
            rig.desk
                .until("domain-ctl get nodes -o wide | grep 10.0.1.21:9540");
            rig.desk.until(HEALTHY);
        },
    );
}

#[test]
fn a_database_survives_a_shutdown_the_loss_of_its_site_and_a_reinstallation() {
    let mut rig = Rig::start_empty();
    let mut a2 = rig.add_machine("a2", "10.0.1.11");
    let database = install(&rig, SHARE);
    measure(&mut rig, &database, "move to a2", "source", |rig| {
        move_database(rig, "a2")
    });
    measure(
        &mut rig,
        &database,
        "shut a machine down",
        "source",
        |rig| shut_down(rig, &mut a2),
    );

    measure(&mut rig, &database, "lose a site", "destination", |rig| {
        rig.desk.until(HEALTHY);
        rig.source.power_off();
        a2.power_off();
        rig.desk.run(&page("kubernetes/kubernetes", "fail over"));
    });
    measure(&mut rig, &database, "fail back", "source", |rig| {
        rig.source.power_on();
        a2.power_on();
        rig.desk.until(PAIRED);
        rig.desk.run(&page("kubernetes/kubernetes", "fail back"));
    });
    measure(
        &mut rig,
        &database,
        "back up, and restore beside it",
        "source",
        |rig| restore_a_backup(rig, &database),
    );
    measure(
        &mut rig,
        &database,
        "uninstall and reinstall",
        "source",
        reinstall,
    );
}

fn move_database(rig: &Rig, machine: &str) {
    let others =
        format!("kubectl --context source taint nodes -l kubernetes.io/hostname!={machine}");
    rig.desk.run(&format!(
        "{others} busy=yes:NoSchedule; {BLUE} delete pod db-0"
    ));
    rig.desk.until(&format!(
        "{BLUE} get pod db-0 -o wide | grep 'Running.* {machine} '"
    ));
    rig.desk.run(&format!("{others} busy-"));
}

fn refuse_a_missing_image(rig: &Rig) {
    let pods = format!("{SOURCE} get pods -o name | grep -v check-image");
    let (before, script) = (rig.desk.run(&pods), commands("upgrade"));
    let refused = (rig.desk).attempt(&script.replace("30m", "10s --set image.pullPolicy=Never"));
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(
        !refused.status.success() && said.contains("isthmus-check-image"),
        "{said}"
    );
    assert_eq!(rig.desk.run(&pods), before);
}

/// Both clusters at once.
fn upgrade(rig: &mut Rig) {
    let lives = format!(
        "{BLUE} get pod db-0 -o jsonpath='{{.metadata.uid}} {{..restartCount}} '; {SOURCE} get pods -l app=isthmus-devices -o name"
    );
    let (before, desk) = (rig.desk.run(&lives), &rig.desk);
    let script = commands("upgrade").replace("=0.4.1", "=next");
    thread::scope(|scope| {
        scope.spawn(|| desk.run(&script));
        scope.spawn(|| desk.run(&script.replace("source", "destination")));
    });
    for kubectl in [SOURCE, DESTINATION] {
        desk.run(&format!("{kubectl} get pods -l app=isthmus-node -o jsonpath={{.items[*].spec.containers[*].image}} >images; grep :next images; ! grep :0.4 images"));
    }
    desk.until(HEALTHY);
    assert_eq!(desk.run(&lives), before, "a mount was interrupted");
    let turns = desk.run(
        "domain-ctl get events | grep -oE 'is in maintenance for|ended the maintenance' | cut -c1",
    );
    assert_eq!(turns, "i\ne\n".repeat(3), "the nodes did not take turns");
}

fn drain_both(rig: &mut Rig) {
    let (desk, source) = (&rig.desk, commands("drain"));
    let destination = source.replace("source", "destination").replace("a2", "b1");
    for (machine, script) in [("a2", &source), ("b1", &destination)] {
        desk.run(&format!(
            "({}; touch {machine}.drained) >{machine}.log 2>&1 &",
            script.trim()
        ));
    }
    desk.until("ls *.drained");
    let [first, second] = match desk.run("ls *.drained").trim() {
        "a2.drained" => [(SOURCE, "a2"), (DESTINATION, "b1")],
        "b1.drained" => [(DESTINATION, "b1"), (SOURCE, "a2")],
        both => panic!("{both}"),
    };
    desk.until(&format!(
        "{} get events | grep 'DrainBlocked.*{}.*is in maintenance'",
        second.0, first.1
    ));
    desk.until(&format!(
        "[ $(grep -c 'disruption budget' {}.log) -ge 4 ]",
        second.1
    ));
    desk.run(&format!(
        "test ! -e {}.drained; {} uncordon {}",
        second.1, first.0, first.1
    ));
    desk.until(&format!("test -e {}.drained", second.1));
    desk.run(&format!("{} uncordon {}", second.0, second.1));
    desk.until(HEALTHY);
}

/// Without a drain. All containers get SIGTERM at once, as they do with the cgroup driver `systemd`.
fn shut_down(rig: &Rig, machine: &mut Host) {
    let in_database = format!("{BLUE} exec db-0 -c server -- sh -c");
    fs::write(rig.folder.path().join("stop"), STOP_CONTAINERS).unwrap();
    machine.run(
        "mkdir -p /run/systemd/system/containerd.service.d; cd /run/systemd/system/containerd.service.d
         printf '[Unit]\\nBefore=kubelet.service\\n[Service]\\nExecStop=-sh /shared/stop\\nTimeoutStopSec=100\\n' >stop.conf
         systemctl daemon-reload; systemctl is-active isthmus-devices",
    );
    rig.desk
        .run(&format!("{in_database} 'seq 100000 >/data/unsynced'"));
    println!("RESULT the shutdown took {:.0?}", machine.shut_down());
    assert_eq!(rig.desk.run("cat ../a2/left"), "", "these ignored SIGTERM");
    machine.power_on();
    rig.desk.until(&format!("{in_database} true"));
    rig.desk.run(&format!(
        "{in_database} 'seq 100000 | cmp - /data/unsynced'"
    ));
}

fn restore_a_backup(rig: &Rig, database: &Database) {
    let last = database.noted().lines().last().unwrap().to_owned();
    rig.desk.run(
        "echo a long password >password; create='domain-ctl --context source -n kube-system create'
         $create backuplocation share --nfs files:/backups --path blue --password-file password --wait
         $create applicationbackup once -b share --namespaces blue --wait
         $create applicationrestore back -l share -b once --namespaceMapping blue:green --wait",
    );
    let green = "kubectl --context source -n green";
    rig.desk.until(&format!(
        "{green} exec db-0 -c client -- psql -qAtc 'table rows' | grep -F '{last}'"
    ));
    rig.desk
        .run("kubectl --context source delete namespace green");
}

fn reinstall(rig: &mut Rig) {
    let cluster =
        "domain-ctl whoami -o json | grep cluster_id; domain-ctl get nodes | cut -d' ' -f1";
    let finalizers = "kubectl --context source get applicationbackups,applicationrestores,actions -A -o jsonpath={..finalizers}";
    let before = rig.desk.run(cluster);
    assert!(rig.desk.run(finalizers).contains("isthmus.dev/"));
    rig.desk.run(&commands("uninstall"));
    rig.desk.until(&format!(
        "{SOURCE} get pods -o name >pods; grep isthmus-devices pods; ! grep -v isthmus-devices pods"
    ));
    assert_eq!(rig.desk.run(finalizers), "");
    rig.desk
        .run(&format!("{} {SHARE}", commands("found").trim()));
    rig.desk.until(HEALTHY);
    assert_eq!(rig.desk.run(cluster), before);
    rig.desk.until(PAIRED);
    rig.desk.until(&format!("{finalizers} | grep isthmus.dev/"));
}
