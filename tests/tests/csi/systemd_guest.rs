//! A node's whole machine, emulated, with systemd, udev and the kernel's NBD client. `tests/guest/systemd/steps` has the checks.

use std::path::Path;
use std::process::Command;
use tests::{binaries, turn};

#[test]
fn a_machine_with_mounted_volumes_survives_kills_and_low_memory_and_reboots() {
    let _turn = turn::take();
    let status = Command::new(binaries::workspace().join("tests/guest/systemd/run"))
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join("systemd-guest"))
        .arg(binaries::isthmusd().parent().unwrap())
        .arg(env!("CARGO_BIN_EXE_csi-guest"))
        .status();
    assert!(status.unwrap().success(), "see what the guest said");
}
