//! The `kubectl` on the path against nodes, without Kubernetes. It also runs the commands of docs/kubernetes/kubectl.md.

use crate::processes::access;
use crate::processes::rounds::SOON;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use tests::binaries::workspace;
use tests::patience::wait_until;
use tests::quickstart::Quickstart;
use tests::{Node, tool, turn};

/// Someone with a folder of their own, which is also their home.
struct User<'a> {
    folder: &'a Path,
    kubeconfig: &'a str,
}

impl User<'_> {
    fn shell(&self, mut command: Command, script: &str) -> Command {
        command
            .args(["-ec", &format!("exec 2>&1\n{script}")])
            .current_dir(self.folder)
            .env("HOME", self.folder)
            .env("KUBECONFIG", self.folder.join(self.kubeconfig))
            .env("NO_PROXY", "*");
        command
    }

    /// Whether the script succeeded, and what it printed, with single spaces.
    fn run(&self, script: &str) -> (bool, String) {
        let mut shell = self.shell(tool::command(None, SOON * 2, "sh"), script);
        let output = shell.output().unwrap();
        let text = squeezed(&String::from_utf8_lossy(&output.stdout));
        (output.status.success(), text)
    }

    #[track_caller]
    fn done(&self, arguments: &str, words: &str) {
        let (succeeded, text) = self.run(&format!("kubectl {arguments}"));
        assert!(succeeded && text.contains(words), "{arguments}: {text}");
    }

    #[track_caller]
    fn refused(&self, arguments: &str, words: &str) {
        let (succeeded, text) = self.run(&format!("kubectl {arguments}"));
        assert!(!succeeded && text.contains(words), "{arguments}: {text}");
    }

    #[track_caller]
    fn prints(&self, arguments: &str, all: &str) {
        let said = self.run(&format!("kubectl {arguments}"));
        assert_eq!(said, (true, all.to_owned()), "{arguments}");
    }

    /// Writes `m.yaml`.
    fn write(&self, metadata: &str, spec: &str) {
        let text = format!(
            "apiVersion: stork.libopenstorage.org/v1alpha1\nkind: ClusterDomainUpdate\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n"
        );
        fs::write(self.folder.join("m.yaml"), text).unwrap();
    }

    fn watch(&self, arguments: &str) -> Watch {
        let script = format!("exec kubectl get --watch {arguments}");
        let mut shell = self.shell(Command::new("sh"), &script);
        let mut child = shell.stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = output.lines().map_while(Result::ok);
            lines.try_for_each(|line| send.send(squeezed(&line)))
        });
        Watch { child, lines }
    }
}

/// A running `kubectl get --watch`, ended when dropped.
struct Watch {
    child: Child,
    lines: Receiver<String>,
}

impl Watch {
    #[track_caller]
    fn next(&self, beginning: &str) {
        let line = self.lines.recv_timeout(SOON).expect(beginning);
        assert!(line.starts_with(beginning), "{line}");
    }

    #[track_caller]
    fn until(&self, words: &str) {
        while !self.lines.recv_timeout(SOON).expect(words).contains(words) {}
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn squeezed(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The commands that the page marks with this name.
fn page(name: &str) -> String {
    let text = fs::read_to_string(workspace().join("docs/kubernetes/kubectl.md")).unwrap();
    let mark = format!("<!-- tested: {name} -->\n```sh\n");
    let (_, rest) = text.split_once(&mark).expect(name);
    rest.split_once("```").unwrap().0.to_owned()
}

#[test]
fn kubectl_fails_a_quickstart_cluster_over() {
    let _turn = turn::take();
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("isthmus-data");
    let quickstart = Quickstart::start(&data, &["--volume", "demo:1MiB"]);
    assert!(
        quickstart
            .until("Ctrl-C")
            .contains("isthmus-data/kubeconfig")
    );
    let user = User {
        folder: folder.path(),
        kubeconfig: "isthmus-data/kubeconfig",
    };
    user.done("version", "+isthmus");
    user.done("api-resources", "clusterdomainupdates cdu");
    user.done("explain cdu.spec", "active <boolean> -required-");
    let columns = "NAME LOCAL-DOMAIN ACTIVE INACTIVE AGE";
    user.done(
        "--context a1 get cds",
        &format!("{columns} quickstart site-a"),
    );
    let domains = user.watch("cds");
    domains.until("site-a (InSync), site-b (InSync)");
    for (spec, words) in [
        ("clusterdomain: site-a", "active"),
        (
            "clusterdomain: site-a, active: false, force: true",
            "unknown field",
        ),
        (
            "clusterdomain: site-x, active: false",
            "spec.clusterdomain: Not found",
        ),
        (
            "clusterdomain: site-a, active: true",
            "site-a is active already",
        ),
    ] {
        user.write("name: wrong", spec);
        user.refused("create -f m.yaml", words);
    }

    let a1 = fs::read_to_string(data.join("a1.pid")).unwrap();
    let a1 = Pid::from_raw(a1.trim().parse().unwrap()).unwrap();
    kill_process(a1, Signal::KILL).unwrap();
    let (succeeded, said) = user.run(&page("failover"));
    assert!(succeeded && said.ends_with("/site-a-off created"), "{said}");
    assert!(said.contains("site-a is marked inactive"), "{said}");
    let wait = "kubectl wait --for=jsonpath={.status.status}=Successful cdu/site-a-off";
    let (succeeded, said) = user.run(wait);
    // kubectl 1.20 can wait only for conditions.
    assert!(
        succeeded || said.contains("unrecognized condition"),
        "{said}"
    );
    let updates = user.watch("cdu");
    updates.next("NAME CLUSTERDOMAIN ACTIVE STATUS REASON AGE");
    updates.until("site-a-off site-a false Successful");
    domains.until("site-b site-b (InSync) site-a (NotInSync)");
    the_record_stays(&user);

    user.write("name: last", "clusterdomain: site-b, active: false");
    for command in ["create -f m.yaml", "create -f m.yaml --dry-run=server"] {
        user.refused(command, "the last active data domain");
    }
    user.write(
        "generateName: again-",
        "clusterdomain: site-a, active: false",
    );
    user.done("create -f m.yaml", "/site-a-off created");
    user.write("generateName: back-", "clusterdomain: site-a, active: true");
    user.done("create -f m.yaml --dry-run=server", "(server dry run)");
    user.done("create -f m.yaml", "/back-");
    updates.next("back-");
    user.done("get cdu site-a-off", "was reversed by back-");
    let selected = "get cdu --field-selector metadata.name=site-a-off -o name";
    user.prints(
        selected,
        "clusterdomainupdate.stork.libopenstorage.org/site-a-off",
    );
    user.prints("get cdu -l team=blue -o name", "");
    assert_eq!(quickstart.stop(), Some(0));
}

fn the_record_stays(user: &User<'_>) {
    user.refused("create -f clusterdomainupdate.yaml", "(AlreadyExists)");
    user.refused("delete cdu site-a-off", "can't be deleted");
    user.refused("label cdu site-a-off team=blue", "can't be changed");
    user.write("name: site-a-off", "clusterdomain: site-a, active: true");
    user.refused("apply -f m.yaml", "can't be changed");
    let missing = r#"(NotFound): clusterdomainupdates.stork.libopenstorage.org "wrong" not found"#;
    user.refused("get cdu wrong", missing);
    user.done("describe cdu site-a-off", "change-cause: fire drill");
    let states = "--context w1 get cds -o 'jsonpath={..clusterDomainInfos[*].state}'";
    user.prints(states, "Inactive Active");
}

#[test]
fn over_https_kubectl_has_the_rights_of_its_credential() {
    let cluster = access::start("");
    let folder = cluster.folder();
    let user = User {
        folder,
        kubeconfig: "isthmus.kubeconfig",
    };
    let oncall = access::token(&cluster, "oncall --role operator");
    fs::write(folder.join("oncall.token"), oncall).unwrap();
    fs::copy(folder.join("tls/ca.pem"), folder.join("ca.pem")).unwrap();
    let commands = page("kubeconfig")
        .replace(
            "https://10.0.1.10:9443",
            &access::url(&cluster, Node::A1, ""),
        )
        .replace(
            "https://10.0.2.10:9443",
            &access::url(&cluster, Node::B1, ""),
        );
    assert!(!commands.contains("//10."), "{commands}");
    let (succeeded, said) = user.run(&commands);
    assert!(succeeded && said.contains("LOCAL-DOMAIN"), "{said}");

    let keys = folder.join("monitor");
    let create = "create certificate monitor --role viewer --directory".split(' ');
    cluster.done(&create.chain(keys.to_str()).collect::<Vec<_>>());
    let files = "client-certificate: monitor/client-cert.pem, client-key: monitor/client-key.pem";
    let kubeconfig = folder.join(user.kubeconfig);
    let text = fs::read_to_string(&kubeconfig).unwrap();
    let others = format!(
        "- {{name: monitor, user: {{{files}}}}}\n- {{name: stranger, user: {{token: wrong}}}}\n"
    );
    fs::write(kubeconfig, text + &others).unwrap();
    user.write("name: drill", "clusterdomain: site-a, active: false");
    user.refused("--user monitor create -f m.yaml", "(Forbidden)");
    user.refused("--user stranger get cdu", "You must be logged in");
    user.refused("--as monitor create -f m.yaml", "does not impersonate");
    let page_elsewhere = ["-H", "origin: https://example.com"];
    let (status, said) = access::curl(
        &cluster,
        &access::url(&cluster, Node::B1, "/apis"),
        &page_elsewhere,
    );
    assert!(
        status == 403 && said.contains(r#""kind":"Status""#),
        "{said}"
    );

    user.done("apply -f m.yaml", "/drill created");
    user.prints(
        "apply -f m.yaml",
        "clusterdomainupdate.stork.libopenstorage.org/drill unchanged",
    );
    user.done("apply -f m.yaml --server-side", "/drill serverside-applied");
    access::in_the_trail(
        &cluster,
        "oncall from",
        "deactivates cluster domain site-a: kubectl apply",
    );
    let mut watch = user.watch("cdu --user monitor");
    watch.until("drill site-a false Successful");
    cluster.done(&["activate", "clusterdomain", "site-a", "--name", "back"]);
    watch.next("back site-a true Pending");
    watch.next("back site-a true Successful");
    cluster.done(&["revoke", "monitor"]);
    watch.until("was revoked");
    wait_until("the watch ends", SOON, || watch.child.try_wait().unwrap());
}
