//! The kernel's NBD client: its devices, and its interface over generic netlink (linux/nbd-netlink.h).
//!
//! The kernel is given sockets and uses them as a client that has shaken hands already. Ours lead to the attachment's process, never
//! to a server: the kernel leaves a connection on which something is unanswered for too long, and sends that again on another one. What
//! lies unread in the old one would then be written over what came after it. The process keeps the order ([`crate::requests`]).

use super::{DEVICES_MAX, Device};
use crate::mark::mark;
use crate::mounts;
use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tracing::warn;

// From linux/netlink.h and linux/genetlink.h.
const HEADERS_BYTES: usize = 20;
const NLMSG_ERROR: u16 = 2;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_ACK: u16 = 4;
const NLA_TYPE_MASK: u16 = 0x3fff;
const GENL_ID_CTRL: u16 = 16;
const CTRL_CMD_GETFAMILY: u8 = 3;
const CTRL_ATTR_FAMILY_ID: u16 = 1;
const CTRL_ATTR_FAMILY_NAME: u16 = 2;
const ANSWER_BYTES_MAX: usize = 16 << 10;

// From linux/nbd-netlink.h and linux/nbd.h.
const CONNECT: u8 = 1;
const DISCONNECT: u8 = 2;
const RECONFIGURE: u8 = 3;
const INDEX: u16 = 1;
const SIZE_BYTES: u16 = 2;
const BLOCK_SIZE_BYTES: u16 = 3;
const TIMEOUT: u16 = 4;
const SERVER_FLAGS: u16 = 5;
const SOCKETS: u16 = 7;
const BACKEND_IDENTIFIER: u16 = 10;
const SOCKET_ITEM: u16 = 1;
const SOCKET_FD: u16 = 1;
const HAS_FLAGS: u64 = 1;
const SEND_FLUSH: u64 = 1 << 2;
const SEND_TRIM: u64 = 1 << 5;
const SEND_WRITE_ZEROES: u64 = 1 << 6;
const CAN_MULTI_CONN: u64 = 1 << 8;

/// A request may wait as long as the volume is frozen. What the kernel counts in (32 bits of at most a thousandth of a second) ends after 49 days.
const TIMEOUT_SECONDS: u64 = 40 * 24 * 3600;
/// How long a device that is let go may still be in somebody's hands (`udev` looks at new ones).
const FREE_LIMIT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(20);

/// Whether the kernel has an NBD client that this process may use: then its module is loaded, if it was not.
///
/// # Errors
/// Why not.
pub fn find() -> io::Result<()> {
    let Err(error) = Client::open() else {
        return Ok(());
    };
    // A service's or a user's own PATH may lack it.
    let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin".to_owned());
    let loaded = Command::new("modprobe")
        .arg("nbd")
        .env("PATH", format!("{path}:/usr/sbin:/sbin"))
        .stdin(Stdio::null())
        .output();
    match loaded {
        Ok(ended) if ended.status.success() => Client::open().map(drop),
        _ if error.kind() == io::ErrorKind::NotFound => {
            Err(io::Error::new(error.kind(), "the kernel has none"))
        }
        _ => Err(error),
    }
}

/// A device of the kernel's NBD client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NbdDevice {
    /// Its number.
    pub number: u32,
}

impl NbdDevice {
    /// The device that was made for that file, as the kernel says.
    pub fn of(file: &Path) -> io::Result<Option<NbdDevice>> {
        let ours = Some(mark(file));
        Ok(Device::all()?.into_iter().find_map(|device| match device {
            Device::Nbd(found) if device.attribute("backend") == ours => Some(found),
            _ => None,
        }))
    }

    /// Makes a device whose requests come by these sockets. Unless it `has_cache`, the kernel sends no flushes.
    pub fn over(
        sockets: &[UnixStream],
        bytes: u64,
        block_bytes: u32,
        has_cache: bool,
        file: &Path,
    ) -> io::Result<NbdDevice> {
        let mut items = Attributes::default();
        for socket in sockets {
            let mut item = Attributes::default();
            item.add(SOCKET_FD, &socket.as_raw_fd().to_ne_bytes());
            items.add(SOCKET_ITEM, &item.0);
        }
        let flush = if has_cache { SEND_FLUSH } else { 0 };
        let flags = HAS_FLAGS | flush | SEND_TRIM | SEND_WRITE_ZEROES | CAN_MULTI_CONN;
        let mut wanted = Attributes::default();
        wanted.add(SIZE_BYTES, &bytes.to_ne_bytes());
        wanted.add(BLOCK_SIZE_BYTES, &u64::from(block_bytes).to_ne_bytes());
        wanted.add(TIMEOUT, &TIMEOUT_SECONDS.to_ne_bytes());
        wanted.add(SERVER_FLAGS, &flags.to_ne_bytes());
        wanted.add(BACKEND_IDENTIFIER, &text(&mark(file)));
        wanted.add(SOCKETS, &items.0);
        let device = NbdDevice::connect(&wanted)?;
        // Without it, nobody would find the device again.
        if Device::Nbd(device).attribute("backend").is_none() {
            device.cut()?;
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the kernel's NBD client does not record which volume a device belongs to: it needs Linux 5.14",
            ));
        }
        Ok(device)
    }

    /// Takes the first free number. The kernel's own choice could be one that is still bind-mounted for an earlier volume.
    fn connect(wanted: &Attributes) -> io::Result<NbdDevice> {
        let (client, mounts) = (Client::open()?, mounts::all()?);
        for number in 0..DEVICES_MAX {
            let device = Device::Nbd(NbdDevice { number });
            if device.attribute("pid").is_some() || device.is_left_in(&mounts) {
                continue;
            }
            let mut numbered = Attributes(wanted.0.clone());
            numbered.add(INDEX, &number.to_ne_bytes());
            match client.ask(CONNECT, &numbered) {
                Ok(_) => return Ok(NbdDevice { number }),
                // Another process was faster, or still has it open.
                Err(error) if matches!(error.raw_os_error(), Some(libc::EBUSY | libc::EEXIST)) => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::other(format!(
            "all {DEVICES_MAX} NBD devices are taken"
        )))
    }

    /// Lets it have a new size.
    pub fn set_bytes(self, bytes: u64, file: &Path) -> io::Result<()> {
        let block_bytes = Device::Nbd(self).attribute("queue/logical_block_size");
        let block_bytes: u64 = block_bytes
            .unwrap_or_default()
            .parse()
            .map_err(io::Error::other)?;
        let mut wanted = Attributes::default();
        wanted.add(INDEX, &self.number.to_ne_bytes());
        wanted.add(SIZE_BYTES, &bytes.to_ne_bytes());
        wanted.add(BLOCK_SIZE_BYTES, &block_bytes.to_ne_bytes());
        wanted.add(BACKEND_IDENTIFIER, &text(&mark(file)));
        Client::open()?.ask(RECONFIGURE, &wanted).map(drop)
    }

    /// Lets the sockets go: whatever waits fails.
    pub fn cut(self) -> io::Result<()> {
        let mut wanted = Attributes::default();
        wanted.add(INDEX, &self.number.to_ne_bytes());
        Client::open()?.ask(DISCONNECT, &wanted).map(drop)
    }

    /// Makes all that was written durable where that is still possible, and lets the sockets go.
    pub fn free(self) -> io::Result<()> {
        let device = Device::Nbd(self);
        if let Err(error) = device.open().and_then(|device| device.sync_all()) {
            // Its users were told by their own syncs; holding on to the device would not bring it back.
            warn!(device = %device.path().display(), %error, "unflushed writes are lost");
        }
        self.cut()?;
        let end = Instant::now() + FREE_LIMIT;
        while device.attribute("backend").is_some() {
            if Instant::now() > end {
                return Err(io::Error::other(format!(
                    "{} is still open somewhere",
                    device.path().display()
                )));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }
}

/// A connection to the kernel's NBD client.
struct Client {
    socket: File,
    family: u16,
}

impl Client {
    /// Finds it; an error where the kernel has none, or this process is in another network namespace than the machine's.
    fn open() -> io::Result<Client> {
        let socket = socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            Some(netlink::GENERIC),
        )?;
        let mut client = Client {
            socket: File::from(socket),
            family: GENL_ID_CTRL,
        };
        let mut wanted = Attributes::default();
        wanted.add(CTRL_ATTR_FAMILY_NAME, &text("nbd"));
        let answer = client.ask(CTRL_CMD_GETFAMILY, &wanted)?;
        let family = value_of(&answer, CTRL_ATTR_FAMILY_ID).and_then(|value| value.first_chunk());
        let family =
            family.ok_or_else(|| io::Error::other("the kernel did not name the family"))?;
        client.family = u16::from_ne_bytes(*family);
        Ok(client)
    }

    /// Sends a command, and waits until it was carried out; the attributes of its answer, if it has one.
    fn ask(&self, command: u8, attributes: &Attributes) -> io::Result<Vec<u8>> {
        let length = (HEADERS_BYTES + attributes.0.len()) as u32;
        let mut message = length.to_ne_bytes().to_vec();
        message.extend(self.family.to_ne_bytes());
        message.extend((NLM_F_REQUEST | NLM_F_ACK).to_ne_bytes());
        // One question at a time needs no number; the kernel fills the port in.
        message.extend([0; 8]);
        message.extend([command, 1, 0, 0]);
        message.extend(&attributes.0);
        (&self.socket).write_all(&message)?;
        let mut answer = Vec::new();
        loop {
            let mut space = vec![0; ANSWER_BYTES_MAX];
            let count = (&self.socket).read(&mut space)?;
            let mut rest = &space[..count];
            while let Some((kind, body, after)) = next_message(rest) {
                rest = after;
                if kind != NLMSG_ERROR {
                    answer = body.get(4..).unwrap_or_default().to_vec();
                    continue;
                }
                let code = body.first_chunk().copied().map(i32::from_ne_bytes);
                return match code {
                    Some(0) => Ok(answer),
                    Some(code) => Err(io::Error::from_raw_os_error(-code)),
                    None => Err(io::Error::other("invalid response from the kernel")),
                };
            }
        }
    }
}

/// Attributes as netlink wants them: length, type and value, each from a multiple of four bytes on.
#[derive(Default)]
struct Attributes(Vec<u8>);

impl Attributes {
    fn add(&mut self, kind: u16, value: &[u8]) {
        // What is sent from here is short.
        self.0.extend((value.len() as u16 + 4).to_ne_bytes());
        self.0.extend(kind.to_ne_bytes());
        self.0.extend(value);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
    }
}

/// A string as netlink wants it.
fn text(text: &str) -> Vec<u8> {
    [text.as_bytes(), &[0]].concat()
}

/// The value of an attribute.
fn value_of(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let (length, rest) = attributes.split_first_chunk()?;
        let (kind, _) = rest.split_first_chunk()?;
        let length = usize::from(u16::from_ne_bytes(*length));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes(*kind) & NLA_TYPE_MASK == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

/// The first message: its type, what follows its header, and the rest.
fn next_message(bytes: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (kind, _) = rest.split_first_chunk()?;
    let length = u32::from_ne_bytes(*length) as usize;
    let body = bytes.get(16..length)?;
    let rest = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
    Some((u16::from_ne_bytes(*kind), body, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_found_again_whatever_their_length() {
        let mut attributes = Attributes::default();
        attributes.add(7, b"abcde");
        attributes.add(8, &5_u32.to_ne_bytes());
        assert_eq!(value_of(&attributes.0, 7), Some(&b"abcde"[..]));
        assert_eq!(value_of(&attributes.0, 8), Some(&5_u32.to_ne_bytes()[..]));
        assert_eq!(value_of(&attributes.0, 9), None);
        for end in 0..attributes.0.len() {
            // Whatever is cut off is not made up, and nothing is read past the end.
            assert_eq!(value_of(&attributes.0[..end], 8), None);
        }
        assert_eq!(
            value_of(&[1, 0, 9, 0], 9),
            None,
            "shorter than its own header"
        );
    }
}
