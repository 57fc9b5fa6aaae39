//! Runs this program again as a second process, for work that an attachment's own process can't do.
//!
//! A companion is recognized by its `argv[0]`, and reads the attachment's mount point from its standard input. So its command line does
//! not match a `pkill` that is meant for the attachment.

use std::ffi::{CString, OsString};
use std::io::{self, Read, Write};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Starts the companion of this name. It acts once its standard input is closed.
pub(crate) fn start(name: &str, at: &Path, output: Stdio) -> io::Result<Child> {
    // This path also works after an upgrade has replaced the program's file.
    let mut command = ignoring_sigterm("/proc/self/exe");
    command.arg0(name).process_group(0);
    let mut child = command.stdin(Stdio::piped()).stdout(output).spawn()?;
    if let Some(input) = &mut child.stdin {
        input.write_all(at.as_os_str().as_bytes())?;
    }
    Ok(child)
}

/// None unless this process is the companion of this name. Otherwise waits until it is to act, and returns the mount point.
pub(crate) fn wait_if_named(name: &str) -> Option<io::Result<PathBuf>> {
    if std::env::args_os().next()? != name {
        return None;
    }
    // Without it, `top` shows "exe".
    let _ = rustix::thread::set_name(&CString::new(name).ok()?);
    let mut at = Vec::new();
    let read = io::stdin().read_to_end(&mut at);
    Some(read.map(|_| OsString::from_vec(at).into()))
}

/// A command that survives the SIGTERM that systemd sends to all of a unit's processes.
pub(crate) fn ignoring_sigterm(program: &str) -> Command {
    let mut command = Command::new(program);
    // SAFETY: signal(2) is async-signal-safe, and no handler is installed.
    unsafe {
        command.pre_exec(|| {
            libc::signal(libc::SIGTERM, libc::SIG_IGN);
            Ok(())
        })
    };
    command
}
