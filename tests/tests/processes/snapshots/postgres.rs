//! PostgreSQL with its data on one volume and its WAL on another, served at different sites.

use crate::attaching::machine::Machine;
use crate::rounds::SOON;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::patience::wait_until;
use tests::tool;

/// PostgreSQL does not run as root.
const NOBODY: u32 = 65534;
const BYTES: u64 = 256 << 20;
const PARTS: [&str; 2] = ["data", "wal"];
/// Many pages are written long before a checkpoint, and the WAL's files are used again and again.
const SETTINGS: [&str; 4] = [
    "listen_addresses=",
    "shared_buffers=256kB",
    "max_wal_size=4MB",
    "min_wal_size=2MB",
];

#[test]
fn each_pair_of_clones_of_a_busy_database_starts_and_has_all_commits_before_its_point() {
    // Devices' names are this whole machine's.
    let pair = |kind: &str| PARTS.map(|part| format!("{part}-{kind}-{}", std::process::id()));
    let live = pair("live");
    let options = Options::with_volume(1 << 20)
        .and_volume(&live[0], BYTES, &[])
        .and_volume(&live[1], BYTES, &[]);
    let cluster = Cluster::start(&options);
    fs::set_permissions(cluster.folder(), Permissions::from_mode(0o755)).unwrap();
    let home = cluster.folder().join("postgres");
    fs::create_dir(&home).unwrap();
    chown(&home, Some(NOBODY), None).unwrap();

    let disks = mount(&cluster, &home, &live, ["a1", "b1"], true);
    let flags = [
        "-D",
        "data/pg",
        "--wal-segsize=1",
        "--no-sync",
        "--no-locale",
        "--data-checksums",
        "-X",
    ];
    finished(
        program(&home, "initdb")
            .args(flags)
            .arg(home.join("wal/pg")),
    );
    for disk in &disks {
        tool::run("sync", &["-f", disk.mount_point.to_str().unwrap()]);
    }
    let server = Server::start(&home);
    server.ask("create table commits (n int primary key, filler text); create table sums as select k, 0::bigint as sum, repeat('x', 900) from generate_series(0, 499) k; create index on sums (k)");
    let (answered, client) = commit(&home);
    let points = Vec::from_iter((0..short_or_long(2, 12)).map(|number| {
        let goal = answered.load(SeqCst) + 60;
        let before = wait_until("commits are answered", SOON, || {
            Some(answered.load(SeqCst)).filter(|it| *it >= goal)
        });
        let name = format!("s{number}");
        cluster.done(&["create", "snapshot", &name, "--volume", &live.join(",")]);
        (name, before..=answered.load(SeqCst) + 1)
    }));
    let primaries = live
        .each_ref()
        .map(|it| cluster.volume(it).unwrap().primary.unwrap());
    assert_eq!(primaries, ["a1", "b1"]);
    assert!(!client.is_finished());
    drop(server);
    client.join().unwrap();
    drop(disks);

    for ((snapshot, commits), node) in points.iter().zip(["b1", "a1"].into_iter().cycle()) {
        let clones = pair(snapshot);
        for (clone, volume) in clones.iter().zip(&live) {
            cluster.done(&[
                "create",
                "volume",
                clone,
                "--from-snapshot",
                snapshot,
                "--volume",
                volume,
            ]);
        }
        let _disks = mount(&cluster, &home, &clones, [node; 2], false);
        fs::remove_file(home.join("data/pg/postmaster.pid")).unwrap();
        let server = Server::start(&home);
        let last: u64 = server.ask("select max(n) from commits").parse().unwrap();
        assert!(commits.contains(&last), "{snapshot}: {last}, {commits:?}");
        let sums = server.ask("select (select count(*) from commits), (select sum(sum) from sums)");
        assert_eq!(sums, format!("{last}|{}", last * (last + 1) / 2));
        let flags = ["--install-missing", "--heapallindexed", "-s", "public"];
        finished(program(&home, "pg_amcheck").args(flags));
    }
}

/// Attaches the two volumes at these nodes. They are always mounted at the same places, since the data has a link to the WAL.
fn mount(
    cluster: &Cluster,
    home: &Path,
    volumes: &[String; 2],
    nodes: [&'static str; 2],
    is_new: bool,
) -> [Machine; 2] {
    [0, 1].map(|index| {
        let mut machine = Machine::new(cluster, nodes[index], &volumes[index]);
        machine.mount_point = home.join(PARTS[index]);
        let device = machine.done("attach");
        if is_new {
            let owner = format!("root_owner={NOBODY}:{NOBODY}");
            tool::run("mkfs.ext4", &["-q", "-b", "4096", "-E", &owner, &device]);
        }
        machine.mount(&device);
        machine
    })
}

/// A client that commits 1, 2, 3 … until the server is gone, and the last number that was answered.
fn commit(home: &Path) -> (Arc<AtomicU64>, JoinHandle<()>) {
    let mut psql = program(home, "psql");
    psql.args(["-XAtq", "-v", "ON_ERROR_STOP=1"]);
    let mut psql = psql
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let answered = Arc::new(AtomicU64::new(0));
    let count = Arc::clone(&answered);
    let thread = thread::spawn(move || {
        let mut input = psql.stdin.take().unwrap();
        let mut lines = BufReader::new(psql.stdout.take().unwrap()).lines();
        for n in 1.. {
            let checkpoint = if n % 50 == 0 { "checkpoint;" } else { "" };
            let sent = writeln!(
                input,
                "{checkpoint} begin; insert into commits values ({n}, repeat('x', 1500)); update sums set sum = sum + {n} where k = {n} * 37 % 500; commit;\n\\echo {n}"
            );
            if sent.is_err() || lines.next().is_none() {
                break;
            }
            count.store(n, SeqCst);
        }
        drop(input);
        psql.wait().unwrap();
    });
    (answered, thread)
}

/// It ends at once when dropped.
struct Server {
    process: Child,
    home: PathBuf,
}

impl Server {
    fn start(home: &Path) -> Server {
        let mut command = program(home, "postgres");
        command.args(["-D", "data/pg", "-k"]).arg(home);
        command.args(SETTINGS.iter().flat_map(|it| ["-c", it]));
        let mut server = Server {
            process: command.spawn().unwrap(),
            home: home.to_owned(),
        };
        wait_until("PostgreSQL has started", SOON * 2, || {
            assert_eq!(server.process.try_wait().unwrap(), None, "it has ended");
            let ready = program(home, "pg_isready").output().unwrap();
            ready.status.success().then_some(())
        });
        server
    }

    #[track_caller]
    fn ask(&self, query: &str) -> String {
        finished(program(&self.home, "psql").args(["-XAtqc", query]))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_child(&self.process), Signal::QUIT);
            let _ = self.process.wait();
        }
    }
}

/// One of the programs of Debian's package, which knows only the server in this folder.
fn program(home: &Path, name: &str) -> Command {
    let versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed");
    let folders = versions.map(|it| it.unwrap().path().join("bin"));
    let folder = folders.filter(|it| it.join("initdb").exists()).max();
    let mut command = Command::new(folder.unwrap().join(name));
    command
        .env_clear()
        .env("PGHOST", home)
        .env("PGDATABASE", "postgres");
    command.current_dir(home).uid(NOBODY).gid(NOBODY);
    command.stdin(Stdio::null());
    command
}

#[track_caller]
fn finished(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
