//! A repository on a real S3 server, and what the tests do with volumes.

use crate::processes::rounds::SOON;
use isthmus_api::{Backup, BackupList, ObservedJob};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use tempfile::TempDir;
use test_s3::{Faults, KEY_ID, SECRET, Server};
use tests::cluster::Cluster;
use tests::{Node, scratch, tool, verify};

pub const MIB: usize = 1 << 20;
pub const URL: &str = "s3://bucket/isthmus";
pub const PASSWORD: &str = "correct horse battery";
/// The repository's name in the clusters.
pub const NAME: &str = "offsite";

pub struct Store {
    pub folder: TempDir,
    pub server: Option<Server>,
    port: u16,
}

impl Store {
    pub fn start() -> Store {
        let folder = scratch::folder(false);
        fs::create_dir_all(folder.path().join("s3/bucket")).unwrap();
        fs::write(folder.path().join("password"), format!("{PASSWORD}\n")).unwrap();
        let keys = format!("AWS_ACCESS_KEY_ID={KEY_ID}\nAWS_SECRET_ACCESS_KEY={SECRET}\n");
        fs::write(folder.path().join("s3.env"), keys).unwrap();
        let mut store = Store {
            folder,
            server: None,
            port: 0,
        };
        store.restart();
        store
    }

    pub fn restart(&mut self) {
        self.server = None;
        let server = Server::start(
            &self.folder.path().join("s3"),
            self.port,
            None,
            Faults::default(),
        )
        .unwrap();
        (self.port, self.server) = (server.port(), Some(server));
    }

    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Runs `create repository` with this URL and password file. Returns the error, if any.
    pub fn try_add(&self, cluster: &Cluster, url: &str, password: &str) -> Option<String> {
        let (endpoint, keys, password) =
            (self.endpoint(), self.file("s3.env"), self.file(password));
        let flags = [
            "--url",
            url,
            "--endpoint",
            &endpoint,
            "--credentials",
            &keys,
            "--password-file",
            &password,
        ];
        // The witness has no key, and has to ask a data node.
        let said = cluster.domain_ctl_at(
            Node::W1,
            &[&["create", "repository", NAME], &flags[..]].concat(),
        );
        (said.code != Some(0)).then_some(said.complaints)
    }

    pub fn add_to(&self, cluster: &Cluster) {
        assert_eq!(self.try_add(cluster, URL, "password"), None);
    }

    /// Runs restic through the server, and returns its output.
    pub fn restic(&self, arguments: &[&str]) -> Vec<u8> {
        let mut restic = tool::command(None, 4 * SOON, "restic");
        restic.args([
            "--no-cache",
            "-r",
            &format!("s3:{}/bucket/isthmus", self.endpoint()),
        ]);
        restic.envs([
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", SECRET),
            ("RESTIC_PASSWORD", PASSWORD),
        ]);
        let Output {
            status,
            stdout,
            stderr,
        } = restic.args(arguments).output().unwrap();
        assert!(
            status.success(),
            "restic {arguments:?}: {status}: {}",
            String::from_utf8_lossy(&stderr)
        );
        stdout
    }

    /// The packs, the largest last.
    pub fn packs(&self) -> Vec<PathBuf> {
        let mut packs = files_under(&self.folder.path().join("s3/bucket/isthmus/data"));
        packs.sort_by_key(|it| it.metadata().map_or(0, |it| it.len()));
        packs
    }
}

pub fn files_under(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|it| it.path());
    paths
        .flat_map(|it| {
            if it.is_dir() {
                files_under(&it)
            } else {
                vec![it]
            }
        })
        .collect()
}

/// Writes bytes that depend on `seed` and can't be compressed.
pub fn write(
    cluster: &Cluster,
    at: Node,
    volume: &str,
    (offset, length): (usize, usize),
    seed: u8,
) {
    let mut data = vec![0; length];
    blake3::Hasher::new()
        .update(&[seed])
        .finalize_xof()
        .fill(&mut data);
    let mut session = verify::open(&cluster.nbd(at), volume, SOON);
    for (piece, offset) in data.chunks(MIB).zip((offset..).step_by(MIB)) {
        session.write(offset as u64, piece).unwrap();
    }
    session.close();
}

/// The hash of a volume's content.
pub fn content(cluster: &Cluster, at: Node, volume: &str) -> blake3::Hash {
    hash_of(cluster, at, volume, cluster.volume(volume).unwrap().bytes)
}

/// The hash of an export of this size.
pub fn hash_of(cluster: &Cluster, at: Node, export: &str, bytes: u64) -> blake3::Hash {
    let mut data = vec![0; bytes as usize];
    let mut session = verify::open(&cluster.nbd(at), export, SOON);
    for (piece, offset) in data.chunks_mut(MIB).zip((0..).step_by(MIB)) {
        session.read(offset, piece).unwrap();
    }
    session.close();
    blake3::hash(&data)
}

pub fn back_up(cluster: &Cluster, volumes: &[&str]) -> Backup {
    let out = cluster.done(
        &[
            &[
                "backup",
                "volume",
                "--repository",
                NAME,
                "--wait",
                "-o",
                "json",
            ],
            volumes,
        ]
        .concat(),
    );
    let job: ObservedJob = serde_json::from_str(&out).unwrap();
    cluster
        .get(&["describe", "backup", &job.job.backup.unwrap()])
        .unwrap()
}

pub fn backups(cluster: &Cluster) -> Vec<Backup> {
    serde_json::from_str::<BackupList>(&cluster.done(&["get", "backups", "-o", "json"]))
        .unwrap()
        .items
}

/// The arguments of a restore.
pub fn restore<'a>(volume: &'a str, flags: &[&'a str]) -> Vec<&'a str> {
    [&["restore", "volume", volume, "--repository", NAME], flags].concat()
}

#[track_caller]
pub fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}
