//! One site: its Kubernetes cluster as `deploy/kubernetes` sets it up, its operator and its pods.

use super::kubelet::Kubelet;
use super::ledger::Ledger;
use super::storage::{Access, Judge, Storage};
use serde_json::Value;
use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::NamedTempFile;
use test_kubernetes::Kubernetes;
use tests::control::Said;
use tests::{Node, binaries, tool};

pub const SYSTEM: &str = "isthmus-system";
/// The one program that hooks may run.
pub const SHELL: &str = "/bin/sh";
/// Lines of the operator's log that a failed test prints.
const LOG_LINES: usize = 60;

pub struct Site {
    pub access: Access,
    /// The namespace of its pairs, schedules and actions.
    pub namespace: &'static str,
    kubelet: Option<Kubelet>,
    operator: Option<Child>,
    log: NamedTempFile,
    pub cluster: Kubernetes,
}

impl Site {
    pub fn new(storage: &Storage, node: Node) -> Site {
        let cluster = Kubernetes::start();
        for file in [
            "namespace",
            "crds",
            "operator-rbac",
            "pair-rbac",
            "applications-rbac",
            "backups-rbac",
        ] {
            let text = fs::read_to_string(
                binaries::workspace().join(format!("deploy/kubernetes/{file}.yaml")),
            )
            .unwrap();
            for mut object in serde_saphyr::from_multiple::<Value>(&text).unwrap() {
                // What the kustomization does.
                if object["kind"] == "ServiceAccount" || object["kind"] == "Secret" {
                    object["metadata"]["namespace"] = SYSTEM.into();
                }
                cluster.apply_object(&object).unwrap();
            }
        }
        cluster.apply(include_str!("kubevirt.yaml")).unwrap();
        Site {
            access: storage.access(node),
            namespace: "blue",
            kubelet: None,
            operator: None,
            log: NamedTempFile::new().unwrap(),
            cluster,
        }
    }

    pub fn start_kubelet(&mut self, judge: Judge, ledger: &Ledger) {
        self.kubelet = Some(Kubelet::start(
            (*self.cluster).clone(),
            self.access.clone(),
            judge,
            ledger.clone(),
        ));
    }

    /// Kills the operator if it runs, and starts it with these flags.
    pub fn restart_operator(&mut self, flags: &[&str]) {
        self.kill_operator();
        let mut command = Command::new(binaries::isthmus_operator());
        command
            .args(["run", "--kubeconfig"])
            .arg(self.cluster.kubeconfig_for(SYSTEM, "isthmus-operator"))
            .args([
                "--api",
                &self.access.urls(),
                "--check-interval",
                "1",
                "--allow-hook",
                SHELL,
            ])
            .args(flags)
            .stdin(Stdio::null())
            .stderr(File::options().append(true).open(&self.log).unwrap());
        self.operator = Some(command.spawn().unwrap());
    }

    pub fn kill_operator(&mut self) {
        if let Some(mut operator) = self.operator.take() {
            let _ = operator.kill();
            let _ = operator.wait();
        }
    }

    /// Ends the operator, the API server and all pods, without a word to anybody.
    pub fn crash(&mut self) {
        self.kill_operator();
        self.cluster.stop();
        self.kubelet = None;
    }

    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// Runs `domain-ctl` as the cluster's administrator, by default in its namespace.
    pub fn domain_ctl(&self, words: &str) -> Said {
        let output = tool::command(
            None,
            super::SOON + Duration::from_secs(30),
            binaries::domain_ctl(),
        )
        .env("ISTHMUS_API", self.access.urls())
        .env("KUBECONFIG", self.cluster.kubeconfig())
        .args(words.split_whitespace())
        .args(
            ["-n", self.namespace]
                .iter()
                .filter(|_| !words.contains(" -n ")),
        )
        .output()
        .unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        Said {
            code: output.status.code(),
            out: text(output.stdout),
            complaints: text(output.stderr),
        }
    }

    /// The same for a command that must work; what it printed.
    #[track_caller]
    pub fn done(&self, words: &str) -> String {
        let said = self.domain_ctl(words);
        assert_eq!(said.code, Some(0), "domain-ctl {words}: {said:#?}");
        said.out
    }

    /// Generates a pair at the other site with these flags, and applies it here.
    pub fn pair_with(&self, other: &Site, name: &str, flags: &str) {
        super::until(|| {
            let secret = other
                .cluster
                .get("Secret", SYSTEM, "isthmus-pair-token")
                .unwrap();
            secret["data"]
                .get("token")
                .map(drop)
                .ok_or("the pair has no token".to_owned())
        });
        let generate =
            format!("generate clusterpair {name} --service-account {SYSTEM}/isthmus-pair {flags}");
        self.cluster.apply(&other.done(&generate)).unwrap();
        self.until("ClusterPair", name, "/status/schedulerStatus", "Ready");
    }

    /// An object in its namespace, or outside of namespaces. Null if there is none.
    #[track_caller]
    pub fn get(&self, kind: &str, name: &str) -> Value {
        match self.cluster.get(kind, self.namespace, name) {
            Err(refusal) if refusal.code == 404 => Value::Null,
            found => found.unwrap(),
        }
    }

    #[track_caller]
    pub fn patch(&self, kind: &str, name: &str, patch: &Value) {
        self.cluster
            .patch(kind, self.namespace, name, patch)
            .unwrap();
    }

    /// Waits until a field of an object, named by a JSON pointer, has this value. The object.
    #[track_caller]
    pub fn until(&self, kind: &str, name: &str, field: &str, value: impl Into<Value>) -> Value {
        let value = value.into();
        super::until(|| match self.get(kind, name) {
            object if *object.pointer(field).unwrap_or(&Value::Null) == value => Ok(object),
            object => Err(format!(
                "{field} of {kind} {name} is not {value}: {:#}",
                object["status"]
            )),
        })
    }

    /// Waits for an event that begins like `Normal Ready ClusterPair: Scheduler successfully paired`.
    #[track_caller]
    pub fn until_event(&self, beginning: &str) {
        super::until(|| {
            let shown = |event: &Value| {
                let [severity, reason, kind, message] = [
                    &event["type"],
                    &event["reason"],
                    &event["involvedObject"]["kind"],
                    &event["message"],
                ]
                .map(|field| field.as_str().unwrap());
                format!("{severity} {reason} {kind}: {message}")
            };
            let events: Vec<String> = self
                .cluster
                .list("Event", "")
                .unwrap()
                .iter()
                .map(shown)
                .collect();
            events
                .iter()
                .any(|event| event.starts_with(beginning))
                .then_some(())
                .ok_or_else(|| format!("no event '{beginning}' in {events:#?}"))
        });
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.kill_operator();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!(
                "---- the operator at {}\n{}",
                self.access.node.domain(),
                lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
            );
        }
    }
}
