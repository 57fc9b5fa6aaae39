//! Clusters that are founded by `isthmusd init` and grow by tokens, and the permits by which their nodes are stopped.

use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Output};
use std::thread;
use std::time::Duration;
use tempfile::TempDir;
use tests::binaries::isthmusd;
use tests::host::{self, Host, page};
use tests::link::namespace::Namespace;
use tests::patience::{pass, within};
use tests::{scratch, tool};

const PATIENCE: Duration = Duration::from_secs(90);
/// Each node's name, with the last byte of its loopback address and of its ports.
const NUMBERS: [(&str, u8); 5] = [("a1", 1), ("b1", 2), ("w1", 3), ("a2", 4), ("c1", 5)];

/// Nodes in folders of their own, in one network namespace.
struct Machines {
    running: BTreeMap<&'static str, Child>,
    network: Namespace,
    folder: TempDir,
}

impl Machines {
    /// With only a1.
    fn found() -> Machines {
        let network = Namespace::create("joining").unwrap();
        let mut machines = Machines {
            running: BTreeMap::new(),
            network,
            folder: scratch::folder(false),
        };
        // The rule for local addresses moves back, so that others can block a port.
        machines.run("ip link set lo up; ip rule add pref 100 lookup local; ip rule delete pref 0");
        let small =
            "--set journal.segments=4 --set journal.segment_mib=8 --set link.max_rtt_ms=150";
        machines.run(&format!("isthmusd init prod {} {small}", flags("a1")));
        machines.start("a1");
        machines
    }

    /// With both sites and the witness.
    fn whole() -> Machines {
        let mut machines = Machines::found();
        machines.add("b1", "--site site-b --role data");
        machines.add("w1", "--site witness --role witness");
        machines.until("domain-ctl kvdb status -o json >/dev/null; domain-ctl status --check");
        machines
    }

    fn add(&mut self, name: &'static str, rights: &str) {
        self.run(&format!(
            "domain-ctl create join-token {rights} | {}",
            join(name, "-")
        ));
        self.start(name);
    }

    fn start(&mut self, name: &'static str) {
        self.spawn(name, &[]);
        self.until(&format!(
            "curl -sf http://127.0.0.1:{}/v1/node/ready",
            api_port(name)
        ));
    }

    fn spawn(&mut self, name: &'static str, flags: &[&str]) {
        let log = File::create(self.folder.path().join(format!("{name}.log"))).unwrap();
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.network.name()))
            .arg(isthmusd());
        command
            .args([
                "run",
                "--config",
                &format!("{name}/etc/isthmus/isthmusd.toml"),
            ])
            .args(flags);
        let child = command
            .current_dir(self.folder.path())
            .stderr(log)
            .spawn()
            .unwrap();
        assert!(self.running.insert(name, child).is_none());
    }

    fn stop(&mut self, name: &str) {
        let mut child = self.running.remove(name).unwrap();
        drop(child.kill());
        child.wait().unwrap();
    }

    fn attempt(&self, script: &str) -> Output {
        let path = format!(
            "{}:/usr/sbin:/usr/bin",
            isthmusd().parent().unwrap().display()
        );
        let mut command = tool::command(Some(self.network.name()), PATIENCE, "bash");
        command
            .args(["-eo", "pipefail", "-c", script])
            .env("PATH", path)
            .current_dir(self.folder.path());
        command
            .env("ISTHMUS_API", "http://127.0.0.1:9401,http://127.0.0.1:9402")
            .output()
            .unwrap()
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let output = self.attempt(script);
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn until(&self, script: &str) {
        if within(PATIENCE, || {
            self.attempt(script).status.success().then_some(())
        })
        .is_none()
        {
            self.run(script);
        }
    }

    #[track_caller]
    fn fails(&self, script: &str, words: &str) {
        let output = self.attempt(script);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && said.contains(words),
            "{script}: {output:?}"
        );
    }

    /// The obstacles to stopping a node; none once it has its permit.
    fn permit(&self, name: &str, is_restart: bool) -> String {
        let script = format!(
            "curl -s -H content-type:application/json -d '{{\"is_restart\": {is_restart}}}' http://127.0.0.1:{}/v1/nodes/{name}/stoppermit",
            api_port(name)
        );
        let decided = within(PATIENCE, || {
            let answer: Value = serde_json::from_str(&self.run(&script)).unwrap();
            let obstacles = String::from_iter(
                answer["obstacles"]
                    .as_array()?
                    .iter()
                    .filter_map(Value::as_str),
            );
            (answer["may_stop"] == obstacles.is_empty()).then_some(obstacles)
        });
        decided.expect("no decision")
    }

    #[track_caller]
    fn until_permitted(&self, name: &str, is_restart: bool) {
        within(PATIENCE, || {
            self.permit(name, is_restart).is_empty().then_some(())
        });
        assert!(
            self.run("domain-ctl status")
                .contains(&format!("Node {name} is in maintenance"))
        );
    }

    fn end_permit(&self, name: &str) {
        self.until(&format!(
            "curl -sf -X DELETE http://127.0.0.1:9401/v1/nodes/{name}/stoppermit"
        ));
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        if thread::panicking() {
            println!(
                "{}",
                String::from_utf8_lossy(
                    &self.attempt("tail -n 20 ./*.log; domain-ctl status").stdout
                )
            );
        }
        for name in Vec::from_iter(self.running.keys().copied()) {
            self.stop(name);
        }
    }
}

fn number(name: &str) -> u8 {
    NUMBERS.iter().find(|it| it.0 == name).unwrap().1
}

fn api_port(name: &str) -> String {
    format!("940{}", number(name))
}

fn flags(name: &str) -> String {
    let number = number(name);
    format!(
        "--name {name} --root {name} --address 127.0.1.{number} --api-port 940{number} --nbd-port 1080{number}"
    )
}

fn join(name: &str, token: &str) -> String {
    format!(
        "isthmusd join 127.0.1.1 --token-file {token} {}",
        flags(name)
    )
}

#[test]
fn a_refused_join_changes_nothing_and_only_data_nodes_get_the_key() {
    let mut machines = Machines::found();
    let status = machines.run("domain-ctl status");
    assert!(
        status.starts_with("WARNING") && status.contains("create join-token --site site-b"),
        "{status}"
    );
    machines.fails("domain-ctl create volume db --size 16MiB", "site-b");
    machines.fails(
        "domain-ctl create join-token --site witness --role data",
        "site-a, site-b",
    );
    machines.run(
        "create='domain-ctl create join-token --site site-b --role data'
         $create >good; $create brief --expires 1s >expired; $create gone >revoked; domain-ctl revoke gone; $create --from-network 10.0.0.0/8 >far
         head -c 100 good >short; domain-ctl create token admin --role admin >admin",
    );
    let with_good = join("b1", "good");
    pass(Duration::from_secs(1));
    for (script, words) in [
        (join("b1", "expired"), "expired"),
        (join("b1", "revoked"), "was revoked"),
        (join("b1", "far"), "may not be used from"),
        (join("b1", "short"), "incomplete"),
        (join("b1", "admin"), "not a join token"),
        (
            format!("{with_good} --site site-a"),
            "is for data nodes at site-b",
        ),
        (
            format!("{with_good} --set link.max_rtt_ms=0"),
            "link.max_rtt_ms",
        ),
        (
            with_good.replace("--name b1", "--name a1"),
            "already has a node a1",
        ),
        (
            with_good.replace("9402", "9401"),
            "can't listen on 127.0.0.1:9401",
        ),
        (
            with_good.replace("join 127.0.1.1", "join 127.0.1.9"),
            "no node answers",
        ),
    ] {
        machines.fails(&script, words);
    }
    for (rule, words) in [
        (
            "to 127.0.1.2 ipproto udp dport 9540",
            "can't reach the new node at 127.0.1.2: UDP port 9540",
        ),
        (
            "to 127.0.1.1 ipproto udp dport 9540",
            "can't reach node a1 at 127.0.1.1: UDP port 9540",
        ),
        (
            "to 127.0.1.1 ipproto tcp dport 9540",
            "can't reach node a1 at 127.0.1.1: TCP port 9540",
        ),
    ] {
        machines.run(&format!("ip rule add pref 1 {rule} blackhole"));
        machines.fails(&with_good, words);
        machines.run("ip rule delete pref 1");
    }
    machines.run("test ! -e b1; test $(domain-ctl get nodes | wc -l) = 2");
    machines.fails(
        "secret=$(cut -d. -f2 good | basenc -d --base64url | grep -o 'isthmus_[0-9a-f]*' || true)
         ISTHMUS_TOKEN=$secret ISTHMUS_AUTHORITY=a1/etc/isthmus/tls/ca.pem domain-ctl get nodes --api https://127.0.1.1:9443",
        "it only adds nodes",
    );

    machines.run(&format!("{with_good}; {with_good}"));
    machines.start("b1");
    machines.fails(&join("a2", "good"), "used up");
    machines.until("domain-ctl get events | grep 'is used up'");
    machines.run("domain-ctl get credentials | grep 'used up: added data nodes'");
    assert!(
        machines
            .run("domain-ctl status")
            .contains("create join-token --site witness")
    );
    machines.add("w1", "--site witness --role witness");
    machines.add("c1", "--site site-a --role diskless");
    assert_eq!(
        machines.run("ls */etc/isthmus/tls/ca-key.pem | cut -d/ -f1"),
        "a1\nb1\n"
    );
    machines.run("grep 'segments = 4' b1/etc/isthmus/isthmusd.toml; domain-ctl get events | grep 'node b1 joined.*join token'");
    machines.until("domain-ctl status --check");
    machines.run("domain-ctl create volume db --size 16MiB; qemu-io -f raw -c 'write -P 7 0 4k' nbd://127.0.0.1:10805/db");

    // The cluster b1 does not have the authority that the token pins.
    machines.run(&format!("isthmusd init other {}", flags("a2")));
    machines.start("a2");
    machines.fails(
        "isthmusd join 127.0.1.4 --token-file far --name x --root x --address 127.0.1.9",
        "the token was not sent",
    );
}

#[test]
fn a_site_is_not_shared_with_a_second_kubernetes_cluster_by_accident() {
    let machines = Machines::found();
    assert!(machines.permit("a1", true).contains("add a witness"));
    machines.run("domain-ctl label node a1 isthmus.dev/kubernetes-cluster=one; domain-ctl create join-token --site site-a --role data >token");
    let other = format!(
        "{} --label isthmus.dev/kubernetes-cluster=two",
        join("a2", "token")
    );
    machines.fails(&other, "already uses the site name site-a");
    machines.fails(&other, "nodes.join.shareSite=true");
    machines.run(&format!("{other} --share-site"));
    machines.fails(
        &format!("isthmusd init x --sites site-a,site-a {}", flags("b1")),
        "duplicate",
    );
}

#[test]
fn nodes_return_with_another_address_an_empty_disk_or_after_their_removal() {
    let mut machines = Machines::whole();
    machines.add("c1", "--site site-a --role diskless");
    machines.run("domain-ctl create volume db --size 16MiB; qemu-io -f raw -c 'write -P 7 0 4k' nbd://127.0.0.1:10801/db");

    machines.stop("b1");
    machines.run("isthmusd config adapt b1/etc/isthmus/isthmusd.toml --address 127.0.2.2");
    machines.start("b1");
    machines.until("domain-ctl get nodes -o wide | grep 127.0.2.2:9540; domain-ctl status --check");
    machines.until("curl -sf --cacert a1/etc/isthmus/tls/ca.pem https://127.0.2.2:9443/ca.pem");

    // Alone, with an empty disk, the founder must wait for the others.
    for name in ["a1", "b1", "w1", "c1"] {
        machines.stop(name);
    }
    machines.run(&format!(
        "rm -r a1/var/lib/isthmus/*; isthmusd init prod {}",
        flags("a1")
    ));
    machines.spawn("a1", &[]);
    machines.until("grep 'never forms another' a1.log");
    machines.spawn("b1", &[]);
    machines.start("w1");
    machines.start("c1");
    machines.until("domain-ctl status --check");
    machines.run("qemu-io -f raw -c 'read -P 7 0 4k' nbd://127.0.0.1:10801/db");
    machines.stop("c1");

    fs::rename(
        machines.folder.path().join("c1/etc"),
        machines.folder.path().join("kept"),
    )
    .unwrap();
    machines.run("domain-ctl create join-token --site site-a --role diskless >token");
    machines.fails(&join("c1", "token"), "its configuration is missing");
    machines.run("mv kept c1/etc");
    let rejoin = format!("{} --rejoin", join("c1", "token"));
    machines.fails(&rejoin, "already has a node c1");
    machines.run("domain-ctl remove node c1");
    machines.fails(&join("c1", "token"), "which the cluster has removed");
    machines.spawn("c1", &["--exit-if-removed"]);
    machines.until("grep 'error: this node was removed' c1.log");
    machines.stop("c1");
    machines.run(&rejoin);
    machines.start("c1");
}

#[test]
fn permits_never_stop_the_majority_or_a_last_replica() {
    let mut machines = Machines::whole();
    machines.run("domain-ctl create volume db --size 16MiB");
    for is_restart in [true, false] {
        let granted = within(PATIENCE, || {
            let machines = &machines;
            let all = thread::scope(|scope| {
                let asked = ["a1", "b1", "w1"]
                    .map(|name| scope.spawn(move || (name, machines.permit(name, is_restart))));
                asked.map(|it| it.join().unwrap())
            });
            let granted = Vec::from_iter(all.iter().filter(|it| it.1.is_empty()).map(|it| it.0));
            assert!(granted.len() <= 1, "{all:?}");
            granted.first().copied()
        });
        assert_eq!(
            machines
                .run("domain-ctl status")
                .matches("is in maintenance until")
                .count(),
            1
        );
        machines.end_permit(granted.unwrap());
    }

    machines.run("domain-ctl set volume db --on-peer-loss suspend");
    assert!(machines.permit("a1", false).contains("would freeze"));
    machines.until_permitted("a1", true);
    machines.end_permit("a1");
    machines.run("domain-ctl set volume db --on-peer-loss degrade");

    machines.stop("w1");
    assert!(
        machines
            .permit("a1", true)
            .contains("would lose its majority")
    );
    machines.start("w1");
    machines.stop("b1");
    assert!(
        machines
            .permit("a1", true)
            .contains("no in-sync replica left")
    );
    machines.start("b1");
    machines.until_permitted("a1", true);

    // a2 has neither a vote nor a replica, but it may get the vote.
    machines.add("a2", "--site site-a --role data");
    assert!(machines.permit("a2", true).contains("a1 is in maintenance"));
    machines.until_permitted("a2", false);
    machines.end_permit("a1");
    assert!(
        machines
            .permit("w1", false)
            .contains("a2 is in maintenance")
    );
    machines.add("c1", "--site site-b --role diskless");
    assert_eq!(machines.permit("c1", true), "");
    let as_data = join("a2", "-").replace("--name a2 --root a2", "--name c1 --root new");
    machines.stop("a2");
    machines.fails(
        &format!("domain-ctl create join-token --site site-b --role data | {as_data}"),
        "drain its machine",
    );

    machines.run("domain-ctl deactivate clusterdomain site-b --wait");
    assert!(
        machines
            .permit("a1", true)
            .contains("activate site-b first")
    );
}

#[test]
fn long_the_page_founds_a_cluster_of_services() {
    let (folder, switch) = (scratch::folder(false), host::switch());
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
    super::installing::build_packages(folder.path());
    let [a1, b1, w1] = [("a1", 1), ("b1", 2), ("w1", 3)].map(|(name, site)| {
        let host = Host::boot(name, &format!("10.0.{site}.10"), &switch, folder.path());
        host.run(&format!(
            "ln ../isthmus* .; {}",
            page("start/install", "package")
        ));
        host
    });
    let commands = |name| page("operate/joining", name);
    a1.run(&commands("init"));
    for (host, rights) in [(&b1, "site-b --role data"), (&w1, "witness --role witness")] {
        a1.run("domain-ctl status | grep ^WARNING");
        a1.run(&commands("token").replace("site-b --role data", rights));
        host.run(&format!("mv ../a1/site-b.token .; {}", commands("join")));
    }
    a1.run(&page("start/install", "volume"));
    w1.until("domain-ctl status --check");
    b1.run("systemctl is-enabled isthmusd; test -e /etc/isthmus/tls/ca-key.pem");
    w1.run("test ! -e /etc/isthmus/tls/ca-key.pem");
}
