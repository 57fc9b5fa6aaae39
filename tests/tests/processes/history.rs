//! Latencies and events survive a restart, and their files can't harm the node.

use crate::processes::limits::{assert_served, client};
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{EventList, LatencyKind, LatencyList, SeenKind};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tests::Node::{self, A1, B1, W1};
use tests::cluster::{Cluster, Options};
use tests::patience::{pass, wait_until};
use tests::tool;

/// When a1 saw b1 go down, as the witness tells it.
fn outages(cluster: &Cluster) -> Option<Vec<u64>> {
    let list: EventList = cluster.get_at(W1, &["get", "events"])?;
    let seen = list
        .seen
        .into_iter()
        .filter(|it| it.kind == SeenKind::NodeDown);
    let of_b1 = seen.filter(|it| it.from == "a1" && it.subject == "b1");
    Some(of_b1.map(|it| it.at_ms).collect())
}

/// The writes in a1's series of the volume.
fn writes(cluster: &Cluster) -> Option<u32> {
    let list: LatencyList =
        cluster.get(&["get", "latencies", "--volume", DEMO, "--since", "7d"])?;
    let mut all = list.items.into_iter();
    let series = all.find(|it| it.node == "a1" && it.kind == LatencyKind::Write)?;
    Some(series.points.iter().map(|it| it.count).sum())
}

fn file(cluster: &Cluster) -> PathBuf {
    cluster.folder().join("a1/history/db")
}

/// Kills b1 and starts it again, and returns when a1 saw it go down.
fn outage(cluster: &mut Cluster) -> u64 {
    let before = wait_until("the events are listed", SOON, || outages(cluster));
    cluster.kill(B1);
    let at_ms = wait_until("a1 misses b1", SOON, || {
        outages(cluster)?
            .into_iter()
            .find(|it| !before.contains(it))
    });
    cluster.start_node(B1);
    cluster.until_in_sync(SOON);
    at_ms
}

fn until_saved(cluster: &Cluster, at_ms: u64) {
    let text = format!("\"at_ms\":{at_ms}");
    wait_until("the event is in a1's file", 2 * SOON, || {
        let bytes = fs::read(file(cluster)).ok()?;
        String::from_utf8_lossy(&bytes)
            .contains(&text)
            .then_some(())
    });
}

fn restart_all(cluster: &mut Cluster) {
    cluster.kill_at_once(&Node::ALL);
    for node in Node::ALL {
        cluster.start_node(node);
    }
    cluster.until_in_sync(SOON);
}

fn until_listed(cluster: &Cluster, at_ms: u64) {
    let all = wait_until("the outage is listed", SOON, || {
        outages(cluster).filter(|it| it.contains(&at_ms))
    });
    assert_eq!(all.iter().filter(|it| **it == at_ms).count(), 1);
}

/// The ids of a1's history processes.
fn processes(cluster: &Cluster) -> Vec<String> {
    let pattern = format!("history-store .*{}/a1$", cluster.folder().display());
    let found = tool::attempt("pgrep", &["-f", &format!("^isthmusd {pattern}")]);
    (String::from_utf8_lossy(&found.stdout)
        .lines()
        .map(str::to_owned))
    .collect()
}

#[test]
fn latencies_and_events_survive_a_crash_of_all_nodes_and_a_stopped_history_holds_nothing_up() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    assert_served(&mut client(&cluster), 4096);
    let count = wait_until("the writes are sampled", SOON, || {
        writes(&cluster).filter(|it| *it >= 2)
    });
    let at_ms = outage(&mut cluster);
    until_saved(&cluster, at_ms);
    restart_all(&mut cluster);
    until_listed(&cluster, at_ms);
    assert_eq!(writes(&cluster), Some(count));

    // As on a hung disk, the process neither answers nor ends.
    let [process] = &processes(&cluster)[..] else {
        panic!("a1 has not exactly one history process");
    };
    tool::run("kill", &["-STOP", process]);
    let later_ms = outage(&mut cluster);
    assert_served(&mut client(&cluster), 4096);
    until_listed(&cluster, at_ms);
    until_listed(&cluster, later_ms);
    assert_eq!(cluster.stop_node(A1), Some(0));
    wait_until("its process has ended too", SOON, || {
        processes(&cluster).is_empty().then_some(())
    });
}

#[test]
fn damaged_files_are_recreated_while_the_node_serves() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let at_ms = outage(&mut cluster);
    until_saved(&cluster, at_ms);

    // While the node runs, its memory has everything.
    fs::remove_file(file(&cluster)).unwrap();
    tool::run("kill", &["-KILL", &processes(&cluster)[0]]);
    until_saved(&cluster, at_ms);

    cluster.kill(A1);
    for name in ["conf", "db"] {
        fs::write(file(&cluster).with_file_name(name), [0xa5; 70_000]).unwrap();
    }
    cluster.start_node(A1);
    cluster.until_in_sync(SOON);
    assert_served(&mut client(&cluster), 4096);
    let at_ms = outage(&mut cluster);
    until_saved(&cluster, at_ms);
    restart_all(&mut cluster);
    until_listed(&cluster, at_ms);
}

#[test]
fn a_folder_with_other_files_is_never_erased() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let at_ms = outage(&mut cluster);
    until_saved(&cluster, at_ms);
    let notes = file(&cluster).with_file_name("notes.txt");
    fs::write(&notes, "mine").unwrap();
    assert!(recreate(&cluster.folder().join("a1")).contains("holds notes.txt"));
    assert_eq!(fs::read_to_string(notes).unwrap(), "mine");
}

#[test]
fn a_folder_on_its_own_disk_is_not_written_while_that_disk_is_nearly_full() {
    let data_dir = tempfile::tempdir().unwrap();
    let folder = Mounted(data_dir.path().join("history"));
    fs::create_dir(&folder.0).unwrap();
    let place = folder.0.to_str().unwrap();
    tool::run("mount", &["-t", "tmpfs", "-o", "size=48m", "none", place]);
    recreate(data_dir.path());
    assert!(!folder.0.join("db").exists());

    tool::run("mount", &["-o", "remount,size=128m", place]);
    recreate(data_dir.path());
    assert!(folder.0.join("db").exists());
}

/// Runs a history process that has no input, and returns its output.
fn recreate(data_dir: &Path) -> String {
    let isthmusd = tests::binaries::isthmusd();
    let arguments = ["history-store", data_dir.to_str().unwrap(), "--recreate"];
    let said = tool::attempt(isthmusd.to_str().unwrap(), &arguments).stdout;
    String::from_utf8_lossy(&said).into_owned()
}

#[test]
fn on_a_nearly_full_disk_the_files_stay_and_are_written_again_once_there_is_room() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let folder = cluster.folder().join("small");
    let place = folder.to_str().unwrap();
    fs::create_dir(&folder).unwrap();
    tool::run("mount", &["-t", "tmpfs", "-o", "size=512m", "none", place]);
    let _mounted = Mounted(folder.clone());
    cluster.kill(A1);
    let own = cluster.folder().join("a1");
    tool::run("mv", &[own.to_str().unwrap(), place]);
    std::os::unix::fs::symlink(folder.join("a1"), own).unwrap();
    cluster.start_node(A1);
    cluster.until_in_sync(SOON);
    let first_ms = outage(&mut cluster);
    until_saved(&cluster, first_ms);

    let free = tool::run("df", &["--output=avail", "-B1", place]);
    let free: u64 = free.lines().last().unwrap().trim().parse().unwrap();
    let ballast = format!("{place}/ballast");
    tool::run(
        "fallocate",
        &["-l", &(free - (48 << 20)).to_string(), &ballast],
    );
    cluster.kill(A1);
    cluster.start_node(A1);
    until_listed(&cluster, first_ms);
    let second_ms = outage(&mut cluster);
    wait_until("a1 says why it saves nothing", SOON, || {
        let log = fs::read_to_string(cluster.folder().join("a1.log")).ok()?;
        log.contains("its disk is nearly full").then_some(())
    });
    pass(Duration::from_secs(3));
    until_saved(&cluster, first_ms);

    fs::remove_file(ballast).unwrap();
    until_saved(&cluster, second_ms);
    until_saved(&cluster, first_ms);
}

#[test]
fn a_node_starts_while_its_history_folder_hangs() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let folder = Mounted(file(&cluster).parent().unwrap().to_owned());
    wait_until("the files are there", SOON, || {
        file(&cluster).exists().then_some(())
    });
    cluster.kill(A1);
    let mut server = tool::command(None, 2 * SOON, "nbdfuse");
    let nbdkit = ["--command", "nbdkit", "-s", "memory", "1M"];
    let mut server = server.arg(&folder.0).args(nbdkit).spawn().unwrap();
    wait_until("it is mounted", SOON, || {
        folder.0.join("nbd").exists().then_some(())
    });
    let signal = |name| tool::run("pkill", &[name, "-P", &server.id().to_string()]);
    signal("-STOP");
    cluster.start_node(A1);
    cluster.until_in_sync(SOON);
    assert_served(&mut client(&cluster), 4096);
    signal("-KILL");
    server.wait().unwrap();
}

#[test]
fn files_that_are_in_use_are_not_erased_and_a_linked_folder_stays_a_link() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let at_ms = outage(&mut cluster);
    until_saved(&cluster, at_ms);
    cluster.kill(A1);
    let (link, folder) = (
        cluster.folder().join("a1/history"),
        cluster.folder().join("elsewhere"),
    );
    fs::rename(&link, &folder).unwrap();
    std::os::unix::fs::symlink(&folder, &link).unwrap();
    fs::create_dir(folder.join("lost+found")).unwrap();

    // As if the process of the previous run still waited for the disk.
    let locks = [&folder, &file(&cluster)].map(|it| fs::File::open(it).unwrap());
    locks.iter().for_each(|it| it.lock().unwrap());
    cluster.start_node(A1);
    pass(Duration::from_secs(5));
    drop(locks);
    until_listed(&cluster, at_ms);

    fs::remove_file(file(&cluster)).unwrap();
    tool::run("kill", &["-KILL", &processes(&cluster)[0]]);
    until_saved(&cluster, at_ms);
    assert!(link.is_symlink());
}

struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        tool::attempt("umount", &["--lazy", &self.0.to_string_lossy()]);
    }
}
