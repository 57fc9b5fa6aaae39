//! What a released version left behind for later ones: data directories to open, and what people write against its programs ([`interface`]).

pub mod archive;
pub mod backups;
pub mod content;
pub mod deadlock;
pub mod empty_clone;
pub mod extents;
pub mod far;
pub mod handles;
pub mod interface;

use crate::cluster::{Cluster, Options};
use crate::history::{Content, History};
use crate::load::{self, Load, Pattern, Shared};
use crate::nbd::request;
use crate::stamp::{self, SECTOR_BYTES};
use crate::{Node, binaries, patience, tool, verify};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The commit of release 0.3.
pub const THIRD: &str = "caf7c96";
/// What is written before the nodes are killed, in sectors, each `WRITE_SECTORS` with a write of its own.
pub const REGION_SECTORS: u64 = 512;
/// Of the volume; behind the region clients are at work when the nodes are killed.
pub const VOLUME_SECTORS: u64 = 2048;
const WRITE_SECTORS: u64 = 8;
/// The volume of such a cluster.
pub const VOLUME: &str = "demo";
/// Its snapshot, from the second release on.
pub const SNAPSHOT: &str = "written";
/// A clone of that snapshot.
pub const CLONE: &str = "copy";
const SOON: Duration = Duration::from_secs(60);

/// A file that was recorded from a release.
#[must_use]
pub fn kept(release: &str, name: &str) -> PathBuf {
    let folder = binaries::workspace().join("tests/released");
    folder.join(release).join(name)
}

/// Runs `domain-ctl` with these words, which must succeed.
#[track_caller]
pub fn run(cluster: &Cluster, line: &str) {
    cluster.done(&Vec::from_iter(line.split(' ')));
}

/// Raises the cluster's level to the newest.
#[track_caller]
pub fn finish_upgrade(cluster: &Cluster) {
    cluster.done(&["upgrade", "finish"]);
    patience::wait_until("the level has risen", SOON, || {
        cluster.status().filter(|it| it.level == it.level_newest)
    });
}

/// What the region holds: each place was written twice, and acknowledged.
#[must_use]
pub fn history() -> Shared {
    let mut history = History::new(0xe561);
    for place in places().chain(places()) {
        let number = history.begin(place, WRITE_SECTORS, Content::Stamps);
        history.acknowledge(number);
    }
    Arc::new(Mutex::new(history))
}

fn places() -> impl Iterator<Item = u64> {
    (0..REGION_SECTORS).step_by(WRITE_SECTORS as usize)
}

/// Runs a cluster of this program, has it do a bit of everything, kills all its nodes at work, and keeps their data directories in `file` (`.tar.xz`, which keeps once what several of them hold).
///
/// # Panics
/// When something does not work as it should.
pub fn keep_data(program: &Path, file: &Path) {
    let mut options = Options::with_volume(VOLUME_SECTORS * SECTOR_BYTES as u64)
        .and_volume("flushed", 1 << 20, &["--durability", "flush"])
        .running(program)
        .with_configuration("[journal]\nsegment_mib = 8\nsegments = 4\n");
    options.timing = crate::cluster::config::Timing::USUAL;
    let mut cluster = Cluster::start(&options);
    let history = history();
    let mut session = verify::open(&cluster.nbd(Node::A1), VOLUME, SOON);
    for (number, place) in places().chain(places()).enumerate() {
        let mut data = vec![0; WRITE_SECTORS as usize * SECTOR_BYTES];
        let id = load::lock(&history).id();
        stamp::fill(&mut data, id, number as u64, place);
        let offset = place * SECTOR_BYTES as u64;
        session
            .send(
                request::WRITE,
                0,
                number as u64,
                offset,
                data.len() as u32,
                &data,
            )
            .and_then(|()| session.receive())
            .map(|reply| assert_eq!(reply.error, 0, "write {number}"))
            .expect("the volume is served");
    }
    session.close();
    for command in [
        format!("create snapshot {SNAPSHOT} --volume {VOLUME} --volume flushed"),
        format!("create volume {CLONE} --from-snapshot {SNAPSHOT} --volume {VOLUME}"),
        format!("label volume {VOLUME} app=shop"),
        "create schedule yearly --cron @yearly --keep 2 --selector app=shop".to_owned(),
        "create volume deleted --size 1MiB".to_owned(),
        "delete volume deleted".to_owned(),
    ] {
        cluster.done(&Vec::from_iter(command.split(' ')));
    }
    // A domain update, and a resync, are in the catalog's past.
    cluster.deactivate(Node::B1);
    cluster.activate(Node::B1);
    cluster.until_in_sync(SOON);
    let elsewhere = Pattern {
        connections: 2,
        depth: 4,
        sectors: (1, 8),
        align_sectors: 1,
        region: REGION_SECTORS..VOLUME_SECTORS,
        zeros_per_mille: 300,
        seed: 1,
    };
    let load = Load::start(&cluster.nbd(Node::A1), VOLUME, &new_history(), &elsewhere)
        .expect("the volume can be opened");
    load.until_acknowledged(100, SOON);
    cluster.kill_at_once(&Node::ALL);
    assert!(load.join().acknowledged >= 100);
    pack(&cluster, file, &[]);
}

/// Keeps the data directories of a cluster that was stopped, and `more` paths of its folder.
fn pack(cluster: &Cluster, file: &Path, more: &[&str]) {
    let folder = cluster.folder().to_str().expect("a folder of ours");
    let file = file.to_str().expect("a file's name is text");
    // Nothing that the machine's user, or the hour, would change.
    let owner = ["--owner=0", "--group=0", "--numeric-owner", "--mtime=@0"];
    let what = ["--sparse", "-C", folder, "-cJf", file, "a1", "b1", "w1"];
    tool::run("tar", &[&owner[..], &what, more].concat());
}

/// Goes on with the data directories in such a file.
///
/// # Panics
/// When they can't be unpacked, or the cluster does not start.
#[must_use]
pub fn open_data(file: &Path) -> Cluster {
    let unpacked = tempfile::tempdir().expect("a folder in the temporary folder");
    let folder = unpacked.path().to_str().expect("a folder of ours");
    let file = file.to_str().expect("a file's name is text");
    tool::run("tar", &["-C", folder, "-xJf", file]);
    for node in Node::ALL {
        let lock = unpacked.path().join(node.name()).join("lock");
        assert!(fs::exists(lock).unwrap_or(false), "{}", node.name());
    }
    Cluster::start(&Options::with_data(unpacked.path()))
}

fn new_history() -> Shared {
    Arc::new(Mutex::new(History::new(0xe562)))
}
