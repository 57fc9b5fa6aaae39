//! PostgreSQL with its data on one volume and its WAL on another, and a client that keeps committing.

use crate::processes::attaching::machine::Machine;
use crate::processes::rounds::SOON;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::SystemTime;
use tests::cluster::Cluster;
use tests::patience::wait_until;
use tests::tool;

/// PostgreSQL does not run as root.
const NOBODY: u32 = 65534;
pub const BYTES: u64 = 256 << 20;
pub const PARTS: [&str; 2] = ["data", "wal"];
/// Many pages are written long before a checkpoint, and the WAL's files are used again and again.
const SETTINGS: [&str; 4] = [
    "listen_addresses=",
    "shared_buffers=256kB",
    "max_wal_size=4MB",
    "min_wal_size=2MB",
];

/// Makes the folder for the mount points and the socket.
pub fn home(cluster: &Cluster) -> PathBuf {
    fs::set_permissions(cluster.folder(), Permissions::from_mode(0o755)).unwrap();
    let home = cluster.folder().join("postgres");
    fs::create_dir(&home).unwrap();
    chown(&home, Some(NOBODY), None).unwrap();
    home
}

/// Attaches the two volumes at these nodes. They are always mounted at the same places, since the data has a link to the WAL.
pub fn mount(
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

/// When each commit was answered, in ms since 1970.
#[derive(Clone, Default)]
pub struct Answered(Arc<Mutex<Vec<u64>>>);

impl Answered {
    pub fn count(&self) -> u64 {
        self.before(u64::MAX)
    }

    pub fn before(&self, at_ms: u64) -> u64 {
        self.0.lock().unwrap().partition_point(|it| *it < at_ms) as u64
    }
}

/// A client that commits 1, 2, 3 … until the server is gone.
pub fn commit(home: &Path) -> (Answered, JoinHandle<()>) {
    let mut psql = program(home, "psql");
    psql.args(["-XAtq", "-v", "ON_ERROR_STOP=1"]);
    let mut psql = psql
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let answered = Answered::default();
    let times = answered.clone();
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
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
            times.0.lock().unwrap().push(now.as_millis() as u64);
        }
        drop(input);
        psql.wait().unwrap();
    });
    (answered, thread)
}

/// It ends at once when dropped.
pub struct Server {
    process: Child,
    home: PathBuf,
}

impl Server {
    /// Makes a database with the tables of [`commit`].
    pub fn create(home: &Path, disks: &[Machine; 2]) -> Server {
        let flags = [
            "-D",
            "data/pg",
            "--wal-segsize=1",
            "--no-sync",
            "--no-locale",
            "--data-checksums",
            "-X",
        ];
        finished(program(home, "initdb").args(flags).arg(home.join("wal/pg")));
        for disk in disks {
            tool::run("sync", &["-f", disk.mount_point.to_str().unwrap()]);
        }
        let server = Server::start(home);
        server.ask("create table commits (n int primary key, filler text); create table sums as select k, 0::bigint as sum, repeat('x', 900) from generate_series(0, 499) k; create index on sums (k)");
        server
    }

    /// Starts on the files of a server that was running.
    pub fn recover(home: &Path) -> Server {
        // A server that was told to quit has removed it.
        let _ = fs::remove_file(home.join("data/pg/postmaster.pid"));
        Server::start(home)
    }

    /// The number of the last commit. All earlier ones must be there, and tables and indexes must agree.
    pub fn checked_commits(&self) -> u64 {
        let last: u64 = self.ask("select max(n) from commits").parse().unwrap();
        let sums = self.ask("select (select count(*) from commits), (select sum(sum) from sums)");
        assert_eq!(sums, format!("{last}|{}", last * (last + 1) / 2));
        let flags = ["--install-missing", "--heapallindexed", "-s", "public"];
        finished(program(&self.home, "pg_amcheck").args(flags));
        last
    }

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
    pub fn ask(&self, query: &str) -> String {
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
