//! Names a process of `domain-ctl` across machines. A later command can then tell a killed one's leftovers from a running one's work.

use std::fmt;
use std::fs;

/// `mMACHINE-pPROCESS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    machine: u32,
    process: u32,
}

impl Process {
    /// This process.
    pub fn this() -> Process {
        Process::with_id(std::process::id())
    }

    /// A process of this machine.
    pub fn with_id(process: u32) -> Process {
        // Containers may share a host name, but not their process ids.
        let processes = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
        let parts = [
            fs::read("/etc/machine-id").unwrap_or_default(),
            fs::read("/proc/sys/kernel/hostname").unwrap_or_default(),
            processes.into_os_string().into_encoded_bytes(),
        ];
        // FNV-1a: every version must get the same number.
        let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        let machine = parts.iter().flatten().fold(0x811c_9dc5, mix);
        Process { machine, process }
    }

    /// The process whose name begins this one.
    pub fn leading(name: &str) -> Option<Process> {
        let mut parts = name.strip_prefix('m')?.split(['-', '.']);
        let process = Process {
            machine: u32::from_str_radix(parts.next()?, 16).ok()?,
            process: parts.next()?.strip_prefix('p')?.parse().ok()?,
        };
        name.starts_with(&process.to_string()).then_some(process)
    }

    /// Whether both ran on one machine.
    pub fn is_beside(self, other: Process) -> bool {
        self.machine == other.machine
    }

    /// Whether this process, which is of this machine, may still run.
    pub fn lives(self) -> bool {
        match fs::read_to_string(format!("/proc/{}/stat", self.process)) {
            Ok(status) => !status.contains(") Z "),
            // Other users' processes may be hidden.
            Err(_) => i32::try_from(self.process).is_ok_and(|process| {
                // SAFETY: signal 0 is not sent.
                let outcome = unsafe { libc::kill(process, 0) };
                outcome == 0 || std::io::Error::last_os_error().raw_os_error() == Some(libc::EPERM)
            }),
        }
    }
}

impl fmt::Display for Process {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "m{:08x}-p{}", self.machine, self.process)
    }
}
