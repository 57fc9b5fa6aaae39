//! The least that a server can do for a write to be durable at two sites: plain TCP, and at each site one sync for all that has come.
//! It has no encryption, checksums or index, and reads give zeroes. For short writes, what it reaches is about what the machine allows.

mod site;

pub use site::Layout;
pub(super) use site::Log;

use site::{BATCH_BYTES, PAGE_BYTES, Site};
use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{array, thread};

const REQUEST_BYTES: usize = 28;
const READ: u8 = 0;
const WRITE: u8 = 1;
const DISCONNECT: u8 = 2;
const BUFFER_BYTES: usize = 256 << 10;
/// From this length on, a write is a batch of its own, and another lane reads on meanwhile.
const LONG_BYTES: usize = 64 << 10;
/// Threads at each site, each with its own connection and log. Short writes use only one.
const LANES: usize = 8;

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
    let sites = (0..LANES).map(|lane| Site::create(layout, file, lane));
    let mut sites = sites.collect::<io::Result<Vec<Site>>>()?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let accept = || {
        let (stream, _) = listener.accept()?;
        stream.set_nodelay(true).map(|()| stream)
    };
    // Each connection ends with an error, if only that of its end.
    let Some(peer) = peer else {
        thread::scope(|scope| {
            for site in &mut sites {
                scope.spawn(|| {
                    while let Ok(mut primary) = accept() {
                        drop(mirror(&mut primary, site));
                    }
                });
            }
        });
        return Err(io::Error::other("no connection can be accepted"));
    };
    loop {
        let mut client = accept()?;
        if greet(&mut client, bytes).is_err() {
            continue;
        }
        let requests = Mutex::new(BufReader::with_capacity(BUFFER_BYTES, &client));
        thread::scope(|scope| {
            for site in &mut sites {
                scope.spawn(|| {
                    drop(lead(&requests, &client, peer, site));
                    drop(client.shutdown(Shutdown::Both));
                });
            }
        });
    }
}

/// A batch comes as the number of its writes, the offset and length of each, and their bytes.
fn mirror(primary: &mut TcpStream, site: &mut Site) -> io::Result<()> {
    let mut primary = BufReader::with_capacity(2 * PAGE_BYTES, primary);
    loop {
        site.places.clear();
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

fn lead(
    requests: &Mutex<BufReader<&TcpStream>>,
    mut client: &TcpStream,
    peer: u16,
    site: &mut Site,
) -> io::Result<()> {
    let mut peer = TcpStream::connect((Ipv4Addr::LOCALHOST, peer))?;
    peer.set_nodelay(true)?;
    let (mut replies, mut turn) = (Vec::new(), None);
    loop {
        let reader =
            turn.get_or_insert_with(|| requests.lock().unwrap_or_else(PoisonError::into_inner));
        if read_batch(reader, site, &mut replies)? >= LONG_BYTES {
            turn = None;
        }
        if !site.places.is_empty() {
            send(&mut peer, site)?;
            site.commit()?;
            peer.read_exact(&mut [0])?;
        }
        client.write_all(&replies)?;
        replies.clear();
    }
}

/// Takes the requests that have come, up to a long write, and prepares their replies. Returns the length of the last payload.
fn read_batch(
    reader: &mut BufReader<&TcpStream>,
    site: &mut Site,
    replies: &mut Vec<u8>,
) -> io::Result<usize> {
    site.places.clear();
    let mut bytes = 0;
    loop {
        let mut request = [0; REQUEST_BYTES];
        reader.read_exact(&mut request)?;
        let offset = u64::from_be_bytes(array::from_fn(|at| request[16 + at]));
        let length = u32::from_be_bytes(array::from_fn(|at| request[24 + at])) as usize;
        if request[7] == DISCONNECT || length > BATCH_BYTES / 2 {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        replies.extend(0x6744_6698_0000_0000_u64.to_be_bytes());
        replies.extend(&request[8..16]);
        let payload = if request[7] == WRITE { length } else { 0 };
        if request[7] == READ {
            replies.resize(replies.len() + length, 0);
        } else if payload > 0 {
            reader.read_exact(&mut site.log.batch()[bytes..bytes + payload])?;
            site.places.push((offset, payload));
            bytes += payload;
        }
        if payload >= LONG_BYTES || bytes >= BATCH_BYTES / 2 || reader.buffer().is_empty() {
            return Ok(payload);
        }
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
