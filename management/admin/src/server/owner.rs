//! Which user holds the other end of a connection within this machine, by `sock_diag(7)`.

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use std::io;
use std::net::{IpAddr, SocketAddr};
use tokio::net::TcpStream;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// `nlmsghdr` and `inet_diag_req_v2`.
const QUESTION_BYTES: u32 = 72;
/// `nlmsghdr` and `inet_diag_msg`.
const ANSWER_BYTES: usize = 88;
const STATE_AT: usize = 17;
const UID_AT: usize = 80;
const INODE_AT: usize = 84;
/// Established, and the two states of a client that has finished sending. If the connection is gone, the kernel may answer with a listener.
const CONNECTED: [u8; 3] = [1, 4, 5];

/// The client's uid.
///
/// # Errors
/// It can't be told for certain.
pub fn of(stream: &TcpStream) -> io::Result<u32> {
    let (family, kind) = (AddressFamily::NETLINK, SocketType::DGRAM);
    let kernel =
        rustix::net::socket_with(family, kind, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG))?;
    let question = question(stream.peer_addr()?, stream.local_addr()?);
    rustix::net::send(&kernel, &question, SendFlags::DONTWAIT)?;
    let mut answer = [0_u8; ANSWER_BYTES];
    let (bytes, _) = rustix::net::recv(&kernel, &mut answer[..], RecvFlags::DONTWAIT)?;
    if bytes < ANSWER_BYTES || answer[4..6] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return Err(io::Error::other(
            "the kernel does not report the client's socket (it needs the module tcp_diag)",
        ));
    }
    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|index| answer[at + index]));
    // A closed socket has no inode, and may be reported as root's. What it sent can still be read.
    if number(INODE_AT) == 0 || !CONNECTED.contains(&answer[STATE_AT]) {
        return Err(io::Error::other("the client has closed its socket"));
    }
    // This fails after a reset, when the same ports may already be another user's.
    stream.peer_addr()?;
    Ok(number(UID_AT))
}

fn question(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let family = if client.is_ipv4() {
        libc::AF_INET
    } else {
        libc::AF_INET6
    };
    let mut bytes = QUESTION_BYTES.to_ne_bytes().to_vec();
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend((libc::NLM_F_REQUEST as u16).to_ne_bytes());
    bytes.extend([0; 8]); // Sequence number and sender.
    bytes.extend([family as u8, libc::IPPROTO_TCP as u8, 0, 0]);
    bytes.extend([0xff; 4]); // Any state.
    bytes.extend(client.port().to_be_bytes());
    bytes.extend(server.port().to_be_bytes());
    for end in [client, server] {
        match end.ip() {
            IpAddr::V4(address) => bytes.extend(address.octets().into_iter().chain([0; 12])),
            IpAddr::V6(address) => bytes.extend(address.octets()),
        }
    }
    bytes.extend([0; 4]); // Any interface.
    bytes.extend([0xff; 8]); // No cookie.
    bytes
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn a_socket_has_an_owner_until_it_is_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (server, _) = listener.accept().await.unwrap();
        let own = rustix::process::geteuid().as_raw();
        assert_eq!(super::of(&server).unwrap(), own);
        client.shutdown().await.unwrap();
        assert_eq!(super::of(&server).unwrap(), own);
        drop(client);
        super::of(&server).unwrap_err();
    }
}
