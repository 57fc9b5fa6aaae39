//! The node's part in freezing file systems for a snapshot. [`crate::snapshots::freeze`] describes the protocol.
//!
//! A marker file exists while a file system may be frozen. After a crash, the next driver finds it, and thaws.

use super::Machine;
use super::mounted::Mounted;
use crate::snapshots::freeze::{LEASE, is_current};
use crate::{labels, waiting};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle, Scope};
use std::time::{Duration, Instant};
use std::{fs, io};
use tonic::Status;
use tracing::{info, warn};

/// The interval at which this machine's node is asked for requests, and the shorter one while a request is served.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
const BUSY_INTERVAL: Duration = Duration::from_millis(25);
const MARKER_SUFFIX: &str = ".frozen";

/// Serves requests to freeze. Dropping it waits until all file systems are thawed.
pub struct Freezer {
    stop: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Freezer {
    /// Starts its thread.
    pub fn start(machine: Arc<Machine>) -> io::Result<Freezer> {
        let mut left = BTreeMap::new();
        for entry in fs::read_dir(&machine.attachments.folder)? {
            let entry = entry?;
            // A volume's own folder may have such a name, too.
            if let Some(volume) = entry
                .file_name()
                .to_str()
                .and_then(|it| it.strip_suffix(MARKER_SUFFIX))
                && entry.file_type()?.is_file()
            {
                left.insert(volume.to_owned(), fs::read_to_string(entry.path())?);
            }
        }
        let (stop, stopped) = mpsc::channel();
        let run = move || {
            let requests = Requests {
                machine: &machine,
                tokens: Mutex::new(left.clone()),
                serving: Mutex::default(),
            };
            thread::scope(|scope| requests.run(scope, left, &stopped));
        };
        let thread = Some(
            thread::Builder::new()
                .name("freezer".to_owned())
                .spawn(run)?,
        );
        Ok(Freezer { stop, thread })
    }
}

impl Drop for Freezer {
    fn drop(&mut self) {
        // Both fail only if the thread has panicked.
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

struct Requests<'a> {
    machine: &'a Machine,
    /// The requests that the cluster had last, by volume.
    tokens: Mutex<BTreeMap<String, String>>,
    /// The volumes whose request a thread serves.
    serving: Mutex<BTreeSet<String>>,
}

impl Requests<'_> {
    fn run<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        left: BTreeMap<String, String>,
        stopped: &mpsc::Receiver<()>,
    ) {
        for (volume, token) in &left {
            self.spawn(scope, volume, token, Requests::resume);
        }
        let (mut seen, mut stop_by) = (left, None);
        loop {
            let is_idle = self.serving.lock().is_empty();
            if stop_by.is_some_and(|end| is_idle || Instant::now() > end) {
                return;
            }
            match stopped.recv_timeout(if is_idle {
                IDLE_INTERVAL
            } else {
                BUSY_INTERVAL
            }) {
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
                Ok(()) => stop_by = Some(Instant::now() + LEASE),
            }
            // Without an answer, the leases end the freezes.
            let Ok(tokens) = self.machine.driver.cluster.own_labels(labels::FREEZE) else {
                continue;
            };
            seen.retain(|volume, _| tokens.contains_key(volume));
            self.tokens.lock().clone_from(&tokens);
            for (volume, token) in tokens {
                if stop_by.is_none()
                    && seen.get(&volume) != Some(&token)
                    && !self.serving.lock().contains(&volume)
                {
                    self.spawn(scope, &volume, &token, Requests::serve);
                    seen.insert(volume, token);
                }
            }
        }
    }

    fn spawn<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        volume: &str,
        token: &str,
        work: fn(&Self, &str, &str) -> Result<(), Status>,
    ) {
        let (volume, token) = (volume.to_owned(), token.to_owned());
        self.serving.lock().insert(volume.clone());
        scope.spawn(move || {
            if let Err(error) = work(self, &volume, &token) {
                warn!(
                    volume,
                    reason = error.message(),
                    "freezing for a snapshot has failed"
                );
            }
            self.serving.lock().remove(&volume);
        });
    }

    fn serve(&self, volume: &str, token: &str) -> Result<(), Status> {
        let cluster = &self.machine.driver.cluster;
        let found = cluster.volume(volume)?;
        let node = self.machine.local_node(Some(&found))?;
        if !is_current(token, &found) || found.published.iter().all(|it| it.node != node.name) {
            return Ok(());
        }
        // The claim keeps the volume from being mounted or unmounted meanwhile.
        let claim = || Ok::<_, Status>(self.machine.claim(volume));
        let claim = waiting::until(waiting::USUAL, claim, |it| {
            it.is_ok() || !self.is_requested(volume, token)
        })??;
        let mut ours = None;
        if let Some(mounted) = Mounted::find(self.machine, volume)? {
            let marker = self.marker(volume);
            fs::write(&marker, token)
                .map_err(|error| Status::internal(format!("{}: {error}", marker.display())))?;
            match mounted.freeze() {
                Ok(true) => ours = Some(mounted),
                other => self.unmark(volume).and(other.map(drop))?,
            }
        }
        let begun = Instant::now();
        // The lease must end on time even if the cluster does not answer.
        thread::scope(|scope| {
            let answer = scope.spawn(|| cluster.label(volume, [(labels::FROZEN, Some(token))]));
            self.thaw_when_due(volume, token, ours)?;
            info!(
                volume,
                ms = begun.elapsed().as_millis(),
                "the volume was frozen for a snapshot"
            );
            Ok::<_, Status>(answer.join().unwrap_or(Ok(()))?)
        })?;
        drop(claim);
        self.remove_labels(volume, token)
    }

    /// Finishes the freeze of a driver that has crashed. Its controller may still rely on it.
    fn resume(&self, volume: &str, token: &str) -> Result<(), Status> {
        let claim = self.machine.claim(volume);
        self.thaw_when_due(volume, token, Mounted::find(self.machine, volume)?)?;
        // A thawed volume can be unmounted without waiting for the cluster.
        drop(claim);
        self.remove_labels(volume, token)
    }

    fn thaw_when_due(
        &self,
        volume: &str,
        token: &str,
        mounted: Option<Mounted>,
    ) -> Result<(), Status> {
        let end = Instant::now() + LEASE;
        while self.is_requested(volume, token) && Instant::now() < end {
            thread::sleep(BUSY_INTERVAL);
        }
        mounted.as_ref().map_or(Ok(()), Mounted::thaw)?;
        self.unmark(volume)
    }

    /// Removes the labels that a controller which has gone silent, or a late answer, have left.
    fn remove_labels(&self, volume: &str, token: &str) -> Result<(), Status> {
        let cluster = &self.machine.driver.cluster;
        let present = cluster.volume_confirmed(volume)?.labels;
        let left = [labels::FREEZE, labels::FROZEN]
            .into_iter()
            .filter(|key| present.get(*key).is_some_and(|it| it == token));
        match Vec::from_iter(left.map(|key| (key, None))) {
            left if left.is_empty() => Ok(()),
            left => Ok(cluster.label(volume, left)?),
        }
    }

    fn is_requested(&self, volume: &str, token: &str) -> bool {
        self.tokens.lock().get(volume).is_some_and(|it| it == token)
    }

    fn marker(&self, volume: &str) -> PathBuf {
        self.machine
            .attachments
            .folder
            .join(format!("{volume}{MARKER_SUFFIX}"))
    }

    fn unmark(&self, volume: &str) -> Result<(), Status> {
        match fs::remove_file(self.marker(volume)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Status::internal(
                format!("{}: {error}", self.marker(volume).display()),
            )),
            _ => Ok(()),
        }
    }
}
