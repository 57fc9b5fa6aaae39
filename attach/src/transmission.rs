//! The server's side of NBD after the handshake, for the kernel's client: its requests become ours, whoever of several sockets brings them.

use super::link::write_all_vectored;
use super::nbd::command;
use super::requests::{Action, Requests};
use parking_lot::Mutex;
use std::io::{self, BufReader, IoSlice, Read};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Bytes of a read or a write at most, as the kernel has it.
const PAYLOAD_BYTES_MAX: u32 = 32 << 20;
const REQUEST_MAGIC: u32 = 0x2560_9513;
const REPLY_MAGIC: u32 = 0x6744_6698;
const TRIM: u16 = 4;
const EINVAL: i32 = 22;
const ENOSPC: i32 = 28;
/// How often the new size is looked for, and the pause in between: half a minute in all.
const LOOKS_MAX: u32 = 300;
const PAUSE: Duration = Duration::from_millis(100);

/// Serves the kernel's requests until it says goodbye.
///
/// # Errors
/// The system has no more threads.
pub fn serve(socket: UnixStream, requests: Requests) -> io::Result<JoinHandle<()>> {
    let replies = Arc::new(Mutex::new(socket.try_clone()?));
    thread::Builder::new()
        .name("nbd-kernel".to_owned())
        .spawn(move || {
            let mut input = BufReader::with_capacity(256 << 10, socket);
            // An end without a goodbye is one, too: the kernel has left.
            while let Ok(true) = take(&mut input, &replies, &requests) {}
        })
}

/// Takes one request; false for a goodbye.
fn take(
    input: &mut BufReader<UnixStream>,
    replies: &Arc<Mutex<UnixStream>>,
    requests: &Requests,
) -> io::Result<bool> {
    let mut header = [0; 28];
    input.read_exact(&mut header)?;
    let [magic, _, length] = [0, 4, 24].map(|at| word(&header, at));
    let command = u16::from_be_bytes([header[6], header[7]]);
    let cookie = [8, 9, 10, 11, 12, 13, 14, 15].map(|at| header[at]);
    let offset = u64::from(word(&header, 16)) << 32 | u64::from(word(&header, 20));
    let has_payload = matches!(command, command::READ | command::WRITE);
    if magic != REQUEST_MAGIC || has_payload && length > PAYLOAD_BYTES_MAX {
        return Err(io::Error::other("not an NBD request"));
    }
    let action = match command {
        command::DISCONNECT => return Ok(false),
        command::READ => Action::Read(length),
        command::WRITE => {
            let mut data: Arc<[u8]> = std::iter::repeat_n(0, length as usize).collect();
            input.read_exact(Arc::make_mut(&mut data))?;
            Action::Write(data)
        }
        command::FLUSH => Action::Flush,
        // Who discards reads zeroes afterwards, which TRIM does not promise.
        TRIM | command::WRITE_ZEROES => Action::Zero(length),
        _ => {
            answer(replies, cookie, Err(EINVAL));
            return Ok(true);
        }
    };
    if !reaches(
        requests,
        offset.saturating_add(u64::from(length)),
        LOOKS_MAX,
    ) {
        answer(replies, cookie, Err(ENOSPC));
        return Ok(true);
    }
    let replies = Arc::clone(replies);
    let done = move |result| answer(&replies, cookie, result);
    let has_more = || !input.buffer().is_empty();
    requests.submit_batched(action, offset, Box::new(done), has_more);
    Ok(true)
}

/// Whether the volume has so many bytes. The kernel may have heard before the local node that it was made larger; that one is asked so many
/// times. While it does not answer, or the volume is frozen, this waits like all I/O.
fn reaches(requests: &Requests, end: u64, looks: u32) -> bool {
    for _ in 0..looks {
        if requests.bytes() >= end {
            return true;
        }
        match requests.look_anew().recv() {
            Ok(bytes) if bytes < end => thread::sleep(PAUSE),
            Ok(_) => {}
            // The attachment is over: whoever submits the request hears so.
            Err(_) => return true,
        }
    }
    requests.bytes() >= end
}

fn word(header: &[u8; 28], at: usize) -> u32 {
    u32::from_be_bytes([0, 1, 2, 3].map(|byte| header[at + byte]))
}

fn answer(replies: &Mutex<UnixStream>, cookie: [u8; 8], result: Result<Vec<u8>, i32>) {
    let error = result.as_ref().err().copied().unwrap_or(0);
    let mut header = [0; 16];
    header[..4].copy_from_slice(&REPLY_MAGIC.to_be_bytes());
    header[4..8].copy_from_slice(&error.to_be_bytes());
    header[8..].copy_from_slice(&cookie);
    let data = result.unwrap_or_default();
    let mut parts = [IoSlice::new(&header), IoSlice::new(&data)];
    // Nobody waits for the answer once the kernel has left.
    let _ = write_all_vectored(&mut *replies.lock(), &mut parts);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nbd::Export;
    use crate::requests::{Caching, Dialed};
    use std::net::{TcpListener, TcpStream};
    use std::sync::mpsc;

    /// A way to a volume of 1 MiB, whose next connections are made as the test says.
    fn requests() -> (Requests, mpsc::Sender<Dialed>, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (dialed, next) = mpsc::channel();
        let dial = move || {
            let never = |_| Dialed::Never("the test is over".to_owned());
            next.recv().unwrap_or_else(never)
        };
        let (requests, _) = Requests::start(
            stream.into(),
            export(1 << 20),
            Caching::EXCLUSIVE,
            Box::new(dial),
        )
        .unwrap();
        (requests, dialed, listener)
    }

    fn export(bytes: u64) -> Export {
        Export {
            bytes,
            block_bytes: 4096,
            flags: 0,
        }
    }

    #[test]
    fn what_lies_beyond_the_old_size_waits_for_the_node() {
        let (requests, dialed, listener) = requests();
        let open = |bytes| {
            let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            Dialed::Open(stream.into(), export(bytes))
        };
        // One look is enough, however often the node can't be reached.
        for _ in 0..2 {
            dialed
                .send(Dialed::NotNow("it is restarted".to_owned()))
                .unwrap();
        }
        dialed.send(open(2 << 20)).unwrap();
        assert!(reaches(&requests, 2 << 20, 1));
        assert_eq!(requests.bytes(), 2 << 20);
        dialed.send(open(2 << 20)).unwrap();
        assert!(!reaches(&requests, 3 << 20, 1), "it has no more");
    }

    #[test]
    fn nothing_waits_for_the_size_of_an_attachment_that_is_over() {
        let (requests, dialed, _listener) = requests();
        drop(dialed);
        for _ in 0..2 {
            assert!(reaches(&requests, 2 << 20, 1));
        }
        let (told, hears) = mpsc::channel();
        let done = move |result| told.send(result).unwrap();
        requests.submit(Action::Flush, 0, Box::new(done));
        assert!(hears.recv().unwrap().is_err());
    }
}
