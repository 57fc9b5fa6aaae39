//! A cluster with a backup set, its repository, and difference streams of the same two versions of [`content`].

use super::archive::{self, Archive};
use super::{SOON, VOLUME, content, run};
use crate::cluster::Cluster;
use crate::patience::wait_until;
use crate::{Node, binaries, http, tool};
use isthmus_api::{Backup, BackupList, ObservedSchedule};
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

/// The repository's name, and its folder in an archive.
pub const REPOSITORY: &str = "nas";
/// The file with its password.
pub const PASSWORD: &str = "password";
/// The schedule, which is suspended between backups.
pub const SET: &str = "nightly";

/// Writes `backups.tar.xz`, `full.stream`, `changes.stream` and `telemetry.json`.
pub fn keep(to: &Path) {
    let mut cluster = Cluster::start(&archive::options(content::BYTES));
    add_repository(&cluster, cluster.folder());
    content::write(&cluster, VOLUME, 1);
    run(&cluster, &format!("create snapshot one --volume {VOLUME}"));
    run(
        &cluster,
        &format!(
            "create schedule {SET} --repository {REPOSITORY} --volume {VOLUME} --every 2s --keep 100"
        ),
    );
    suspend_after(&cluster, 0);
    content::write(&cluster, VOLUME, 2);
    run(&cluster, &format!("create snapshot two --volume {VOLUME}"));
    continue_set(&cluster);
    for (name, arguments) in [("full.stream", "one"), ("changes.stream", "two --from one")] {
        let file = File::create(to.join(name)).expect("it is writable");
        let status = command(&cluster, &format!("export snapshot {arguments}"))
            .stdout(file)
            .status();
        assert!(status.is_ok_and(|it| it.success()), "{name}");
    }
    let telemetry = http::text(cluster.addresses(Node::A1).api(), "/v1/node").expect("it answers");
    fs::write(to.join("telemetry.json"), telemetry).expect("it is writable");
    archive::pack(
        &mut cluster,
        &to.join("backups.tar.xz"),
        &[REPOSITORY, PASSWORD],
    );
}

/// Adds the repository in this folder, or creates it there.
pub fn add_repository(cluster: &Cluster, folder: &Path) {
    let password = folder.join(PASSWORD);
    if !password.exists() {
        fs::write(&password, "released").expect("it is writable");
    }
    cluster.done(&[
        "create",
        "repository",
        REPOSITORY,
        "--url",
        &url(folder),
        "--password-file",
        &password.to_string_lossy(),
    ]);
}

/// Starts a recorded cluster, and tells it where its repository is now.
#[must_use]
pub fn start(archive: &Archive) -> Cluster {
    let cluster = archive.start();
    cluster.done(&[
        "set",
        "repository",
        REPOSITORY,
        "--url",
        &url(archive.folder()),
    ]);
    cluster
}

/// Lets the schedule run, and returns its next backup.
pub fn continue_set(cluster: &Cluster) -> Backup {
    let (count, succeeded) = (list(cluster).len(), succeeded(cluster).expect("it answers"));
    cluster.done(&["resume", "schedule", SET]);
    suspend_after(cluster, succeeded);
    list(cluster).remove(count)
}

/// All backups, oldest first.
#[must_use]
pub fn list(cluster: &Cluster) -> Vec<Backup> {
    let list: BackupList = cluster
        .get(&["get", "backups"])
        .expect("the repository opens");
    list.items
}

/// A `domain-ctl` whose input or output the caller redirects.
#[must_use]
pub fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = tool::command(None, SOON, binaries::domain_ctl());
    let api = format!("http://{}", cluster.addresses(Node::A1).api());
    command.env("ISTHMUS_API", api).args(line.split(' '));
    command
}

fn suspend_after(cluster: &Cluster, runs: u64) {
    wait_until("the schedule has made a backup", SOON, || {
        succeeded(cluster).filter(|it| *it > runs)
    });
    cluster.done(&["suspend", "schedule", SET]);
    wait_until("its last run has ended", SOON, || {
        (!cluster
            .done(&["describe", "schedule", SET])
            .contains("Running"))
        .then_some(())
    });
}

fn succeeded(cluster: &Cluster) -> Option<u64> {
    let shown: ObservedSchedule = cluster.get(&["describe", "schedule", SET])?;
    Some(shown.schedule.succeeded)
}

fn url(folder: &Path) -> String {
    format!("file://{}", folder.join(REPOSITORY).display())
}
