//! Where an export holds anything, as its server says: BLOCK_STATUS with the context `base:allocation`. So a large volume that is nearly
//! empty need not be read to know that.

use super::{
    HANDSHAKE_TIMEOUT, IHAVEOPT, OPTION_REPLY_BYTES_MAX, OPTION_REPLY_MAGIC, OpenError, REPLY_ACK,
    ask_to_go, command, connect, header, hear, nonsense, u16, u32, u64,
};
use std::io::{self, Read, Write};
use std::net::TcpStream;

const OPTION_STRUCTURED_REPLY: u32 = 8;
const OPTION_SET_META_CONTEXT: u32 = 10;
const BLOCK_STATUS: u16 = 7;
const STRUCTURED_REPLY_MAGIC: u32 = 0x668e_33ef;
const STATUS_CHUNK: u16 = 5;
const READS_AS_ZEROES: u32 = 2;
const CONTEXT: &[u8] = b"base:allocation";
/// Bytes that are asked for at once.
const RANGE_BYTES_MAX: u64 = 1 << 30;
/// An extent for each of the smallest blocks of a range, at the most.
const CHUNK_BYTES_MAX: u32 = 4 + 8 * (RANGE_BYTES_MAX / 512) as u32;

/// A range that is one thing or the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// Where it ends.
    pub end: u64,
    /// Whether all of it reads as zeroes.
    pub is_zero: bool,
}

/// A connection that is asked what an export holds.
#[derive(Debug)]
pub struct Allocation {
    stream: TcpStream,
    bytes: u64,
}

impl Drop for Allocation {
    fn drop(&mut self) {
        // The connection ends either way.
        let _ = (self.stream).write_all(&header(command::DISCONNECT, 0, 0, 0, 0));
    }
}

impl Allocation {
    /// Opens an export to ask that.
    ///
    /// # Errors
    /// No connection, a refusal, or a server that does not tell.
    pub fn open(address: &str, name: &str) -> Result<Allocation, OpenError> {
        let mut stream = connect(address)?;
        stream.set_read_timeout(Some(HANDSHAKE_TIMEOUT))?;
        choose(&mut stream, OPTION_STRUCTURED_REPLY, &[])?;
        let length = |bytes: &[u8]| (bytes.len() as u32).to_be_bytes();
        let one = 1_u32.to_be_bytes();
        let name_bytes = name.as_bytes();
        let context = [
            &length(name_bytes),
            name_bytes,
            &one,
            &length(CONTEXT),
            CONTEXT,
        ]
        .concat();
        if !choose(&mut stream, OPTION_SET_META_CONTEXT, &context)? {
            return Err(nonsense("the server does not report block allocation").into());
        }
        ask_to_go(&mut stream, name)?;
        let bytes = hear(&mut stream)?.bytes;
        Ok(Allocation { stream, bytes })
    }

    /// What is from there on, which must be where a block begins.
    ///
    /// # Errors
    /// The connection is gone, or the server does not know.
    pub fn run_at(&mut self, at: u64) -> io::Result<Run> {
        let length = self.bytes.saturating_sub(at).min(RANGE_BYTES_MAX);
        if length == 0 {
            return Err(nonsense("that is beyond the export's end"));
        }
        // It is at most a GiB.
        let request = header(BLOCK_STATUS, 0, at, at, length as u32);
        self.stream.write_all(&request)?;
        let extents = self.extents(at)?;
        let is_zero = |flags: u32| flags & READS_AS_ZEROES != 0;
        let first = extents.first().map(|(_, flags)| is_zero(*flags));
        let first = first.ok_or_else(|| nonsense("a status without an extent"))?;
        let alike = extents
            .iter()
            .take_while(|(_, flags)| is_zero(*flags) == first);
        let bytes: u64 = alike.map(|(bytes, _)| u64::from(*bytes)).sum();
        if bytes == 0 {
            return Err(nonsense("an extent without a byte"));
        }
        Ok(Run {
            end: at + bytes.min(length),
            is_zero: first,
        })
    }

    /// The only chunk of a reply: extents with their flags.
    fn extents(&mut self, cookie: u64) -> io::Result<Vec<(u32, u32)>> {
        let stream = &mut self.stream;
        let (magic, _flags, kind) = (u32(stream)?, u16(stream)?, u16(stream)?);
        let (found, length) = (u64(stream)?, u32(stream)?);
        if (magic, found) != (STRUCTURED_REPLY_MAGIC, cookie) || length > CHUNK_BYTES_MAX {
            return Err(nonsense("a status was expected"));
        }
        let mut data = vec![0; length as usize];
        stream.read_exact(&mut data)?;
        if kind != STATUS_CHUNK {
            return Err(io::Error::other(
                "the server does not know what is allocated",
            ));
        }
        let mut rest = data.get(4..).unwrap_or_default();
        let mut extents = Vec::new();
        while !rest.is_empty() {
            extents.push((u32(&mut rest)?, u32(&mut rest)?));
        }
        Ok(extents)
    }
}

/// Sends an option and takes its replies; whether anything came but the acknowledgement.
fn choose(stream: &mut TcpStream, option: u32, data: &[u8]) -> io::Result<bool> {
    let mut message = IHAVEOPT.to_be_bytes().to_vec();
    message.extend(option.to_be_bytes());
    message.extend((data.len() as u32).to_be_bytes());
    message.extend(data);
    stream.write_all(&message)?;
    let mut more = false;
    loop {
        let (magic, answered) = (u64(stream)?, u32(stream)?);
        let (kind, length) = (u32(stream)?, u32(stream)?);
        if (magic, answered) != (OPTION_REPLY_MAGIC, option) || length > OPTION_REPLY_BYTES_MAX {
            return Err(nonsense("an answer to an option was expected"));
        }
        stream.read_exact(&mut vec![0; length as usize])?;
        match kind {
            REPLY_ACK => return Ok(more),
            _ if kind & (1 << 31) != 0 => {
                return Err(nonsense("the server does not report block allocation"));
            }
            _ => more = true,
        }
    }
}
