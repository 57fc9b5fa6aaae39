//! A client's end of its connection, as far as it can be told from here.
//!
//! What Linux does, and what follows from it:
//! * The socket of a process that was killed answers keep-alive probes as long as it has something left to send. Payload it answers with a
//!   reset. So only payload that was acknowledged proves that a client lives; a probe proves that its machine is reached.
//! * What came before a reset can be read after it: that a read brings something says nothing about who sent it.
//! * `TCP_USER_TIMEOUT` also ends connections whose other end takes nothing but answers all probes: a client that is stopped in a debugger,
//!   or busy. So [`Seen::is_lost`] counts what was not answered instead.

use crate::future::BoxFuture;
use rustix::fd::{AsRawFd, OwnedFd};
use rustix::net::sockopt;
use std::io;
use std::time::Duration;

/// The kernel asks a client that says nothing this often, so that another one who comes needs not wait for long to know whether this one is still
/// reached.
const PROBE_EVERY: Duration = Duration::from_secs(1);
/// A client that answers nothing for so long is lost, whether it is idle or owes the acknowledgement of a reply.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// So many questions may be lost on their way.
const UNANSWERED_MAX: u8 = 3;
/// The kernel counts silence in ticks of this length at most.
const TICK: Duration = Duration::from_millis(10);

/// Whoever knows a client's end of its connection.
pub trait ClientEnd: Send + Sync {
    /// What is known now; nothing once the connection is over there.
    fn look(&self) -> BoxFuture<'_, Option<Seen>>;

    /// The connection is to end without a good-bye: whatever still comes from the client is refused from then on.
    fn reset(&self);
}

/// What is known of a client's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Of all that was sent to the client since it connected, so many bytes has its end acknowledged.
    pub acknowledged: u64,
    /// The last that was heard of its machine was sent so long ago, or later.
    pub silent: Duration,
    /// So many times it was asked since then: by probes, or by sending anew what it did not acknowledge.
    pub unanswered: u8,
}

impl Seen {
    /// Proves neither that the client lives nor that it is gone.
    pub const UNKNOWN: Seen = Seen {
        acknowledged: 0,
        silent: Duration::MAX,
        unanswered: 0,
    };

    /// Whether its machine has answered nothing for so long, though it was asked.
    pub(crate) fn is_silent_for(&self, limit: Duration) -> bool {
        self.unanswered >= UNANSWERED_MAX && self.silent >= limit
    }

    /// Whether the client counts as gone.
    pub(crate) fn is_lost(&self) -> bool {
        self.is_silent_for(SILENCE_MAX)
    }
}

/// The other end of a TCP connection.
pub(crate) struct TcpEnd(OwnedFd);

impl TcpEnd {
    /// Of the connection with this socket.
    ///
    /// # Errors
    /// The kernel takes an option not, or does not tell what is asked of it.
    pub(crate) fn new(socket: OwnedFd) -> io::Result<TcpEnd> {
        if TcpInfo::of(&socket).is_none() {
            let why =
                "the kernel does not report what a client has acknowledged (Linux does since 4.1)";
            return Err(io::Error::new(io::ErrorKind::Unsupported, why));
        }
        sockopt::set_socket_keepalive(&socket, true)?;
        sockopt::set_tcp_keepidle(&socket, PROBE_EVERY)?;
        sockopt::set_tcp_keepintvl(&socket, PROBE_EVERY)?;
        let probes = SILENCE_MAX.as_secs() / PROBE_EVERY.as_secs();
        sockopt::set_tcp_keepcnt(&socket, u32::try_from(probes).unwrap_or(u32::MAX))?;
        Ok(TcpEnd(socket))
    }
}

impl ClientEnd for TcpEnd {
    fn look(&self) -> BoxFuture<'_, Option<Seen>> {
        let seen = TcpInfo::of(&self.0).and_then(TcpInfo::seen);
        Box::pin(std::future::ready(seen))
    }

    fn reset(&self) {
        if let Err(error) = sockopt::set_socket_linger(&self.0, Some(Duration::ZERO)) {
            tracing::debug!(%error, "closing an NBD connection gracefully");
        }
    }
}

/// Bytes of the kernel's `tcp_info` up to the end of `tcpi_bytes_acked`, which has been there since Linux 4.1.
const INFO_BYTES: usize = 128;
const STATE_AT: usize = 0;
const RETRANSMITS_AT: usize = 2;
const PROBES_AT: usize = 3;
const LAST_DATA_RECEIVED_AT: usize = 52;
const LAST_ACK_RECEIVED_AT: usize = 56;
const ROUND_TRIP_AT: usize = 68;
const BYTES_ACKED_AT: usize = 120;
/// The state of a connection that is over.
const CLOSE: u8 = 7;

/// What the kernel says of a connection.
struct TcpInfo([u8; INFO_BYTES]);

impl TcpInfo {
    fn of(socket: &impl AsRawFd) -> Option<TcpInfo> {
        let mut info = [0_u8; INFO_BYTES];
        let mut length = INFO_BYTES as libc::socklen_t;
        // SAFETY: the kernel writes at most `length` bytes into `info`, which has that many, and says in `length` how many it wrote.
        let outcome = unsafe {
            libc::getsockopt(
                socket.as_raw_fd(),
                libc::IPPROTO_TCP,
                libc::TCP_INFO,
                info.as_mut_ptr().cast(),
                &raw mut length,
            )
        };
        (outcome == 0 && length as usize == INFO_BYTES).then_some(TcpInfo(info))
    }

    fn u32_at(&self, at: usize) -> u32 {
        let field = self.0[at..].first_chunk();
        u32::from_ne_bytes(*field.expect("the field lies in what was read"))
    }

    fn milliseconds_at(&self, at: usize) -> Duration {
        Duration::from_millis(self.u32_at(at).into())
    }

    fn seen(self) -> Option<Seen> {
        if self.0[STATE_AT] == CLOSE {
            return None;
        }
        let heard = self
            .milliseconds_at(LAST_ACK_RECEIVED_AT)
            .min(self.milliseconds_at(LAST_DATA_RECEIVED_AT));
        let acknowledged = self.0[BYTES_ACKED_AT..].first_chunk();
        Some(Seen {
            acknowledged: u64::from_ne_bytes(*acknowledged.expect("it is the last field")),
            // It may have been on its way for a while.
            silent: heard + TICK + Duration::from_micros(self.u32_at(ROUND_TRIP_AT).into()),
            unanswered: self.0[RETRANSMITS_AT].max(self.0[PROBES_AT]),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::mem::offset_of;
    use std::net::{TcpListener, TcpStream};

    fn connected() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, listener.accept().unwrap().0)
    }

    fn seen(server: &TcpStream) -> Option<Seen> {
        TcpInfo::of(server).unwrap().seen()
    }

    #[test]
    fn the_fields_are_where_the_kernel_has_them() {
        let offsets = [
            offset_of!(libc::tcp_info, tcpi_state),
            offset_of!(libc::tcp_info, tcpi_retransmits),
            offset_of!(libc::tcp_info, tcpi_probes),
            offset_of!(libc::tcp_info, tcpi_last_data_recv),
            offset_of!(libc::tcp_info, tcpi_last_ack_recv),
            offset_of!(libc::tcp_info, tcpi_rtt),
        ];
        let ours = [
            STATE_AT,
            RETRANSMITS_AT,
            PROBES_AT,
            LAST_DATA_RECEIVED_AT,
            LAST_ACK_RECEIVED_AT,
            ROUND_TRIP_AT,
        ];
        assert_eq!(offsets, ours);
    }

    #[test]
    fn what_the_other_end_acknowledged_is_counted_from_its_first_byte() {
        let (mut client, mut server) = connected();
        assert_eq!(seen(&server).unwrap().acknowledged, 0);
        server.write_all(&[7; 1000]).unwrap();
        client.read_exact(&mut [0; 1000]).unwrap();
        // The loopback acknowledges at once, or with what the client sends next.
        client.write_all(b"x").unwrap();
        server.read_exact(&mut [0]).unwrap();
        assert_eq!(seen(&server).unwrap().acknowledged, 1000);
    }

    #[test]
    fn who_is_gone_resets_payload_and_what_it_sent_before_is_still_there() {
        let (mut client, mut server) = connected();
        client.write_all(&[7; 1000]).unwrap();
        drop(client);
        // Its good-bye may be behind much that nobody has read: it looks alive.
        assert!(seen(&server).is_some());
        server.write_all(b"x").unwrap();
        assert_eq!(seen(&server), None);
        server.read_exact(&mut [0; 1000]).unwrap();
    }
}
