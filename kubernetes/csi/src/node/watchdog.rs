//! Finds attachments whose process has died, warns the pods that use them, and deletes those that a controller will replace.
//!
//! kubelet restarts a failing container on the same dead mount for ever. Only a new pod makes it call the driver again
//! ([`super::recovery`]).

use super::{Machine, recovery, unattached};
use crate::kubernetes::{Kubernetes, Pod};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tonic::Status;
use tracing::warn;

/// Interval between checks. The check of a healthy attachment costs one `flock`.
const INTERVAL: Duration = Duration::from_secs(2);
/// The pause before a volume's pods are handled again. It doubles each time, up to kubelet's own limit for restarts.
const BACKOFF_MIN: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_secs(300);
/// A volume's backoff starts over once it has been expired for this long.
const BACKOFF_RESET: Duration = Duration::from_secs(600);
const REASON: &str = "VolumeAttachmentDied";

/// Starts the watchdog's thread, which runs until the driver exits.
pub fn start(machine: Arc<Machine>, kubernetes: Kubernetes) -> io::Result<()> {
    let mut watchdog = Watchdog {
        machine,
        kubernetes,
        backoffs: BTreeMap::new(),
    };
    let run = move || {
        loop {
            thread::sleep(INTERVAL);
            if let Err(error) = watchdog.check_all() {
                warn!(%error, "can't list the attachments");
            }
        }
    };
    let thread = thread::Builder::new().name("watchdog".to_owned());
    thread.spawn::<_, ()>(run).map(drop)
}

struct Watchdog {
    machine: Arc<Machine>,
    kubernetes: Kubernetes,
    /// By volume.
    backoffs: BTreeMap<String, Backoff>,
}

#[derive(Clone, Copy)]
struct Backoff {
    pause: Duration,
    until: Instant,
}

impl Watchdog {
    fn check_all(&mut self) -> io::Result<()> {
        let now = Instant::now();
        self.backoffs
            .retain(|_, backoff| now < backoff.until + BACKOFF_RESET);
        for entry in fs::read_dir(&self.machine.attachments.folder)? {
            let name = entry?.file_name();
            if let Some(volume) = name.to_str().and_then(|name| name.strip_suffix(".lock")) {
                self.check(volume);
            }
        }
        Ok(())
    }

    fn check(&mut self, volume: &str) {
        let last = self.backoffs.get(volume).copied();
        if last.is_some_and(|last| Instant::now() < last.until) {
            return;
        }
        match dead_mounts(&self.machine, volume) {
            Ok(points) if points.is_empty() => return,
            Ok(points) => self.handle_pods(volume, &points),
            Err(error) => warn!(
                volume,
                reason = error.message(),
                "can't check the attachment"
            ),
        }
        let pause = last.map_or(BACKOFF_MIN, |last| BACKOFF_MAX.min(last.pause * 2));
        let until = Instant::now() + pause;
        self.backoffs
            .insert(volume.to_owned(), Backoff { pause, until });
    }

    fn handle_pods(&self, volume: &str, points: &[PathBuf]) {
        warn!(volume, "the process that attaches the volume has died");
        let pods = match self.kubernetes.pods() {
            Ok(pods) => pods,
            Err(error) => {
                warn!(volume, "can't list this node's pods: {error:#}");
                return;
            }
        };
        for pod in &pods {
            if pod.is_active() && points.iter().any(|point| pod.owns(point)) {
                self.handle_pod(volume, pod);
            }
        }
    }

    fn handle_pod(&self, volume: &str, pod: &Pod) {
        let name = pod.full_name();
        let remedy = if pod.is_replaceable() {
            "Deleting this pod, so that its replacement gets the volume back"
        } else {
            "Delete this pod and create it again to get the volume back"
        };
        let text = format!(
            "The process that attaches the volume {volume} to node {} has died. All I/O fails, and writes that were not synced may be lost. {remedy}.",
            self.kubernetes.node()
        );
        warn!(volume, pod = name, "{text}");
        if let Err(error) = self.kubernetes.warn(pod, REASON, &text) {
            warn!(volume, pod = name, "can't record the event: {error:#}");
        }
        if pod.is_replaceable()
            && let Err(error) = self.kubernetes.delete(pod)
        {
            warn!(volume, pod = name, "can't delete the pod: {error:#}");
        }
    }
}

/// The mount points of the volume if its attachment has died, and none otherwise.
fn dead_mounts(machine: &Machine, volume: &str) -> Result<Vec<PathBuf>, Status> {
    let find = || -> Result<Vec<PathBuf>, Status> {
        if !recovery::has_died(machine, volume)? {
            return Ok(Vec::new());
        }
        recovery::mount_points(machine, volume)
    };
    // A claim makes kubelet's calls fail, so a healthy volume is never claimed.
    if find()?.is_empty() {
        return Ok(Vec::new());
    }
    // A call in progress may be replacing the attachment: the mounts found could be those of the new one.
    let Ok(_claim) = machine.claim(volume) else {
        return Ok(Vec::new());
    };
    // A container can't be stopped while its I/O waits.
    if let Err(error) = machine.attachments.fail_if_dead(volume) {
        let error = unattached(error);
        warn!(volume, reason = error.message(), "can't fail pending I/O");
    }
    find()
}
