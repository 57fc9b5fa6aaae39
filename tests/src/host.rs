//! A Debian host with systemd, made by `tests/host/boot`.

use crate::binaries::workspace;
use crate::link::namespace::{Namespace, ip};
use crate::patience::{wait_until, within};
use crate::tool;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);

/// It is switched off when dropped.
pub struct Host {
    /// Its host name.
    pub name: &'static str,
    command: Command,
    boot: Child,
    /// Its process 1, as this machine numbers it.
    init: i32,
    cgroup: PathBuf,
    network: Namespace,
}

/// The commands that a page marks with this name.
///
/// # Panics
/// If there are none.
#[must_use]
pub fn page(file: &str, name: &str) -> String {
    let text = fs::read_to_string(workspace().join(format!("docs/{file}.md"))).expect("a page");
    let (_, rest) = text
        .split_once(&format!("<!-- tested: {name} -->\n```sh\n"))
        .expect(name);
    let commands = rest.split_once("```").expect("the block ends").0;
    let debian = tool::run("dpkg", &["--print-architecture"]);
    commands
        .replace("amd64", debian.trim())
        .replace("x86_64", std::env::consts::ARCH)
}

/// A network that leads nowhere else.
#[must_use]
pub fn switch() -> Namespace {
    let switch = Namespace::create("install-switch").expect("the test runs as root");
    configure(&switch, "link add switch up type bridge");
    switch
}

impl Host {
    /// Boots it. Its commands run in `/shared/NAME`, and `/shared` is `folder` on every host.
    #[must_use]
    pub fn boot(name: &'static str, address: &str, switch: &Namespace, folder: &Path) -> Host {
        Host::boot_with(name, address, switch, folder, None)
    }

    /// The same. With `kubernetes`, a prefix with Kubernetes' programs, the host can run a kubelet and keeps its disk.
    #[must_use]
    pub fn boot_with(
        name: &'static str,
        address: &str,
        switch: &Namespace,
        folder: &Path,
        kubernetes: Option<&Path>,
    ) -> Host {
        let network = Namespace::create(&format!("install-{name}")).expect("the test runs as root");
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
            fs::create_dir(new).expect("the test runs as root");
        }
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", network.name()))
            .arg(workspace().join("tests/host/boot"))
            .args([Path::new(name), &layers, folder])
            .args(kubernetes)
            .env("HOST_CGROUP", &cgroup)
            .stdin(Stdio::null());
        let (boot, init) = start(&mut command, &cgroup);
        let host = Host {
            name,
            command,
            boot,
            init,
            cgroup,
            network,
        };
        host.until("systemctl is-system-running");
        host
    }

    /// Kills all its processes at once, and disconnects it first, so that no peer hears of it.
    pub fn power_off(&mut self) {
        if !matches!(self.boot.try_wait(), Ok(None)) {
            return;
        }
        // A loop device would outlive the host. The kernel frees one that is still in use when its last user ends.
        self.attempt("findmnt -rno SOURCE,TARGET | sed -n 's,^\\(/dev/loop[0-9]*\\) /var/lib/kubelet/.*,\\1,p' | sort -u | xargs -r losetup --detach");
        self.connect(false);
        let _ = kill_process(Pid::from_raw(self.init).expect("a process"), Signal::KILL);
        within(PATIENCE, || self.boot.try_wait().ok()?);
        tool::attempt(
            "find",
            &[&self.cgroup.to_string_lossy(), "-type", "d", "-delete"],
        );
    }

    /// Shuts it down in order, and returns how long that took.
    ///
    /// # Panics
    /// If it hangs.
    pub fn shut_down(&mut self) -> Duration {
        let begun = std::time::Instant::now();
        self.attempt("systemctl poweroff --no-block");
        wait_until("the host has shut down", PATIENCE, || {
            self.boot.try_wait().ok()?
        });
        tool::attempt(
            "find",
            &[&self.cgroup.to_string_lossy(), "-type", "d", "-delete"],
        );
        begun.elapsed()
    }

    /// Boots it again.
    pub fn power_on(&mut self) {
        fs::create_dir_all(&self.cgroup).expect("the test runs as root");
        self.connect(true);
        (self.boot, self.init) = start(&mut self.command, &self.cgroup);
        self.until("systemctl is-system-running");
    }

    /// Plugs its cable in, or pulls it.
    pub fn connect(&self, is_up: bool) {
        let state = if is_up { "up" } else { "down" };
        configure(&self.network, &format!("link set eth0 {state}"));
    }

    /// Runs a script as root, up to its first failing command.
    pub fn attempt(&self, script: &str) -> Output {
        tool::command(None, PATIENCE * 3, "nsenter")
            .args(["--all", "--target", &self.init.to_string(), "env", "-i"])
            .arg(format!("--chdir=/shared/{}", self.name))
            .args([
                "HOME=/root",
                "PATH=/opt/kubernetes/bin:/usr/local/bin:/usr/sbin:/usr/bin",
                "bash",
                "-ec",
                script,
            ])
            .output()
            .expect("the test runs as root")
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
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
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
        if std::thread::panicking() && matches!(self.boot.try_wait(), Ok(None)) {
            // A loop device would outlive the host.
            let log =
                self.attempt("journalctl -n 60; umount -l /srv/db /mnt || true; for volume in db my-db.1; do isthmusd detach $volume --force || true; done");
            println!("{}", String::from_utf8_lossy(&log.stdout));
        }
        self.power_off();
    }
}

/// The process that boots a host, and the host's process 1.
fn start(command: &mut Command, cgroup: &Path) -> (Child, i32) {
    let mut boot = command.spawn().expect("nsenter runs");
    // Only systemd makes this group, so nothing enters the host before its root is its own.
    let init = wait_until("systemd starts", PATIENCE, || {
        assert!(
            matches!(boot.try_wait(), Ok(None)),
            "{command:?} does not boot"
        );
        let ids = fs::read_to_string(cgroup.join("init.scope/cgroup.procs")).ok()?;
        let is_first = |id: &&str| {
            let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
            status.contains(&format!("\nPPid:\t{}\n", boot.id()))
        };
        ids.lines().find(is_first)?.parse().ok()
    });
    (boot, init)
}

fn configure(namespace: &Namespace, command: &str) {
    ip(&Vec::from_iter(
        ["-n", namespace.name()]
            .into_iter()
            .chain(command.split(' ')),
    ))
    .expect("the test runs as root");
}

/// Hosts stay below this process's group, and so within its limits.
fn own_cgroup() -> PathBuf {
    let mount = tool::run("findmnt", &["-nfo", "TARGET", "-t", "cgroup2"]);
    let groups = fs::read_to_string("/proc/self/cgroup").expect("the test runs as root");
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    Path::new(mount.trim()).join(own.expect("cgroup v2 is mounted"))
}
