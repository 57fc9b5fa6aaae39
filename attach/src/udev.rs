//! Keeps the host's udev away from a kernel NBD device whose content belongs to a pod or a virtual machine.
//!
//! udev would probe the device and its partitions, activate the LVM and RAID that it finds, and read the partition table again whenever a
//! writer closes the device.

use crate::mark::mark;
use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

const RULES_FOLDER: &str = "/run/udev/rules.d";
/// udev looks for changed rules at an event, if it has not for three seconds.
const RULES_READ_WITHIN: std::time::Duration = std::time::Duration::from_secs(4);
/// Holds an empty file for each such device, named by its mark.
const MARKS: &str = "/run/isthmus-unprobed";

/// Call it before the device for this file is made.
pub(crate) fn exclude(file: &Path) -> io::Result<()> {
    if !Path::new("/run/udev/control").exists() {
        return Ok(());
    }
    fs::create_dir_all(MARKS)?;
    fs::write(Path::new(MARKS).join(mark(file)), "")?;
    let rule = format!(
        "SUBSYSTEM==\"block\", KERNEL==\"nbd*\", ATTRS{{backend}}==\"isthmus:*\", TEST==\"{MARKS}/$attr{{backend}}\", OPTIONS:=\"nowatch\", \
         ENV{{UDEV_DISABLE_PERSISTENT_STORAGE_RULES_FLAG}}=\"1\", ENV{{DM_UDEV_DISABLE_OTHER_RULES_FLAG}}=\"1\"\n"
    );
    // Attachments start side by side, and none may go on before udev has the rule.
    let turn = fs::File::open(MARKS)?;
    turn.lock()?;
    let rules = Path::new(RULES_FOLDER).join("01-isthmus.rules");
    if fs::read_to_string(&rules).is_ok_and(|found| found == rule) {
        return Ok(());
    }
    fs::create_dir_all(RULES_FOLDER)?;
    fs::write(&rules, rule)?;
    // By itself, udev looks for new rules only every few seconds.
    let reload = ["control", "--reload", "--timeout=5"];
    match Command::new("udevadm").args(reload).output() {
        // The device pod has no udevadm.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            std::thread::sleep(RULES_READ_WITHIN)
        }
        reloaded => drop(reloaded?),
    }
    Ok(())
}

/// Call it when the device is gone.
pub(crate) fn forget(file: &Path) {
    // There may be none, and a leftover does no harm.
    let _ = fs::remove_file(Path::new(MARKS).join(mark(file)));
}
