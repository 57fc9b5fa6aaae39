//! Ceph as a rival: a monitor, a manager and two OSDs, each with a copy of everything, set up as its manual says for a deployment by hand
//! (docs.ceph.com, "Manual Deployment"). Without authentication, encryption and the client's cache: an answer means durable at both.

use crate::process::{Killed, spawn};
use anyhow::{Context, ensure};
use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tests::fio::{IMAGE, POOL};
use tests::patience;

const UP_WITHIN: Duration = Duration::from_secs(60);
const UUIDS: &str = "/proc/sys/kernel/random/uuid";

struct Ceph<'a> {
    folder: &'a Path,
    configuration: PathBuf,
}

/// Starts it with one image of so many bytes, its monitor on `port`. Returns its processes, and the configuration by which clients find it.
///
/// # Errors
/// A program fails, or it is not up within a minute.
pub fn start(folder: &Path, port: u16, bytes: u64) -> anyhow::Result<(Vec<Killed>, PathBuf)> {
    let configuration = folder.join("ceph.conf");
    let id = fs::read_to_string(UUIDS)?;
    let monitor = format!("[v2:127.0.0.1:{port},v1:127.0.0.1:{}]", port + 1);
    fs::write(&configuration, settings(folder, id.trim(), &monitor))?;
    let ceph = Ceph {
        folder,
        configuration,
    };
    for place in ["mon", "mgr", "osd0", "osd1"] {
        fs::create_dir(folder.join(place))?;
    }
    let map = ceph.path("monmap");
    ceph.run(
        "monmaptool",
        &[
            "--create",
            "--fsid",
            id.trim(),
            "--addv",
            "a",
            &monitor,
            &map,
        ],
    )?;
    ceph.run("ceph-mon", &["-i", "a", "--mkfs", "--monmap", &map])?;
    let listens = || TcpStream::connect(("127.0.0.1", port)).is_ok();
    let mut processes = vec![ceph.daemon("ceph-mon", "a", listens)?];
    processes.push(ceph.daemon("ceph-mgr", "x", || true)?);
    for number in ["0", "1"] {
        let id = fs::read_to_string(UUIDS)?;
        let id = id.trim();
        ceph.run("ceph", &["osd", "new", id])?;
        ceph.run("ceph-osd", &["-i", number, "--mkfs", "--osd-uuid", id])?;
        processes.push(ceph.daemon("ceph-osd", number, || true)?);
    }
    ceph.wait("both OSDs up", &["osd", "stat"], |said| {
        said.contains("2 up")
    })?;
    // As with the others, the first site answers reads.
    ceph.run("ceph", &["osd", "primary-affinity", "osd.1", "0"])?;
    ceph.run("ceph", &["osd", "pool", "create", POOL, "32", "32"])?;
    ceph.run(
        "ceph",
        &["osd", "pool", "application", "enable", POOL, "rbd"],
    )?;
    // As in `33 pgs: 33 active+clean; 0 B data`; with a comma there are groups in several states.
    let are_clean = |said: &str| {
        let states = said.split(';').next().unwrap_or_default();
        states.ends_with(" active+clean") && !states.contains(',')
    };
    ceph.wait("its placement groups clean", &["pg", "stat"], are_clean)?;
    let size = format!("{}M", bytes >> 20);
    let image = format!("{POOL}/{IMAGE}");
    ceph.run(
        "rbd",
        &[
            "create",
            "--size",
            &size,
            "--image-feature",
            "layering",
            &image,
        ],
    )?;
    Ok((processes, ceph.configuration))
}

impl Ceph<'_> {
    fn path(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("CEPH_CONF", &self.configuration);
        command
    }

    fn run(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self.command(program).args(arguments).output();
        let output = output.with_context(|| format!("{program} can't be run"))?;
        ensure!(
            output.status.success(),
            "{program} {}: {}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn daemon(&self, program: &str, id: &str, is_up: impl Fn() -> bool) -> anyhow::Result<Killed> {
        let mut command = self.command(program);
        command.args(["-f", "-i", id]);
        spawn(command.stdout(Stdio::null()).stderr(Stdio::null()), is_up)
    }

    fn wait(
        &self,
        what: &str,
        question: &[&str],
        is_so: impl Fn(&str) -> bool,
    ) -> anyhow::Result<()> {
        let answered = || {
            self.run("ceph", question)
                .is_ok_and(|said| is_so(said.trim()))
        };
        let so = patience::within(UP_WITHIN, || answered().then_some(()));
        so.with_context(|| format!("Ceph has not got {what} within a minute"))
    }
}

fn settings(folder: &Path, id: &str, monitor: &str) -> String {
    let folder = folder.display();
    format!(
        "[global]
fsid = {id}
mon_host = {monitor}
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
auth_allow_insecure_global_id_reclaim = true
ms_bind_ipv6 = false
run_dir = {folder}
admin_socket = {folder}/$name.socket
log_file = {folder}/$name.log
mon_cluster_log_file = {folder}/cluster.log
osd_pool_default_size = 2
osd_pool_default_min_size = 2
osd_pool_default_pg_autoscale_mode = off
osd_crush_chooseleaf_type = 0
[client]
rbd_cache = false
admin_socket =
log_file = /dev/null
[mon]
mon_data = {folder}/mon
mon_data_avail_crit = 1
[mgr]
mgr_data = {folder}/mgr
mgr_initial_modules =
[osd]
osd_data = {folder}/osd$id
osd_objectstore = bluestore
bluestore_block_size = 8589934592
osd_memory_target = 1500000000
"
    )
}
