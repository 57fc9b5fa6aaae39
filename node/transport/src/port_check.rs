//! Checks that a peer port is open for TCP and UDP, without a certificate. A machine does this before it joins.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

const CONNECT_WITHIN: Duration = Duration::from_secs(2);
const UDP_TRIES: u32 = 4;
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// QUIC servers ignore a shorter first packet (RFC 9000, section 14.1).
const PACKET_BYTES: usize = 1200;
/// A long header with a reserved version, which a QUIC server answers with its own versions (RFC 9000, sections 6.3 and 15).
const HEADER: [u8; 7] = [0xc0, 0x1a, 0x2a, 0x3a, 0x4a, 0, 0];

/// Takes at most four seconds.
///
/// # Errors
/// Which protocol does not get through.
pub fn check(address: SocketAddr) -> Result<(), String> {
    TcpStream::connect_timeout(&address, CONNECT_WITHIN)
        .map_err(|error| format!("TCP port {} is blocked or closed ({error})", address.port()))?;
    check_udp(address).map_err(|_| format!("UDP port {} is blocked", address.port()))
}

fn check_udp(address: SocketAddr) -> io::Result<()> {
    let socket = match address {
        SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?,
        SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))?,
    };
    socket.connect(address)?;
    socket.set_read_timeout(Some(ANSWER_WITHIN))?;
    let mut packet = [0; PACKET_BYTES];
    packet[..HEADER.len()].copy_from_slice(&HEADER);
    let answered = (0..UDP_TRIES).any(|_| {
        socket
            .send(&packet)
            .and_then(|_| socket.recv(&mut [0; 64]))
            .is_ok()
    });
    answered.then_some(()).ok_or(io::ErrorKind::TimedOut.into())
}

/// Lets [`check`] succeed at an address where no node runs yet. The port is free again once this is dropped.
pub struct Responder {
    tcp: Option<Arc<TcpListener>>,
    answering: Option<thread::JoinHandle<()>>,
}

impl Responder {
    /// Starts one.
    ///
    /// # Errors
    /// The address is in use, or not one of this machine's.
    pub fn bind(address: SocketAddr) -> io::Result<Responder> {
        // The kernel completes TCP handshakes by itself.
        let (tcp, udp) = (
            Arc::new(TcpListener::bind(address)?),
            UdpSocket::bind(address)?,
        );
        udp.set_read_timeout(Some(ANSWER_WITHIN / 10))?;
        let alive = Arc::downgrade(&tcp);
        let answering = thread::Builder::new().spawn(move || {
            let mut packet = [0; HEADER.len()];
            while alive.strong_count() > 0 {
                if let Ok((_, from)) = udp.recv_from(&mut packet)
                    && packet == HEADER
                {
                    // The other end asks again.
                    let _ = udp.send_to(&[0], from);
                }
            }
        })?;
        Ok(Responder {
            tcp: Some(tcp),
            answering: Some(answering),
        })
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.tcp = None;
        drop(self.answering.take().map(thread::JoinHandle::join));
    }
}
