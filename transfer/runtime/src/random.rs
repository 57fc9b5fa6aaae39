//! Random bytes, and the identity of this process.

use crate::replacement::current;
use ring::rand::{SecureRandom, SystemRandom};
use std::sync::LazyLock;

/// The identity of a process.
#[derive(Clone, Copy)]
pub struct Process {
    /// Unique among all machines.
    pub token: u64,
    /// The operating system's id.
    pub id: u32,
}

/// Bytes from the kernel's generator.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    match current() {
        Some(runtime) => runtime.fill(&mut bytes),
        None => (SystemRandom::new().fill(&mut bytes)).expect("the kernel provides random numbers"),
    }
    bytes
}

/// This process.
pub fn process() -> Process {
    static TOKEN: LazyLock<u64> = LazyLock::new(|| u64::from_le_bytes(random()));
    let (token, id) = match current() {
        Some(runtime) => (runtime.process(), 1),
        None => (*TOKEN, std::process::id()),
    };
    Process { token, id }
}
