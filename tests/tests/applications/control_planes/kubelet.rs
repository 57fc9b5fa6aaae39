//! A stand-in for the controllers and the kubelet of a management cluster: it runs the control plane's pods as plain processes.
//!
//! They share one folder, which starts empty. Secrets become files in it, and the real CSI driver mounts the claims there.

use super::management::CONTROL_PLANE;
use crate::applications::sites::Site;
use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use isthmus_csi_interface::v1::{
    ControllerPublishVolumeRequest, ControllerUnpublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnstageVolumeRequest,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tempfile::TempDir;
use test_kubernetes::{Client, programs};
use tests::csi::{self, Driver};
use tests::{Node, patience, tool};

const ROUND_EVERY: Duration = Duration::from_millis(200);
const GRACE: Duration = Duration::from_secs(2);
const LOG_LINES: usize = 12;

pub struct Kubelet {
    /// The API server's.
    pub port: u16,
    pub folder: TempDir,
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl Kubelet {
    pub fn start(site: &Site) -> Kubelet {
        let (folder, node) = (tempfile::tempdir().unwrap(), site.access.node);
        let port = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let flags = ["--node-name", node.name(), "--api", &site.access.urls()];
        let mut pods = Pods {
            client: (*site.cluster).clone(),
            driver: Driver::start_in(folder.path(), node.name(), &flags),
            folder: folder.path().to_owned(),
            processes: BTreeMap::new(),
            node,
            port,
        };
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(ROUND_EVERY) == Err(RecvTimeoutError::Timeout) {
                if let Err(error) = pods.reconcile() {
                    eprintln!("the kubelet at {}: {error}", node.domain());
                }
            }
            pods.processes.values_mut().for_each(|it| drop(it.kill()));
            // This kills the devices, with what the file systems have not written yet.
            drop(pods.driver);
            pods.processes.values_mut().for_each(|it| drop(it.wait()));
        });
        Kubelet {
            port,
            folder,
            running: Some((stop, thread)),
        }
    }

    pub fn crash(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }

    /// Runs `etcdctl` against the first member.
    pub fn etcdctl(&self, words: &str) -> String {
        let output = tool::command(None, Duration::from_secs(60), programs().join("etcdctl"))
            .args(["--endpoints=unix://etcd-0:2379", "--command-timeout=50s"])
            .args(words.split(' '))
            .current_dir(&self.folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.crash();
        for path in fs::read_dir(&self.folder)
            .unwrap()
            .flatten()
            .map(|it| it.path())
        {
            if thread::panicking() && path.extension().is_some_and(|it| it == "log") {
                let log = fs::read_to_string(&path).unwrap_or_default();
                let lines = Vec::from_iter(log.lines());
                let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
                eprintln!("---- {}\n{}", path.display(), last.join("\n"));
            }
        }
    }
}

struct Pods {
    client: Client,
    driver: Driver,
    folder: PathBuf,
    processes: BTreeMap<String, Child>,
    node: Node,
    port: u16,
}

impl Pods {
    fn reconcile(&mut self) -> Result<()> {
        self.processes
            .retain(|_, it| it.try_wait().unwrap().is_none());
        let wanted = self.wanted()?;
        let mut ending = self.client.list("Pod", CONTROL_PLANE)?;
        ending.retain(|pod| wanted.iter().all(|it| name(it) != name(pod)));
        self.stop(&ending)?;
        for pod in &wanted {
            if !self.processes.contains_key(name(pod)) {
                self.start(pod)?;
            }
        }
        Ok(())
    }

    fn wanted(&self) -> Result<Vec<Value>> {
        let mut pods = Vec::new();
        for kind in ["StatefulSet", "Deployment"] {
            for workload in self.client.list(kind, CONTROL_PLANE)? {
                let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": name(&workload), "uid": workload["metadata"]["uid"]});
                for replica in 0..workload["spec"]["replicas"].as_u64().unwrap() {
                    let pod = format!("{}-{replica}", name(&workload));
                    let mut spec = workload["spec"]["template"]["spec"].clone();
                    if let Some(template) = workload["spec"]["volumeClaimTemplates"].get(0) {
                        let claim = format!("{}-{pod}", name(template));
                        spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
                    }
                    let metadata = json!({"name": pod, "namespace": CONTROL_PLANE, "ownerReferences": [owner]});
                    pods.push(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}));
                }
            }
        }
        Ok(pods)
    }

    fn start(&mut self, pod: &Value) -> Result<()> {
        self.client.apply_object(pod)?;
        if let Some(secret) = pod["spec"]["volumes"][0]["secret"]["secretName"].as_str() {
            let secret = self.client.get("Secret", CONTROL_PLANE, secret)?;
            for (file, content) in secret["data"].as_object().unwrap() {
                fs::write(self.folder.join(file), STANDARD.decode(text(content))?)?;
            }
        }
        if let Some((volume_id, staging_target_path)) = self.volume(pod)? {
            fs::create_dir_all(&staging_target_path)?;
            let publish = ControllerPublishVolumeRequest {
                volume_id: volume_id.clone(),
                node_id: self.node.name().to_owned(),
                volume_capability: Some(csi::mounted("ext4")),
                ..Default::default()
            };
            let driver = &self.driver;
            let published = driver.run(driver.controller().controller_publish_volume(publish))?;
            let stage = NodeStageVolumeRequest {
                volume_id,
                staging_target_path,
                publish_context: published.into_inner().publish_context,
                volume_capability: Some(csi::mounted("ext4")),
                ..Default::default()
            };
            driver.run(driver.node().node_stage_volume(stage))?;
        }
        let log = self.folder.join(name(pod)).with_extension("log");
        let process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "sh", "-ec"])
            .arg(text(&pod["spec"]["containers"][0]["args"][0]))
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", programs().display()))
            .env("POD", name(pod))
            .env("PORT", self.port.to_string())
            .current_dir(&self.folder)
            .stdout(Stdio::null())
            .stderr(File::options().create(true).append(true).open(log)?)
            .spawn()?;
        self.processes.insert(name(pod).to_owned(), process);
        Ok(())
    }

    fn stop(&mut self, pods: &[Value]) -> Result<()> {
        let mut ending =
            Vec::from_iter(pods.iter().filter_map(|it| self.processes.remove(name(it))));
        for process in &ending {
            kill_process(Pid::from_child(process), Signal::TERM)?;
        }
        patience::within(GRACE, || {
            ending.retain_mut(|it| it.try_wait().unwrap().is_none());
            ending.is_empty().then_some(())
        });
        for mut process in ending {
            process.kill()?;
            process.wait()?;
        }
        for pod in pods {
            if let Some((volume_id, staging_target_path)) = self.volume(pod)? {
                let unpublish = ControllerUnpublishVolumeRequest {
                    volume_id: volume_id.clone(),
                    node_id: self.node.name().to_owned(),
                    ..Default::default()
                };
                let unstage = NodeUnstageVolumeRequest {
                    volume_id,
                    staging_target_path,
                };
                let driver = &self.driver;
                driver.run(driver.node().node_unstage_volume(unstage))?;
                driver.run(driver.controller().controller_unpublish_volume(unpublish))?;
            }
            self.client.delete("Pod", CONTROL_PLANE, name(pod))?;
        }
        Ok(())
    }

    /// The Isthmus volume behind a pod's claim, and its mount point.
    fn volume(&self, pod: &Value) -> Result<Option<(String, String)>> {
        let Some(claim) = pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"].as_str()
        else {
            return Ok(None);
        };
        let path = self.folder.join(claim).display().to_string();
        let claim = self
            .client
            .get("PersistentVolumeClaim", CONTROL_PLANE, claim)?;
        let volume = self
            .client
            .get("PersistentVolume", "", text(&claim["spec"]["volumeName"]))?;
        Ok(Some((
            text(&volume["spec"]["csi"]["volumeHandle"]).to_owned(),
            path,
        )))
    }
}

fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
