//! A stand-in for the controllers and the kubelet of one site: pods come and go with the replicas of their workloads.
//!
//! It works through the API only, and notes in the ledger when a pod runs that must not.

use super::ledger::Ledger;
use super::storage::{Access, Judge, VOLUMES};
use super::writer::Writer;
use isthmus_api::DomainState;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use test_kubernetes::{Client, Refusal};
use tests::Node;

const ROUND_EVERY: Duration = Duration::from_millis(400);

/// Dropping it is a crash of the site's machines: their pods stop, and the pods' objects stay.
pub struct Kubelet {
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl Kubelet {
    pub fn start(client: Client, access: Access, judge: Judge, ledger: Ledger) -> Kubelet {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let writers =
                VOLUMES.map(|volume| (volume, Writer::new(access.clone(), ledger.clone(), volume)));
            let site = access.node;
            let mut rounds = Rounds {
                client,
                site,
                judge,
                ledger: ledger.clone(),
                writers: writers.into(),
                terminating: BTreeSet::new(),
            };
            while stopped.recv_timeout(ROUND_EVERY) == Err(RecvTimeoutError::Timeout) {
                // While the API does not answer, pods run on.
                let _ = rounds.one();
            }
            drop(rounds);
            ledger.lock().pods[site.index()].clear();
        });
        Kubelet {
            running: Some((stop, thread)),
        }
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        let (stop, thread) = self.running.take().unwrap();
        drop(stop);
        let _ = thread.join();
    }
}

struct Rounds {
    client: Client,
    site: Node,
    judge: Judge,
    ledger: Ledger,
    writers: BTreeMap<&'static str, Writer>,
    /// Pods that were told to stop. As in Kubernetes, they end even if their workload wants them back; it gets new ones.
    terminating: BTreeSet<String>,
}

impl Rounds {
    fn one(&mut self) -> Result<(), Refusal> {
        let wanted = self.wanted()?;
        let running = self.ledger.lock().pods[self.site.index()].clone();
        for (name, workload) in wanted
            .iter()
            .filter(|(name, _)| !running.contains_key(*name))
        {
            self.start(name, workload)?;
        }
        for pod in self.client.list("Pod", "blue")? {
            let name = pod["metadata"]["name"].as_str().unwrap();
            if pod["metadata"]["ownerReferences"].is_null() {
                continue;
            }
            let stays = wanted.contains_key(name) || self.ledger.lock().stuck.contains(name);
            if stays && !self.terminating.contains(name) {
                continue;
            }
            self.terminating.insert(name.to_owned());
            if running
                .get(name)
                .and_then(Option::as_deref)
                .is_none_or(|volume| self.writers[volume].stop())
            {
                self.terminating.remove(name);
                self.ledger.lock().pods[self.site.index()].remove(name);
                self.client.delete("Pod", "blue", name)?;
            }
        }
        let run_both = || {
            Node::DATA
                .iter()
                .all(|site| self.ledger.lock().uses_volumes(*site))
        };
        if run_both() && self.judge.source_state() == Some(DomainState::Active) && run_both() {
            self.ledger
                .lock()
                .violations
                .push("both sites run, and the source is not fenced".to_owned());
        }
        Ok(())
    }

    /// The pods that the workloads ask for, each with its workload.
    fn wanted(&self) -> Result<BTreeMap<String, Value>, Refusal> {
        let mut pods = BTreeMap::new();
        for kind in ["Deployment", "StatefulSet", "VirtualMachine"] {
            for workload in self.client.list(kind, "blue")? {
                let (name, spec) = (
                    workload["metadata"]["name"].as_str().unwrap(),
                    &workload["spec"],
                );
                for replica in 0..spec["replicas"]
                    .as_u64()
                    .unwrap_or((spec["runStrategy"] == "Always").into())
                {
                    let version = if kind == "VirtualMachine" {
                        "kubevirt.io/v1"
                    } else {
                        "apps/v1"
                    };
                    let owner = json!({"apiVersion": version, "kind": kind, "name": name, "uid": workload["metadata"]["uid"]});
                    pods.insert(
                        format!("{name}-{replica}"),
                        json!({"owner": owner, "volumes": spec["template"]["spec"]["volumes"]}),
                    );
                }
            }
        }
        Ok(pods)
    }

    fn start(&self, name: &str, workload: &Value) -> Result<(), Refusal> {
        let volumes = &workload["volumes"];
        let volume = volumes[0]["persistentVolumeClaim"]["claimName"]
            .as_str()
            .map(|claim| self.volume_of(claim))
            .transpose()?;
        if self.site == Node::B1 && !self.ledger.lock().is_undoing_failback {
            let Some(state) = self.judge.source_state() else {
                return Ok(());
            };
            if state != DomainState::Inactive && self.wanted()?.contains_key(name) {
                self.ledger.lock().violations.push(format!(
                    "the destination starts {name} while the source's domain is {state:?}"
                ));
            }
        }
        self.client.apply_object(&json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "namespace": "blue", "ownerReferences": [workload["owner"]]},
            "spec": {"nodeName": self.site.name(), "containers": [{"name": "main", "image": "main:1"}], "volumes": volumes},
            "status": {"phase": "Running"},
        }))?;
        if let Some(volume) = &volume {
            self.writers[volume.as_str()].start();
        }
        self.ledger.lock().pods[self.site.index()].insert(name.to_owned(), volume);
        Ok(())
    }

    /// The Isthmus volume behind a claim. Nothing binds claims here, so the claim must name its PersistentVolume.
    fn volume_of(&self, claim: &str) -> Result<String, Refusal> {
        let claim = self.client.get("PersistentVolumeClaim", "blue", claim)?;
        let volume = self.client.get(
            "PersistentVolume",
            "",
            claim["spec"]["volumeName"].as_str().unwrap(),
        )?;
        Ok(volume["spec"]["csi"]["volumeHandle"]
            .as_str()
            .unwrap()
            .to_owned())
    }
}
