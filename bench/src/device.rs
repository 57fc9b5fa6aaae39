//! A server's volume as a block device. Needs root.

use crate::process::{Killed, spawn};
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::cluster::Cluster;
use tests::{binaries, tool};

/// A block device, which is removed when this is dropped.
pub struct Device {
    /// Its node in `/dev`.
    pub path: String,
    origin: Origin,
}

enum Origin {
    /// The arguments of `attach` and `detach`.
    Attached([String; 3]),
    /// The folder that `nbdfuse` has mounted.
    Fuse { folder: PathBuf, _process: Killed },
}

impl Device {
    /// A volume of ours through `isthmusd attach` at `a1`.
    ///
    /// # Errors
    /// It can't be attached.
    pub fn attached(cluster: &Cluster, volume: &str) -> anyhow::Result<Device> {
        let config = cluster.folder().join("a1.toml").display().to_string();
        let arguments = [volume.to_owned(), "--config".to_owned(), config];
        let path = printed(
            Command::new(binaries::isthmusd())
                .arg("attach")
                .args(&arguments),
        )?;
        Ok(Device {
            path,
            origin: Origin::Attached(arguments),
        })
    }

    /// Any NBD export as a loop device over `nbdfuse`, which is how `attach` works without the kernel's NBD client.
    ///
    /// # Errors
    /// `nbdfuse` or `losetup` fails.
    pub fn over_fuse(uri: &str, folder: &Path) -> anyhow::Result<Device> {
        let folder = folder.join("fuse");
        let (file, ready) = (folder.join("nbd"), folder.with_extension("pid"));
        fs::create_dir(&folder)?;
        let mut command = Command::new("nbdfuse");
        command.arg("--pidfile").arg(&ready).arg(&folder).arg(uri);
        let process = spawn(&mut command, || ready.exists())?;
        let flags = ["--find", "--show", "--direct-io=on", "--sector-size=4096"];
        let mut device = Device {
            path: String::new(),
            origin: Origin::Fuse {
                folder,
                _process: process,
            },
        };
        device.path = printed(Command::new("losetup").args(flags).arg(file))?;
        Ok(device)
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        match &self.origin {
            Origin::Attached(arguments) => {
                let mut command = Command::new(binaries::isthmusd());
                if let Err(error) = printed(command.arg("detach").args(arguments)) {
                    eprintln!("{} stays attached: {error:#}", self.path);
                }
            }
            Origin::Fuse { folder, .. } => {
                if !self.path.is_empty() {
                    tool::attempt("losetup", &["--detach", &self.path]);
                }
                tool::attempt("umount", &["--lazy", &folder.to_string_lossy()]);
            }
        }
    }
}

/// Runs a program to its end, and returns what it printed.
pub(crate) fn printed(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output();
    let output = output.with_context(|| format!("{command:?} can't be run"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {said}");
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
