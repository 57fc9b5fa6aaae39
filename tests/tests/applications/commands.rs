//! storkctl's commands in `domain-ctl`, compared with storkctl's tables and texts. No operator runs: the tests write the statuses.

mod activation;
mod backups;
mod creation;
mod pairing;
mod performing;
mod planning;
mod tables;

use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines, Read};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;
use test_kubernetes::Kubernetes;
use tests::{binaries, tool};

const VERSION: &str = "stork.libopenstorage.org/v1alpha1";
const ENDS_WITHIN: Duration = Duration::from_secs(90);

/// A Kubernetes cluster, and a user who has no storage cluster and no login.
struct Site {
    kubernetes: Kubernetes,
}

/// What a command did.
#[derive(Debug, PartialEq)]
struct Ended {
    code: i32,
    out: String,
    err: String,
}

/// A command that is still running.
struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Site {
    /// With the definitions and the namespaces blue and green.
    fn start() -> Site {
        let kubernetes = Kubernetes::start();
        let operator = binaries::isthmus_operator();
        kubernetes
            .apply(&tool::run(operator.to_str().unwrap(), &["crds"]))
            .unwrap();
        for name in ["blue", "green"] {
            let namespace =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
            kubernetes.apply_object(&namespace).unwrap();
        }
        Site { kubernetes }
    }

    fn command(&self, line: &str) -> Command {
        let kubeconfig = self.kubernetes.kubeconfig();
        let mut command = tool::command(None, ENDS_WITHIN, binaries::domain_ctl());
        command
            .args(line.split_whitespace())
            .env("XDG_CONFIG_HOME", kubeconfig.parent().unwrap())
            .env("KUBECONFIG", kubeconfig)
            // Something answers there, but no storage cluster.
            .env("ISTHMUS_API", self.kubernetes.url())
            .env("TZ", "UTC");
        command
    }

    fn run(&self, line: &str) -> Ended {
        let output = self.command(line).output().unwrap();
        Ended {
            code: output.status.code().unwrap(),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    fn spawn(&self, line: &str) -> Running {
        let mut command = self.command(line);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Running { child, lines }
    }

    /// What a command prints that succeeds.
    #[track_caller]
    fn out(&self, line: &str) -> String {
        let ended = self.run(line);
        assert_eq!(ended.code, 0, "{line}: {ended:?}");
        ended.out
    }

    #[track_caller]
    fn says(&self, line: &str, text: &str) {
        assert_eq!(self.out(line), format!("{text}\n"), "{line}");
    }

    /// The command fails with exactly this text, and has written nothing.
    #[track_caller]
    fn refuses(&self, line: &str, text: &str) {
        let before = self.writes();
        let ended = self.run(line);
        assert_eq!(ended.err, format!("{text}\n"), "{line}");
        assert!(ended.code != 0 && ended.out.is_empty(), "{line}: {ended:?}");
        assert_eq!(self.writes(), before, "{line}");
    }

    fn writes(&self) -> usize {
        let requests = self.kubernetes.requests();
        requests.iter().filter(|it| it.is_write()).count()
    }

    /// Applies one of stork's kinds; `name` is `NAME` or `NAMESPACE/NAME`. Returns its CREATED cell.
    fn put(&self, kind: &str, name: &str, mut object: Value) -> String {
        let (namespace, name) = name.split_once('/').unwrap_or(("", name));
        object["apiVersion"] = json!(VERSION);
        object["kind"] = json!(kind);
        object["metadata"]["name"] = json!(name);
        if !namespace.is_empty() {
            object["metadata"]["namespace"] = json!(namespace);
        }
        let stored = self.kubernetes.apply_object(&object).unwrap();
        let created = stored["metadata"]["creationTimestamp"].as_str().unwrap();
        let cell = tool::run(
            "env",
            &[
                "LC_ALL=C",
                "date",
                "-u",
                "-d",
                created,
                "+%d %b %y %H:%M UTC",
            ],
        );
        cell.trim().to_owned()
    }

    fn get(&self, kind: &str, name: &str) -> Value {
        let (namespace, name) = name.split_once('/').unwrap_or(("", name));
        self.kubernetes.get(kind, namespace, name).unwrap()
    }

    /// The destination's copy of a schedule whose source is in site-a.
    fn put_static_copy(&self, name: &str, namespaces: &[&str]) {
        let annotations = json!({"stork.libopenstorage.org/static-copy": "true", "isthmus.dev/source-domain": "site-a"});
        let template = json!({"spec": {"clusterPair": "remote", "namespaces": namespaces, "includeVolumes": false}});
        let copy = json!({"metadata": {"annotations": annotations}, "spec": {"suspend": true, "template": template}});
        self.put("MigrationSchedule", name, copy);
    }

    fn put_domains(&self, local: &str, state_of_a: &str) -> String {
        let infos = json!([
            {"name": "site-a", "state": state_of_a, "syncStatus": "InSync"},
            {"name": "site-b", "state": "Active", "syncStatus": "InSync"},
        ]);
        let status = json!({"status": {"localDomain": local, "clusterDomainInfos": infos}});
        self.put("ClusterDomainsStatus", "storage", status)
    }

    /// A Deployment that runs with these replicas, or a stopped copy of one.
    fn put_deployment(&self, name: &str, replicas: u32, is_copy: bool) {
        let (namespace, name) = name.split_once('/').unwrap();
        let labels = json!({"app": name});
        let mut deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": namespace},
            "spec": {
                "replicas": if is_copy { 0 } else { replicas },
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "web"}]}},
            },
        });
        if is_copy {
            deployment["metadata"]["annotations"] = json!({
                "stork.libopenstorage.org/migrated": "true",
                "stork.libopenstorage.org/migrationReplicas": replicas.to_string(),
            });
        }
        self.kubernetes.apply_object(&deployment).unwrap();
    }
}

impl Running {
    fn line(&mut self) -> String {
        self.lines.next().expect("it prints another line").unwrap()
    }

    /// Waits for its end; `out` has the lines that were not read yet.
    fn end(mut self) -> Ended {
        let out = self
            .lines
            .by_ref()
            .map(|line| line.unwrap() + "\n")
            .collect();
        let mut err = String::new();
        self.child
            .stderr
            .take()
            .unwrap()
            .read_to_string(&mut err)
            .unwrap();
        Ended {
            code: self.child.wait().unwrap().code().unwrap(),
            out,
            err,
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.child.try_wait().unwrap().is_none() {
            // Unlike a kill, `timeout` hands it on to the program.
            tool::attempt("kill", &[&self.child.id().to_string()]);
            self.child.wait().unwrap();
        }
    }
}
