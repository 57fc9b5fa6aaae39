//! PostgreSQL with its default settings on ext4 on a block device, and `pgbench` against it. Needs root.

use crate::device::{Device, printed};
use anyhow::Context;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tests::tool;

/// PostgreSQL does not run as root.
const NOBODY: u32 = 65534;
/// `pgbench`'s scale: about 300 MiB of tables, which is more than the server's buffers hold.
const SCALE: &str = "20";

/// A running database. Dropped, it is stopped and its file system unmounted.
pub struct Database {
    programs: PathBuf,
    home: TempDir,
    _device: Device,
}

impl Database {
    /// Formats the device, and fills a database on it.
    ///
    /// # Errors
    /// PostgreSQL is not installed, or a step fails.
    pub fn start(device: Device) -> anyhow::Result<Database> {
        let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
        let folders = versions.flatten().map(|it| it.path().join("bin"));
        let programs = folders.filter(|it| it.join("pgbench").exists()).max();
        let programs = programs.context("PostgreSQL is not installed: apt install postgresql")?;
        let home = tempfile::tempdir()?;
        fs::set_permissions(home.path(), Permissions::from_mode(0o755))?;
        let eager = "nodiscard,lazy_itable_init=0,lazy_journal_init=0";
        printed(Command::new("mkfs.ext4").args(["-qF", "-E", eager, &device.path]))?;
        printed(Command::new("mount").arg(&device.path).arg(home.path()))?;
        let database = Database {
            programs,
            home,
            _device: device,
        };
        chown(database.home.path(), Some(NOBODY), None)?;
        printed(
            database
                .program("initdb")
                .args(["--no-locale", "--no-sync"]),
        )?;
        let options = format!("-c listen_addresses= -k {}", database.home.path().display());
        printed(
            database
                .program("pg_ctl")
                .args(["start", "-l", "log", "-o", &options]),
        )?;
        printed(database.program("pgbench").args(["-iq", "-s", SCALE]))?;
        printed(database.program("psql").args(["-c", "checkpoint"]))?;
        Ok(database)
    }

    /// Transactions a second of `pgbench`'s default script.
    ///
    /// # Errors
    /// `pgbench` fails.
    pub fn rate(&self, clients: u32, time: Duration) -> anyhow::Result<f64> {
        let (clients, time) = (format!("-c{clients}"), format!("-T{}", time.as_secs()));
        let report = printed(
            self.program("pgbench")
                .args(["-nMprepared", &clients, &time]),
        )?;
        let rate = report.lines().find_map(|it| it.strip_prefix("tps = "));
        let rate = rate.and_then(|it| it.split(' ').next()?.parse().ok());
        rate.with_context(|| format!("pgbench printed no rate: {report}"))
    }

    fn program(&self, name: &str) -> Command {
        let mut command = Command::new(self.programs.join(name));
        command.env_clear().env("PGHOST", self.home.path());
        command.env("PGDATA", "data").env("PGDATABASE", "postgres");
        command.current_dir(self.home.path()).stdin(Stdio::null());
        command.uid(NOBODY).gid(NOBODY);
        command
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // It may never have started.
        let _ = printed(self.program("pg_ctl").args(["stop", "-m", "immediate"]));
        tool::attempt("umount", &[&self.home.path().to_string_lossy()]);
    }
}
