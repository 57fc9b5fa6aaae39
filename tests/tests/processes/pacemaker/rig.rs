//! Three hosts with Isthmus, Pacemaker and PostgreSQL as the manual says, their power switch, and a client at the witness.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;
use tempfile::TempDir;
use tests::binaries::workspace;
use tests::host::{self, Host, page};
use tests::link::namespace::{Namespace, ip};
use tests::patience::{wait_until, within};
use tests::{scratch, tool};

const PAGE: &str = "operate/pacemaker";
pub const A1: usize = 0;
pub const B1: usize = 1;
pub const W1: usize = 2;
const MACHINES: [(&str, &str); 3] = [
    ("a1", "10.0.1.10"),
    ("b1", "10.0.2.10"),
    ("w1", "10.0.3.10"),
];
pub const PATIENCE: Duration = Duration::from_secs(300);
/// So many new commits show that the service runs.
const COMMITS_MIN: usize = 20;

/// A row that a server has acknowledged.
#[derive(Debug)]
pub struct Commit {
    row: String,
    number: u64,
    machine: usize,
    seconds: f64,
}

pub struct Rig {
    pub hosts: [Host; 3],
    /// If not, the power switch reports success and does nothing.
    pub is_fencing_real: bool,
    /// The machines that are off.
    pub off: BTreeSet<usize>,
    switch: Namespace,
    folder: TempDir,
}

impl Rig {
    /// Pacemaker runs and has its fence device. The database exists, but is no resource yet.
    pub fn start() -> Rig {
        let (folder, switch) = (scratch::folder(true), host::switch());
        let path = folder.path();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        crate::processes::installing::build_packages(path);
        let files = workspace().join("tests/tests/processes/pacemaker");
        tool::run(
            "cp",
            &["-r", files.to_str().unwrap(), path.to_str().unwrap()],
        );
        // Only a host for Kubernetes keeps its disk. It needs none of the programs.
        let no_programs = path.join("empty");
        for new in [&no_programs, &path.join("fence")] {
            fs::create_dir(new).unwrap();
        }
        let hosts = MACHINES.map(|(name, address)| {
            Host::boot_with(name, address, &switch, path, Some(&no_programs))
        });
        let rig = Rig {
            hosts,
            is_fencing_real: true,
            off: BTreeSet::new(),
            switch,
            folder,
        };
        rig.install();
        rig
    }

    fn install(&self) {
        let a1 = &self.hosts[A1];
        for host in &self.hosts {
            host.run(&format!(
                "ln ../isthmus* .; {}",
                page("start/install", "package")
            ));
        }
        a1.run(&page("start/install", "bundles"));
        for host in &self.hosts {
            host.run(&format!("cp ../a1/prod/{}.tar .", host.name));
            host.run(&page("start/install", "node").replace("a1", host.name));
            host.run(
                "cp ../pacemaker/corosync.conf /etc/corosync; cp ../pacemaker/fence /usr/sbin/fence_test",
            );
            start_pacemaker(host);
        }
        a1.until("domain-ctl status | grep ^OK");
        a1.run(&page(PAGE, "policy"));
        a1.run(&with_installed_postgres(a1, "database"));
        a1.run(
            "mount $(isthmusd attach db) /srv/db
             echo \"listen_addresses = '*'\" >> /srv/db/data/postgresql.conf
             echo 'host all all 10.0.3.10/32 trust' >> /srv/db/data/pg_hba.conf
             echo 'create table commits (number bigint primary key, server inet, seconds numeric)' |
                 runuser -u postgres -- /usr/lib/postgresql/$(cat /srv/db/data/PG_VERSION)/bin/postgres --single -D /srv/db/data postgres
             umount /srv/db; isthmusd detach db",
        );
        a1.until("crm_mon -1 | grep 'Online:.*a1 b1 w1'");
        a1.run("crm configure primitive power stonith:fence_test params pcmk_host_list=a1,b1,w1");
    }

    /// Gives the database to Pacemaker, and moves it to `a1`.
    pub fn start_service(&mut self) {
        let (a1, w1) = (&self.hosts[A1], &self.hosts[W1]);
        a1.run(&with_installed_postgres(a1, "resources"));
        for (name, address) in &MACHINES[..W1] {
            w1.run(&format!(
                "touch {name}.rows; systemd-run -p StandardOutput=append:$PWD/{name}.rows -p StandardError=null /shared/pacemaker/client {address}"
            ));
        }
        self.move_to(A1);
    }

    /// Cuts or repairs the link between the sites. Both still reach the witness.
    pub fn set_link(&self, is_up: bool) {
        let isolated = if is_up { "off" } else { "on" };
        for port in ["to-a1", "to-b1"] {
            let switch = self.switch.name();
            ip(&[
                "-n",
                switch,
                "link",
                "set",
                port,
                "type",
                "bridge_slave",
                "isolated",
                isolated,
            ])
            .unwrap();
        }
    }

    /// Moves the service unless it runs there, and waits until the primary is there too.
    pub fn move_to(&mut self, machine: usize) {
        let name = MACHINES[machine].0;
        if self.until_served() != machine {
            self.hosts[W1].run(&page(PAGE, "move").replace("b1", name));
        }
        self.until(
            machine,
            &format!("isthmusd attachments | grep 'Connected to {name}'"),
        );
        self.until_served_at(machine);
    }

    pub fn power_off(&mut self, machine: usize) {
        if self.off.insert(machine) {
            println!("{} is switched off", MACHINES[machine].0);
            release_loop_device(&self.hosts[machine]);
            self.hosts[machine].power_off();
        }
    }

    /// Repairs the network, boots the machines that are off, and waits until both clusters are whole.
    pub fn recover(&mut self) {
        self.set_link(true);
        self.hosts[W1].attempt("ip rule del priority 1");
        for machine in std::mem::take(&mut self.off) {
            self.hosts[machine].power_on();
            start_pacemaker(&self.hosts[machine]);
        }
        self.until(W1, "domain-ctl status | grep ^OK");
        self.until(W1, "crm_mon -1 | grep 'Online:.*a1 b1 w1'");
        self.hosts[W1].run("crm_resource --wait --timeout 200s");
    }

    /// Repeats a question until it succeeds, and works the power switch meanwhile.
    #[track_caller]
    pub fn until(&mut self, machine: usize, script: &str) {
        let question = format!("{script} || {{ sleep 0.5; false; }}");
        within(PATIENCE, || {
            self.fence();
            self.hosts[machine]
                .attempt(&question)
                .status
                .success()
                .then_some(())
        });
        self.hosts[machine].run(script);
    }

    /// Waits for new commits; which machine acknowledged the last.
    #[track_caller]
    pub fn until_served(&mut self) -> usize {
        let goal = self.commits().len() + COMMITS_MIN;
        wait_until("the service commits", PATIENCE, || {
            self.fence();
            let commits = self.commits();
            commits
                .last()
                .filter(|_| commits.len() >= goal)
                .map(|it| it.machine)
        })
    }

    /// Waits until this machine commits.
    #[track_caller]
    pub fn until_served_at(&mut self, machine: usize) {
        wait_until("the service moves", PATIENCE, || {
            (self.until_served() == machine).then_some(())
        });
    }

    /// Waits until Pacemaker has a machine switched off; which one.
    #[track_caller]
    pub fn until_fenced(&mut self) -> usize {
        wait_until("a machine is fenced", PATIENCE, || {
            self.fence();
            self.off.first().copied()
        })
    }

    fn fence(&mut self) {
        for (machine, (name, _)) in MACHINES.iter().enumerate() {
            let request = self.folder.path().join("fence").join(name);
            if let Ok(executor) = fs::read_to_string(&request) {
                println!("{} fences {name}", executor.trim());
                if self.is_fencing_real {
                    self.power_off(machine);
                }
                fs::remove_file(request).unwrap();
            }
        }
    }

    /// All acknowledged commits, in the order in which they began.
    pub fn commits(&self) -> Vec<Commit> {
        let mut commits = Vec::new();
        for machine in [A1, B1] {
            let file = format!("w1/{}.rows", MACHINES[machine].0);
            let text = fs::read_to_string(self.folder.path().join(file)).unwrap();
            let lines = text
                .split_inclusive('\n')
                .filter_map(|it| it.strip_suffix('\n'));
            commits.extend(lines.filter(|it| !it.is_empty()).map(|row| {
                let fields = Vec::from_iter(row.split('|'));
                Commit {
                    row: row.to_owned(),
                    number: fields[0].parse().expect(row),
                    machine,
                    seconds: fields[2].parse().expect(row),
                }
            }));
        }
        commits.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
        commits
    }

    /// The longest wait for a commit, of all but the first `skipped`.
    pub fn downtime(&self, skipped: usize) -> Duration {
        let commits = self.commits();
        let pairs = commits[skipped - 1..].windows(2);
        let gaps = pairs.map(|pair| pair[1].seconds - pair[0].seconds);
        Duration::from_secs_f64(gaps.fold(0.0, f64::max))
    }

    /// Asserts that the commits so far form one sequence, and that the present server has them all.
    #[track_caller]
    pub fn check(&self) {
        let commits = self.commits();
        for (earlier, later) in commits.iter().zip(&commits[1..]) {
            assert!(
                earlier.number < later.number,
                "two writers, or a lost commit: {earlier:?}, then {later:?}"
            );
        }
        let address = MACHINES[commits.last().unwrap().machine].1;
        let query = format!("psql -XAt -h {address} -U postgres -c 'table commits'");
        let output = self.hosts[W1].attempt(&query);
        assert!(output.status.success(), "{output:?}");
        let stored = String::from_utf8(output.stdout).unwrap();
        let stored = BTreeSet::from_iter(stored.lines());
        for commit in &commits {
            assert!(stored.contains(commit.row.as_str()), "lost: {commit:?}");
        }
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        for machine in [W1, B1, A1] {
            if std::thread::panicking() && !self.off.contains(&machine) {
                let log = self.hosts[machine].attempt(
                    "set +e; timeout 20 crm_mon -1rf; domain-ctl status; isthmusd attachments; journalctl -u pacemaker -u corosync | grep -v runuser | tail -n 150",
                );
                println!("{}", String::from_utf8_lossy(&log.stdout));
            }
        }
        for machine in [W1, B1, A1] {
            self.power_off(machine);
        }
    }
}

/// The page's commands, for this host's version of PostgreSQL.
fn with_installed_postgres(host: &Host, commands: &str) -> String {
    let version = host.run("ls /usr/lib/postgresql | tail -n 1");
    page(PAGE, commands).replace("/15/", &format!("/{}/", version.trim()))
}

/// These hosts don't create temporary folders at boot.
fn start_pacemaker(host: &Host) {
    host.run("systemd-tmpfiles --create postgresql-common.conf resource-agents.conf; systemctl start pacemaker");
}

/// A loop device would outlive the host. The kernel frees one that is still in use when its last user ends.
fn release_loop_device(host: &Host) {
    host.attempt("isthmusd attachments | grep -o '/dev/loop[0-9]*' | xargs -r losetup --detach");
}
