//! A stand-in for an NVMe drive with power-loss protection: ext4 on a device in memory that needs no flushes. Needs root.

use crate::device::printed;
use anyhow::Context;
use rustix::thread::{UnshareFlags, unshare_unsafe};
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tests::{patience, tool};

const LOOP_CTL_ADD: libc::Ioctl = 0x4C80;
const LOOP_CTL_REMOVE: libc::Ioctl = 0x4C81;
/// The image is sparse, so only what is written takes memory.
const IMAGE_BYTES: u64 = 32 << 30;

/// The mounted file system. It is removed when this is dropped.
pub struct FreeFlushes {
    top: TempDir,
    control: File,
    number: libc::c_ulong,
}

impl FreeFlushes {
    /// Moves the process to a mount namespace of its own, so that its end frees the memory. To be called before any thread starts.
    ///
    /// # Errors
    /// The process may not mount, or has no loop devices.
    pub fn mount() -> anyhow::Result<FreeFlushes> {
        // SAFETY: only `FILES` could leave another thread with invalid descriptors.
        unsafe { unshare_unsafe(UnshareFlags::NEWNS) }.context("--free-flushes needs root")?;
        printed(Command::new("mount").args(["--make-rslave", "/"]))?;
        let (top, control) = (tempfile::tempdir()?, File::open("/dev/loop-control")?);
        // A new device, because the cache setting would outlive this use of an existing one.
        let number = (700..1000).find(|it| ask(&control, LOOP_CTL_ADD, *it));
        let number = number.context("the kernel adds no loop device")?;
        let made = FreeFlushes {
            top,
            control,
            number,
        };
        let (top, image) = (made.top.path(), made.top.path().join("image"));
        printed(
            Command::new("mount")
                .args(["-t", "tmpfs", "memory"])
                .arg(top),
        )?;
        File::create(&image)?.set_len(IMAGE_BYTES)?;
        let flags = "-q -m0 -b4096 -T largefile -E lazy_itable_init=0,lazy_journal_init=0";
        printed(Command::new("mkfs.ext4").args(flags.split(' ')).arg(&image))?;
        fs::create_dir(made.folder())?;
        let option = format!("-oloop=/dev/loop{number}");
        printed(
            Command::new("mount")
                .arg(option)
                .args([image, made.folder()]),
        )?;
        for (key, value) in [("write_cache", "write through"), ("scheduler", "none")] {
            let path = format!("/sys/block/loop{number}/queue/{key}");
            fs::write(&path, value).with_context(|| format!("can't write {path}"))?;
        }
        Ok(made)
    }

    /// Where it is mounted.
    #[must_use]
    pub fn folder(&self) -> PathBuf {
        self.top.path().join("fs")
    }
}

impl Drop for FreeFlushes {
    fn drop(&mut self) {
        let unmount = |it: &Path| tool::attempt("umount", &["--lazy", &it.to_string_lossy()]);
        unmount(&self.folder());
        unmount(self.top.path());
        let remove = || ask(&self.control, LOOP_CTL_REMOVE, self.number).then_some(());
        if patience::within(Duration::from_secs(10), remove).is_none() {
            eprintln!("/dev/loop{} is still in use, and stays", self.number);
        }
    }
}

fn ask(control: &File, request: libc::Ioctl, number: libc::c_ulong) -> bool {
    // SAFETY: both requests take a number, and no memory.
    unsafe { libc::ioctl(control.as_raw_fd(), request, number) >= 0 }
}
