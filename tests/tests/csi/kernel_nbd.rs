//! Volumes by the kernel's NBD client, in a guest whose kernel has one: Debian's, under software emulation. The cluster is on this machine.

use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tests::quickstart::{Ports, Quickstart};
use tests::tool::run;
use tests::{binaries, turn};

/// How long the guest may take to its end, in seconds.
const LIMIT: &str = "420";

/// Kernel and first file system of a guest that runs this program, and has `more`.
pub fn image(guest: &str, more: &[PathBuf]) -> [PathBuf; 2] {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(Path::new(guest).file_name().unwrap());
    fs::create_dir_all(&folder).unwrap();
    let make = binaries::workspace().join("tests/guest/make");
    let driver = binaries::isthmus_csi();
    let words = [folder.as_path(), Path::new(guest), &driver].map(|path| path.to_str().unwrap());
    let more = more.iter().map(|path| path.to_str().unwrap());
    run(
        make.to_str().unwrap(),
        &Vec::from_iter(words.into_iter().chain(more)),
    );
    ["vmlinuz", "initrd"].map(|name| folder.join(name))
}

/// Boots a guest that runs `csi-guest` with these arguments.
pub fn boot(arguments: &str, more: &[PathBuf], disks: &[PathBuf]) -> Child {
    let [kernel, files] = image(env!("CARGO_BIN_EXE_csi-guest"), more);
    let line = format!("console=ttyS0 quiet panic=-1 -- {arguments}");
    Command::new("timeout")
        .args([LIMIT, "qemu-system-x86_64", "-accel", "tcg", "-m", "1024"])
        .args(["-display", "none", "-monitor", "none", "-serial", "stdio"])
        .args(["-no-reboot", "-nic", "user,model=virtio-net-pci"])
        .args(["-append", &line])
        .args(disks.iter().flat_map(|it| {
            [
                "-drive".to_owned(),
                format!("file={},format=raw,if=virtio,cache=unsafe", it.display()),
            ]
        }))
        .arg("-kernel")
        .arg(kernel)
        .arg("-initrd")
        .arg(files)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("qemu-system-x86_64 is installed")
}

#[test]
fn the_kernels_nbd_client_formats_mounts_waits_through_a_restart_and_grows() {
    let _turn = turn::take();
    let folder = tests::scratch::folder(false);
    let data = folder.path().join("data");
    let quickstart = Quickstart::start(&data, &[]);
    quickstart.until("Ctrl-C");
    let base = Ports::own().base;
    let mut guest = boot(&format!("{base} {}", base + 5), &[], &[]);
    let mut console = guest.stdin.take().unwrap();
    let lines = BufReader::new(guest.stdout.take().unwrap()).lines();
    let mut node = None;
    let mut is_well = false;
    for line in lines.map_while(Result::ok) {
        println!("guest: {line}");
        is_well |= line.contains("all is well");
        if line.contains("end the node") {
            let id = fs::read_to_string(data.join("a1.pid")).unwrap();
            let id = Pid::from_raw(id.trim().parse().unwrap()).unwrap();
            kill_process(id, Signal::KILL).unwrap();
            quickstart.until("a1 ");
            let started = Command::new(binaries::isthmusd())
                .args(["run", "--config"])
                .arg(data.join("a1.toml"))
                .stdin(Stdio::null())
                .stderr(Stdio::null())
                .spawn();
            node = Some(started.unwrap());
            writeln!(console, "it runs again").unwrap();
        }
    }
    guest.wait().unwrap();
    if let Some(mut node) = node {
        node.kill().unwrap();
        node.wait().unwrap();
    }
    assert!(is_well, "see what the guest said");
    assert_eq!(quickstart.stop(), Some(0));
}
