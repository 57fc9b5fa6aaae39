//! A Debian host with systemd, made by `tests/host/boot`.

use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;
use tests::binaries::workspace;
use tests::link::namespace::{Namespace, ip};
use tests::patience::{wait_until, within};
use tests::tool;

const PATIENCE: Duration = Duration::from_secs(120);

/// It is switched off when dropped.
pub struct Host {
    pub name: &'static str,
    boot: Child,
    /// Its process 1, as this machine numbers it.
    init: i32,
    cgroup: PathBuf,
    _network: Namespace,
}

/// A network that leads nowhere else.
pub fn switch() -> Namespace {
    let switch = Namespace::create("install-switch").unwrap();
    configure(&switch, "link add switch up type bridge");
    switch
}

impl Host {
    /// Boots it. Its commands run in `/shared/NAME`, and `/shared` is `folder` on every host.
    pub fn boot(name: &'static str, address: &str, switch: &Namespace, folder: &Path) -> Host {
        let network = Namespace::create(&format!("install-{name}")).unwrap();
        configure(
            switch,
            &format!(
                "link add to-{name} up master switch type veth peer eth0 netns {}",
                network.name()
            ),
        );
        configure(&network, &format!("address add {address}/16 dev eth0"));
        configure(&network, "link set eth0 up");
        let (layers, cgroup) = (
            folder.join(format!("{name}.layers")),
            own_cgroup().join(network.name()),
        );
        for new in [&layers, &cgroup, &folder.join(name)] {
            fs::create_dir(new).unwrap();
        }
        let mut boot = Command::new("nsenter")
            .arg(format!("--net=/run/netns/{}", network.name()))
            .arg(workspace().join("tests/host/boot"))
            .args([Path::new(name), &layers, folder])
            .env("HOST_CGROUP", &cgroup)
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        // Only systemd makes this group, so nothing enters the host before its root is its own.
        let init = wait_until("systemd starts", PATIENCE, || {
            assert_eq!(boot.try_wait().unwrap(), None, "{name} does not boot");
            let ids = fs::read_to_string(cgroup.join("init.scope/cgroup.procs")).ok()?;
            let is_first = |id: &&str| {
                let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
                status.contains(&format!("\nPPid:\t{}\n", boot.id()))
            };
            ids.lines().find(is_first)?.parse().ok()
        });
        let host = Host {
            name,
            boot,
            init,
            cgroup,
            _network: network,
        };
        host.until("systemctl is-system-running");
        host
    }

    /// Runs a script as root, up to its first failing command.
    pub fn attempt(&self, script: &str) -> Output {
        tool::command(None, PATIENCE, "nsenter")
            .args(["--all", "--target", &self.init.to_string(), "env", "-i"])
            .arg(format!("--chdir=/shared/{}", self.name))
            .args([
                "HOME=/root",
                "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
                "bash",
                "-ec",
                script,
            ])
            .output()
            .unwrap()
    }

    /// The same, for one that must succeed. Returns what it printed.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        let output = self.attempt(script);
        assert!(
            output.status.success(),
            "{}: {script}: {output:?}",
            self.name
        );
        let said = String::from_utf8(output.stdout).unwrap();
        println!("{}# {script}\n{said}", self.name);
        said
    }

    /// Repeats a question until it succeeds.
    #[track_caller]
    pub fn until(&self, script: &str) {
        if within(PATIENCE, || {
            self.attempt(script).status.success().then_some(())
        })
        .is_none()
        {
            self.run(script);
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // A loop device would outlive the host.
            let log =
                self.attempt("journalctl -n 60; umount -l /srv/db /mnt || true; for volume in db my-db.1; do isthmusd detach $volume --force || true; done");
            println!("{}", String::from_utf8_lossy(&log.stdout));
        }
        if matches!(self.boot.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_raw(self.init).unwrap(), Signal::KILL);
            within(PATIENCE, || self.boot.try_wait().ok()?);
        }
        tool::attempt(
            "find",
            &[self.cgroup.to_str().unwrap(), "-type", "d", "-delete"],
        );
    }
}

fn configure(namespace: &Namespace, command: &str) {
    ip(&Vec::from_iter(
        ["-n", namespace.name()]
            .into_iter()
            .chain(command.split(' ')),
    ))
    .unwrap();
}

/// Hosts stay below this process's group, and so within its limits.
fn own_cgroup() -> PathBuf {
    let mount = tool::run("findmnt", &["-nfo", "TARGET", "-t", "cgroup2"]);
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap();
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    Path::new(mount.trim()).join(own.unwrap())
}
