//! Sizes the kernel's socket buffers, so that a long link can hold all mirrored writes that the journal allows (decision 56).
//!
//! By itself, Linux grows a send buffer to 4 MiB, and before 6.16 a receive buffer to 6 MiB (`tcp_wmem` and `tcp_rmem` in tcp(7)). A process
//! may ask for more with `CAP_NET_ADMIN`, or else up to twice `net.core.wmem_max` and `rmem_max`. Asking ends the automatic growth, so
//! a buffer is set only if that makes it larger. The size is a limit, and reserves no memory.

use rustix::fd::AsFd;
use rustix::net::{AddressFamily, SocketType, sockopt};

/// Includes the kernel's overhead, which takes up to half of a receive buffer.
const WANTED_BYTES: usize = 32 << 20;

/// One of a socket's two buffers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Buffer {
    Send,
    /// The handshake fixes the window's scale, so this one must be enlarged before `connect`, or on the listener.
    Receive,
}

impl Buffer {
    /// Makes the buffer as large as this process may, up to [`WANTED_BYTES`].
    pub(crate) fn enlarge(self, socket: impl AsFd) {
        if self.is_enlarged() {
            self.set(socket, WANTED_BYTES);
        }
    }

    /// Takes an enlarged buffer back to the kernel's usual limit.
    pub(crate) fn restore(self, socket: impl AsFd) {
        if self.is_enlarged() {
            self.set(socket, self.automatic_bytes());
        }
    }

    fn is_enlarged(self) -> bool {
        self.settable_bytes() > self.automatic_bytes()
    }

    /// The size up to which the kernel grows the buffer by itself.
    fn automatic_bytes(self) -> usize {
        let (path, default) = match self {
            Buffer::Send => ("/proc/sys/net/ipv4/tcp_wmem", 4 << 20),
            Buffer::Receive => ("/proc/sys/net/ipv4/tcp_rmem", 6 << 20),
        };
        let sizes = std::fs::read_to_string(path).unwrap_or_default();
        let largest = sizes.split_whitespace().nth(2);
        largest.and_then(|it| it.parse().ok()).unwrap_or(default)
    }

    /// The size that a request for [`WANTED_BYTES`] gets. Tried on a spare socket, because older kernels hide the limits in a container.
    fn settable_bytes(self) -> usize {
        let spare = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None);
        spare.map_or(0, |spare| {
            self.set(&spare, WANTED_BYTES);
            self.bytes(&spare)
        })
    }

    fn bytes(self, socket: impl AsFd) -> usize {
        let bytes = match self {
            Buffer::Send => sockopt::socket_send_buffer_size(socket),
            Buffer::Receive => sockopt::socket_recv_buffer_size(socket),
        };
        bytes.unwrap_or(0)
    }

    fn set(self, socket: impl AsFd, bytes: usize) {
        // The kernel doubles what it is asked for (socket(7)).
        let (socket, half) = (socket.as_fd(), bytes / 2);
        let outcome = match self {
            Buffer::Send => sockopt::set_socket_send_buffer_size_force(socket, half)
                .or_else(|_| sockopt::set_socket_send_buffer_size(socket, half)),
            Buffer::Receive => sockopt::set_socket_recv_buffer_size_force(socket, half)
                .or_else(|_| sockopt::set_socket_recv_buffer_size(socket, half)),
        };
        if let Err(error) = outcome {
            tracing::debug!(%error, buffer = ?self, "can't set the size of a socket's buffer");
        }
    }
}

/// Logs it if the kernel's limits keep the buffers small.
pub(crate) fn report_limit() {
    let reached = |it: Buffer| it.automatic_bytes().max(it.settable_bytes());
    if reached(Buffer::Send).min(reached(Buffer::Receive)) < WANTED_BYTES {
        tracing::info!(
            "the kernel limits socket buffers, which slows large writes on a long, fast link: set the sysctls net.core.wmem_max and net.core.rmem_max to {}, and restart the node",
            WANTED_BYTES / 2
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
    use std::net::TcpListener;

    const BOTH: [Buffer; 2] = [Buffer::Send, Buffer::Receive];

    #[test]
    fn a_buffer_is_never_fixed_below_the_size_that_it_would_reach() {
        // Capabilities belong to a thread.
        let unprivileged = std::thread::spawn(|| {
            let mut sets = capabilities(None).unwrap();
            sets.effective.remove(CapabilitySet::NET_ADMIN);
            set_capabilities(None, sets).unwrap();
            for buffer in BOTH {
                let socket = TcpListener::bind("127.0.0.1:0").unwrap();
                let before = buffer.bytes(&socket);
                buffer.enlarge(&socket);
                let after = buffer.bytes(&socket);
                assert!(
                    after == before || after > buffer.automatic_bytes(),
                    "{buffer:?}: {after}"
                );
                buffer.restore(&socket);
                let restored = buffer.bytes(&socket);
                assert!(
                    [before, buffer.automatic_bytes()].contains(&restored),
                    "{buffer:?}: {restored}"
                );
            }
        });
        unprivileged.join().unwrap();
    }
}
