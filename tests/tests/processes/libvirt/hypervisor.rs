//! A host with libvirt, and the console of the guest that runs there (`disk-guest`).

use std::thread;
use std::time::Duration;
use tests::host::{self, Host};
use tests::patience::within;

pub const VOLUMES: [&str; 2] = ["vm-1", "vm-1-data"];
/// The guest overwrites, and so verifies, all its blocks in this many writes.
pub const ROUND: u64 = 256;
const PATIENCE: Duration = Duration::from_secs(300);

/// It leaves no guest and no device behind.
pub struct Hypervisor(pub Host);

/// Commands of the page on libvirt. The hosts have no SSH server.
pub fn page(name: &str) -> String {
    host::page("operate/libvirt", name).replace("qemu+ssh", "qemu+tcp")
}

impl Hypervisor {
    /// Returns the error output of a script that must fail.
    #[track_caller]
    pub fn refused(&self, script: &str) -> String {
        let output = self.0.attempt(script);
        assert!(!output.status.success(), "{script}: {output:?}");
        let said = String::from_utf8(output.stderr).unwrap();
        println!("{}# {script}\n{said}", self.0.name);
        said
    }

    /// The newest number that the guest has printed here after this word.
    pub fn reported(&self, word: &str) -> Option<u64> {
        let console = self.0.attempt("cat /srv/console").stdout;
        let console = String::from_utf8_lossy(&console);
        assert!(!console.contains("Error"), "the guest's check has failed");
        // The last line may be incomplete.
        let mut lines = console.rsplit("\r\n").skip(1);
        lines.find_map(|it| it.strip_prefix(word)?.trim().parse().ok())
    }

    /// Waits until the guest has made this many more writes here.
    #[track_caller]
    pub fn writes(&self, count: u64) {
        let before = self.reported("w");
        let mut first = None;
        let done = within(PATIENCE, || {
            let now = self.reported("w").filter(|it| Some(*it) != before)?;
            (now >= *first.get_or_insert(now) + count).then_some(())
        });
        assert!(done.is_some(), "no writes on {}", self.0.name);
    }

    #[track_caller]
    pub fn has_no_device(&self) {
        self.0.until("isthmusd attachments | grep 'No volumes'");
    }
}

impl Drop for Hypervisor {
    fn drop(&mut self) {
        if thread::panicking() {
            let logs =
                "tail -n 20 /srv/console /var/log/libvirt/qemu/vm-1.log /run/isthmus-attach/*/_log";
            let logs = self.0.attempt(logs).stdout;
            println!("{}", String::from_utf8_lossy(&logs));
        }
        // A loop device would outlive the host. Its I/O must fail first, or QEMU could not end.
        let volumes = VOLUMES.join(" ");
        self.0.attempt(&format!(
            "set +e; for volume in {volumes}; do isthmusd detach $volume --force --timeout 0; done
            timeout 60 virsh destroy vm-1; for volume in {volumes}; do isthmusd detach $volume --force; done"
        ));
    }
}
