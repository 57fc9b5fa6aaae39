//! A volume that takes snapshots, as the bench of those sees it; and ours.

use anyhow::{Context, ensure};
use isthmus_api::{CreateSnapshot, SnapshotCreated, SnapshotState};
use std::path::PathBuf;
use std::time::Duration;
use tests::cluster::{Cluster, Node};
use tests::nbd::Session;
use tests::nbd::endpoint::Endpoint;
use tests::{http, patience, scratch, verify};

const SOON: Duration = Duration::from_secs(60);

/// One new volume, removed when dropped.
pub trait Subject {
    /// Its NBD server over TCP, and its name there.
    fn export(&self) -> (Endpoint, String);

    /// Where fio opens it.
    fn uri(&self) -> String {
        let (endpoint, name) = self.export();
        endpoint.uri(&name)
    }

    /// Takes the snapshot of this number: 1, 2, 3 …
    ///
    /// # Errors
    /// It is refused.
    fn take(&mut self, number: u32) -> anyhow::Result<()>;

    /// Deletes its only snapshot, and waits until that work is over.
    ///
    /// # Errors
    /// It is refused.
    fn delete(&mut self) -> anyhow::Result<()>;

    /// What the files of one copy take now.
    fn allocated_bytes(&self) -> u64;
}

/// A volume of ours, served at `a1`.
pub struct Ours<'a> {
    cluster: &'a mut Cluster,
    name: String,
    folder: PathBuf,
    /// Somebody has the volume open all the time, as in life.
    client: Option<Session>,
}

impl<'a> Ours<'a> {
    /// A new one.
    ///
    /// # Errors
    /// It is not shown.
    pub fn new(cluster: &'a mut Cluster, name: &str, bytes: u64) -> anyhow::Result<Ours<'a>> {
        cluster.done(&["create", "volume", name, "--size", &bytes.to_string()]);
        let id = cluster.volume(name).context("the volume is not shown")?.id;
        Ok(Ours {
            folder: cluster.folder().join(format!("b1/volumes/{id}")),
            client: Some(verify::open(&cluster.nbd(Node::A1), name, SOON)),
            name: name.to_owned(),
            cluster,
        })
    }

    /// Its cluster.
    pub fn cluster(&mut self) -> &mut Cluster {
        self.cluster
    }
}

impl Subject for Ours<'_> {
    fn export(&self) -> (Endpoint, String) {
        (self.cluster.nbd(Node::A1), self.name.clone())
    }

    fn take(&mut self, number: u32) -> anyhow::Result<()> {
        let name = format!("{}-{number}", self.name);
        take(self.cluster, name, vec![self.name.clone()])
    }

    fn delete(&mut self) -> anyhow::Result<()> {
        let name = format!("{}-1", self.name);
        self.cluster.done(&["delete", "snapshot", &name, "--wait"]);
        Ok(())
    }

    fn allocated_bytes(&self) -> u64 {
        scratch::allocated_bytes(&self.folder)
    }
}

impl Drop for Ours<'_> {
    fn drop(&mut self) {
        if let Some(client) = self.client.take().filter(|_| !std::thread::panicking()) {
            client.close();
            (self.cluster).until_done(&["delete", "volume", &self.name, "--now"], SOON);
            // Or the next one would be measured beside that work.
            patience::within(SOON, || (!self.folder.exists()).then_some(()));
        }
    }
}

/// Takes a snapshot by the admin API, without the start of a program.
///
/// # Errors
/// It is refused, or not ready when it is answered.
pub fn take(cluster: &Cluster, name: String, volumes: Vec<String>) -> anyhow::Result<()> {
    let wanted = CreateSnapshot {
        name,
        volumes,
        reason: String::new(),
    };
    let made: SnapshotCreated =
        http::post(cluster.addresses(Node::A1).api(), "/v1/snapshots", &wanted)?;
    ensure!(made.state == SnapshotState::Ready, "{made:?}");
    Ok(())
}
