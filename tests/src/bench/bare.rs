//! The least that a server can do for a write to be durable at two sites: plain TCP, and at each site one sync for all that has come.
//! It has no encryption, checksums or index, and reads give zeroes. For short writes, what it reaches is about what the machine allows.

mod site;

pub use site::Layout;
pub(super) use site::Log;

use site::{BATCH_BYTES, PAGE_BYTES, Site};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;

const REQUEST_BYTES: usize = 28;
const READ: u8 = 0;
const WRITE: u8 = 1;
const DISCONNECT: u8 = 2;

/// Serves NBD clients on a port of loopback, one after the other, and mirrors their writes to the port `peer`. Without one, it is that mirror.
///
/// # Errors
/// The files can't be made, or the port is taken.
pub fn serve(
    layout: Layout,
    file: &Path,
    bytes: u64,
    port: u16,
    peer: Option<u16>,
) -> io::Result<()> {
    let mut site = Site::create(layout, file)?;
    for client in TcpListener::bind((Ipv4Addr::LOCALHOST, port))?.incoming() {
        let mut client = client?;
        client.set_nodelay(true)?;
        // Each connection ends with an error, if only that of its end.
        let _ = match peer {
            None => mirror(&mut client, &mut site),
            Some(peer) => {
                greet(&mut client, bytes).and_then(|()| lead(&mut client, peer, &mut site))
            }
        };
        site.places.clear();
    }
    Ok(())
}

/// A batch comes as the number of its writes, the offset and length of each, and their bytes.
fn mirror(primary: &mut TcpStream, site: &mut Site) -> io::Result<()> {
    let mut primary = io::BufReader::with_capacity(2 * PAGE_BYTES, primary);
    loop {
        let mut number = || {
            let mut word = [0; 8];
            primary
                .read_exact(&mut word)
                .map(|()| u64::from_be_bytes(word))
        };
        for _ in 0..number()? {
            site.places.push((number()?, number()? as usize));
        }
        let bytes = site.bytes();
        primary.read_exact(&mut site.log.batch()[..bytes])?;
        site.commit()?;
        primary.get_mut().write_all(&[1])?;
    }
}

fn send(peer: &mut TcpStream, site: &mut Site) -> io::Result<()> {
    let places = site
        .places
        .iter()
        .flat_map(|&(offset, length)| [offset, length as u64]);
    let numbers = [site.places.len() as u64].into_iter().chain(places);
    let head: Vec<u8> = numbers.flat_map(u64::to_be_bytes).collect();
    let bytes = site.bytes();
    let batch = &site.log.batch()[..bytes];
    let sent = peer.write_vectored(&[io::IoSlice::new(&head), io::IoSlice::new(batch)])?;
    peer.write_all(&head[sent.min(head.len())..])?;
    peer.write_all(&batch[sent.saturating_sub(head.len())..])
}

fn lead(client: &mut TcpStream, peer: u16, site: &mut Site) -> io::Result<()> {
    let mut peer = TcpStream::connect((Ipv4Addr::LOCALHOST, peer))?;
    peer.set_nodelay(true)?;
    let (mut came, mut filled, mut replies) = (vec![0; BATCH_BYTES], 0, Vec::new());
    loop {
        match client.read(&mut came[filled..])? {
            0 => return Ok(()),
            bytes => filled += bytes,
        }
        let (mut rest, mut bytes) = (&came[..filled], 0);
        while let Some((request, behind)) = rest.split_first_chunk::<REQUEST_BYTES>() {
            let length = u32::from_be_bytes([request[24], request[25], request[26], request[27]]);
            let length_if = |kind| {
                if request[7] == kind {
                    length as usize
                } else {
                    0
                }
            };
            let Some((payload, behind)) = behind.split_at_checked(length_if(WRITE)) else {
                break;
            };
            if request[7] == DISCONNECT {
                return Ok(());
            }
            if request[7] == WRITE {
                let offset = u64::from_be_bytes(std::array::from_fn(|at| request[16 + at]));
                site.places.push((offset, payload.len()));
                site.log.batch()[bytes..bytes + payload.len()].copy_from_slice(payload);
            }
            (rest, bytes) = (behind, bytes + payload.len());
            replies.extend(0x6744_6698_0000_0000_u64.to_be_bytes());
            replies.extend(&request[8..16]);
            replies.resize(replies.len() + length_if(READ).min(BATCH_BYTES), 0);
        }
        let taken = filled - rest.len();
        came.copy_within(taken..filled, 0);
        filled -= taken;
        if bytes > 0 {
            send(&mut peer, site)?;
            site.commit()?;
            peer.read_exact(&mut [0])?;
        }
        client.write_all(&std::mem::take(&mut replies))?;
    }
}

/// NBD's fixed newstyle handshake, with `GO` as its only option.
fn greet(client: &mut TcpStream, bytes: u64) -> io::Result<()> {
    const GO: [u8; 4] = 7_u32.to_be_bytes();
    const ACKNOWLEDGED: u32 = 1;
    const INFO: u32 = 3;
    const UNSUPPORTED: u32 = 1 << 31 | 1;
    /// It has flags, and takes flushes.
    const FLAGS: [u8; 2] = [0, 5];
    client.write_all(b"NBDMAGICIHAVEOPT\0\x01")?;
    client.read_exact(&mut [0; 4])?;
    loop {
        let mut head = [0; 16];
        client.read_exact(&mut head)?;
        let length = u32::from_be_bytes([head[12], head[13], head[14], head[15]]);
        io::copy(&mut (&*client).take(length.into()), &mut io::sink())?;
        let mut reply = |kind: u32, data: &[u8]| {
            let (magic, length) = (0x0003_e889_0455_65a9_u64, data.len() as u32);
            let words = [kind.to_be_bytes(), length.to_be_bytes()].concat();
            client.write_all(&[&magic.to_be_bytes()[..], &head[8..12], &words, data].concat())
        };
        if head[8..12] == GO {
            reply(INFO, &[&[0, 0][..], &bytes.to_be_bytes(), &FLAGS].concat())?;
            return reply(ACKNOWLEDGED, &[]);
        }
        reply(UNSUPPORTED, &[])?;
    }
}
