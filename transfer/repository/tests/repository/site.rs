//! A repository in a temporary folder, with or without an S3 server in front, and stock restic to judge it.

use crate::disk::Disk;
use futures_util::future::BoxFuture;
use isthmus_repository::*;
use isthmus_transfer::{Image, SnapshotIdentity, VolumeDescription};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tempfile::TempDir;
use test_s3::{Faults, Server, Tls};

pub const PASSWORD: &str = "correct horse";

pub struct Site {
    pub server: Option<Server>,
    pub access: Access,
    /// The repository's files.
    pub root: PathBuf,
    pub folder: TempDir,
}

impl Site {
    pub fn folder() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("s3/bucket")).unwrap();
        let root = folder.path().join("s3/bucket/backups");
        let access = Access {
            url: format!("file://{}", root.display()),
            password: PASSWORD.into(),
            ..Access::default()
        };
        Self {
            server: None,
            access,
            root,
            folder,
        }
    }

    pub fn bucket() -> Self {
        let mut site = Self::folder();
        site.serve(0, None);
        site
    }

    pub fn serve(&mut self, port: u16, tls: Option<Tls>) {
        let server =
            Server::start(&self.folder.path().join("s3"), port, tls, Faults::default()).unwrap();
        self.access.url = "s3://bucket/backups".into();
        self.access.endpoint = Some(server.endpoint());
        self.access.credentials = Credentials::Keys {
            id: test_s3::KEY_ID.into(),
            secret: test_s3::SECRET.into(),
            session_token: None,
        };
        self.server = Some(server);
    }

    pub fn set_faults(&self, faults: Faults) {
        *self.server.as_ref().unwrap().faults() = faults;
    }

    pub fn cache(&self) -> PathBuf {
        self.folder.path().join("cache")
    }

    /// As on another node.
    pub fn clear_cache(&self) {
        let _ = fs::remove_dir_all(self.cache());
    }

    pub async fn try_create(&self) -> Result<(Repository, bool), Error> {
        Repository::create(&self.access, &self.cache()).await
    }

    pub async fn create(&self) -> Repository {
        self.try_create().await.unwrap().0
    }

    /// `ISTHMUS_RESTIC` names another version of restic.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command =
            Command::new(std::env::var_os("ISTHMUS_RESTIC").unwrap_or("restic".into()));
        command
            .env("RESTIC_PASSWORD", PASSWORD)
            .env("RESTIC_REPOSITORY", &self.root)
            .current_dir(self.folder.path());
        command.arg("--no-cache").args(arguments.split(' '));
        command
    }

    pub fn restic(&self, arguments: &str) -> Vec<u8> {
        succeeded(self.command(arguments).output().unwrap())
    }

    /// The files below a folder of the repository.
    pub fn files(&self, folder: &str) -> Vec<PathBuf> {
        files(&self.root.join(folder))
    }

    /// Whether no notes, marks or unfinished files are left.
    pub fn is_tidy(&self) -> bool {
        self.files("isthmus").iter().all(|it| {
            it.ends_with("reserve")
                || it.ends_with("conditions")
                || it.parent().unwrap().ends_with("receipts")
                || it.parent().unwrap().ends_with("deleted")
                || it.parent().unwrap().ends_with("forgotten")
        })
    }

    /// Largest first.
    pub fn packs(&self) -> Vec<PathBuf> {
        let mut packs = self.files("data");
        packs.sort_by_key(|it| std::cmp::Reverse(it.metadata().unwrap().len()));
        packs
    }
}

pub fn succeeded(output: Output) -> Vec<u8> {
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}

pub fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|it| files(&it.unwrap().path())).collect(),
        Err(_) => Vec::from_iter(path.is_file().then(|| path.into())),
    }
}

/// Flips a bit.
pub fn corrupt(path: &Path, offset: u64) {
    let mut data = fs::read(path).unwrap();
    data[offset as usize] ^= 1;
    fs::remove_file(path).unwrap();
    fs::write(path, data).unwrap();
}

/// A backup of snapshot `number` of the volume `v`.
pub fn request<I: Image>(image: I, number: u64, parent: Option<&Backup>) -> BackupRequest<I> {
    let description = VolumeDescription {
        name: "v".into(),
        id: 7,
        bytes: image.bytes(),
        block_bytes: 512,
        labels: [("app".into(), "db".into())].into(),
        ..VolumeDescription::default()
    };
    let parent = parent.map(|it| Parent {
        backup_id: it.id.clone(),
        base_snapshot_id: it.snapshot.snapshot_id,
        time_ms: it.time_ms,
    });
    BackupRequest {
        token: format!("job {number}"),
        time_ms: 1_700_000_000_000 + number * 1000,
        begun_ms: 0,
        cluster_name: "east".into(),
        snapshot: SnapshotIdentity {
            cluster_id: 1,
            lineage: vec![],
            snapshot_id: number,
        },
        snapshot_name: format!("backup-{number}"),
        set: None,
        volumes: vec![BackupVolume {
            description,
            image,
            parent,
        }],
        schedules: serde_json::json!([{"cron": "@daily"}]),
        files: vec![],
        staged: None,
        left_out: [].into(),
        cluster_volumes: vec![],
        later_times_ms: [].into(),
        is_compatible: false,
    }
}

pub async fn try_back_up(
    repository: &Repository,
    disk: &Disk,
    number: u64,
    parent: Option<&Backup>,
) -> Result<Backup, Error> {
    let (repository, request) = (repository.clone(), request(disk.clone(), number, parent));
    tokio::spawn(async move { repository.backup(request, &Meter::default()).await })
        .await
        .unwrap()
}

pub async fn back_up(
    repository: &Repository,
    disk: &mut Disk,
    number: u64,
    parent: Option<&Backup>,
) -> Backup {
    disk.snapshot(number);
    try_back_up(repository, disk, number, parent).await.unwrap()
}

pub fn restoring<'a>() -> RestoreRequest<'a, Disk> {
    RestoreRequest {
        volume: "v".into(),
        from_offset: 0,
        present: None,
        accept_damage: false,
    }
}

pub async fn restore(
    repository: &Repository,
    backup: &Backup,
    request: RestoreRequest<'_, Disk>,
    target: &mut Disk,
) -> Result<Vec<Range<u64>>, Error> {
    let meter = Meter::default();
    let sendable: BoxFuture<'_, _> = Box::pin(async {
        let mut restorer = repository.open_backup(&backup.id, &meter).await?;
        let outcome = restorer.restore(request, target).await;
        restorer.close(outcome).await
    });
    sendable.await
}

pub async fn assert_restores(repository: &Repository, backup: &Backup, expected: &[u8]) {
    let mut target = Disk::empty(expected.len() as u64);
    assert_eq!(
        restore(repository, backup, restoring(), &mut target).await,
        Ok(vec![])
    );
    assert!(target.data == expected && target.is_flushed);
}

pub async fn check(repository: &Repository, per_mille: u32) -> CheckReport {
    let repository = repository.clone();
    tokio::spawn(async move { repository.check(per_mille, &Meter::default()).await })
        .await
        .unwrap()
        .unwrap()
}

pub async fn prune(repository: &Repository) -> Result<PruneReport, Error> {
    let repository = repository.clone();
    tokio::spawn(async move { repository.prune(&Meter::default()).await })
        .await
        .unwrap()
}

pub async fn forget(repository: &Repository, backup: &Backup) {
    let (repository, ids) = (repository.clone(), [backup.id.clone()]);
    tokio::spawn(async move { repository.forget(&ids, &Writer::default()).await })
        .await
        .unwrap()
        .unwrap();
}

/// Waits for a condition, for at most a minute.
pub async fn until(mut condition: impl FnMut() -> bool) {
    let mut ticks = tokio::time::interval(std::time::Duration::from_millis(10));
    for _ in 0..6000 {
        if condition() {
            return;
        }
        ticks.tick().await;
    }
    panic!("the condition never held");
}
