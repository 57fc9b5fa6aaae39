//! Our records against rustls's own, which earlier versions use, and against damaged input.

use super::*;
use crate::certificates::Authority;
use crate::credentials::{Credentials, node_name};
use crate::tls::TlsSocket;
use crate::tls::incoming::Incoming;
use crate::trust;
use bytes::BytesMut;
use isthmus_engine::NodeId;
use rustls::crypto::{CipherSuiteCommon, ring::default_provider};
use rustls::{
    AlertDescription, ClientConnection, StreamOwned, SupportedCipherSuite, Tls13CipherSuite,
};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(20);
const RECORDS_PER_KEY_MAX: u64 = 20;

/// Our end of a connection, and a rustls client. Records pass between them in memory.
struct Pair {
    ours: Records,
    theirs: ClientConnection,
}

impl Pair {
    /// One pair for each cipher suite, with short-lived keys.
    fn all() -> impl Iterator<Item = Pair> {
        let suites = default_provider().cipher_suites.into_iter();
        suites.filter_map(|it| it.tls13()).map(Pair::new)
    }

    fn any() -> Pair {
        Pair::all().next().unwrap()
    }

    fn new(suite: &Tls13CipherSuite) -> Pair {
        let common = CipherSuiteCommon {
            confidentiality_limit: RECORDS_PER_KEY_MAX,
            ..suite.common
        };
        let suite = Box::leak(Box::new(Tls13CipherSuite { common, ..*suite }));
        let mut provider = default_provider();
        provider.cipher_suites = vec![SupportedCipherSuite::Tls13(suite)];
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::create(folder.path(), 1).unwrap();
        let files = authority.issue(folder.path(), "n", NodeId(1)).unwrap();
        let credentials = Credentials::load(&files).unwrap();
        let configs = trust::configurations_with(&credentials, &provider).unwrap();

        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        near.set_read_timeout(Some(PATIENCE)).unwrap();
        let name = node_name(1, NodeId(1)).try_into().unwrap();
        let client = ClientConnection::new(Arc::new(configs.client), name).unwrap();
        let dialing = std::thread::spawn(move || {
            let mut stream = StreamOwned::new(client, near);
            stream.flush().unwrap();
            stream
        });
        let (far, _) = listener.accept().unwrap();
        far.set_nonblocking(true).unwrap();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let accepted = runtime.enable_all().build().unwrap().block_on(async {
            let far = tokio::net::TcpStream::from_std(far).unwrap();
            TlsSocket::accept(far, &Arc::new(configs.server), PATIENCE).await
        });
        let mut theirs = dialing.join().unwrap().conn;
        theirs.set_buffer_limit(None);
        Pair {
            ours: accepted.unwrap().records,
            theirs,
        }
    }

    fn sealed_by_rustls(&mut self, plain: &[u8]) -> Vec<u8> {
        self.theirs.writer().write_all(plain).unwrap();
        let mut wire = Vec::new();
        while self.theirs.wants_write() {
            self.theirs.write_tls(&mut wire).unwrap();
        }
        wire
    }

    fn opened_by_rustls(&mut self, mut wire: &[u8]) -> Vec<u8> {
        let mut plain = Vec::new();
        while !wire.is_empty() {
            self.theirs.read_tls(&mut wire).unwrap();
            let state = self.theirs.process_new_packets().unwrap();
            let start = plain.len();
            plain.resize(start + state.plaintext_bytes_to_read(), 0);
            let room = &mut plain[start..];
            self.theirs.reader().read_exact(room).unwrap();
        }
        plain
    }
}

/// The receiving half of a [`TlsSocket`].
struct Reader {
    incoming: Incoming,
    plain: BytesMut,
    /// The decrypted bytes that were copied to a new buffer.
    moved_bytes: usize,
}

impl Reader {
    fn new() -> Reader {
        Reader {
            incoming: Incoming::new(BytesMut::new()),
            plain: BytesMut::new(),
            moved_bytes: 0,
        }
    }

    fn read_once(&mut self, records: &mut Records, wire: &mut &[u8]) -> Result<(), Error> {
        let (address, bytes) = (self.plain.as_ptr(), self.plain.len());
        let context = &mut Context::from_waker(Waker::noop());
        let read = self.incoming.poll_read(wire, context, &mut self.plain);
        assert!(matches!(read, Poll::Ready(Ok(1..))), "{read:?}");
        self.incoming.open(records, &mut self.plain)?;
        self.moved_bytes += bytes * usize::from(self.plain.as_ptr() != address);
        Ok(())
    }

    fn read_all(&mut self, records: &mut Records, mut wire: &[u8]) -> Result<(), Error> {
        while !wire.is_empty() {
            self.read_once(records, &mut wire)?;
        }
        Ok(())
    }
}

fn pattern(bytes: usize) -> Vec<u8> {
    Vec::from_iter((0..bytes).map(|it| (it % 251) as u8))
}

#[test]
fn rustls_and_we_read_each_other_with_every_cipher_across_key_updates() {
    let full = CONTENT_BYTES_MAX;
    let lengths = [1, 0, 7, full - 1, full, full + 1, 3 * full, 500_000];
    assert_eq!(Pair::all().count(), 3);
    for mut pair in Pair::all() {
        let mut reader = Reader::new();
        for cut in [5, 4096, full + OVERHEAD_BYTES, 1 << 20] {
            for mut plain in lengths.map(pattern) {
                // Zeroes at the end are content, not padding.
                plain.iter_mut().rev().take(3).for_each(|it| *it = 0);
                let mut wire = Vec::new();
                pair.ours.seal(plain.chunks(cut), &mut wire).unwrap();
                assert!(pair.ours.sending.sequence <= RECORDS_PER_KEY_MAX / 2);
                assert!(pair.opened_by_rustls(&wire) == plain);
                for piece in pair.sealed_by_rustls(&plain).chunks(cut) {
                    reader.read_all(&mut pair.ours, piece).unwrap();
                }
                assert!(reader.plain.split() == plain);
            }
        }
    }
}

#[test]
fn a_requested_key_update_goes_before_the_next_data() {
    let mut pair = Pair::any();
    pair.theirs.refresh_traffic_keys().unwrap();
    let request = pair.sealed_by_rustls(b"");
    Reader::new().read_all(&mut pair.ours, &request).unwrap();
    for update_bytes in [OVERHEAD_BYTES + KEY_UPDATE.len() + 1, 0] {
        let mut wire = Vec::new();
        pair.ours.seal([&b"da"[..], b"ta"], &mut wire).unwrap();
        assert_eq!(wire.len(), update_bytes + OVERHEAD_BYTES + 4);
        assert_eq!(pair.opened_by_rustls(&wire), b"data");
    }
}

#[test]
fn a_changed_byte_yields_no_content_then_or_later() {
    for at in 0..OVERHEAD_BYTES + 4 {
        let (mut pair, mut reader) = (Pair::any(), Reader::new());
        let mut wire = pair.sealed_by_rustls(b"data");
        wire[at] ^= 1;
        let next = pair.sealed_by_rustls(&pattern(1000));
        wire.extend(&next);
        reader.read_all(&mut pair.ours, &wire).unwrap_err();
        assert_eq!(reader.plain, b""[..], "byte {at}");
        Reader::new().read_all(&mut pair.ours, &next).unwrap_err();
    }
}

#[test]
fn replays_oversized_records_and_alerts_are_errors() {
    let outcome = |wire: fn(&mut Pair) -> Vec<u8>| {
        let mut pair = Pair::any();
        let wire = wire(&mut pair);
        Reader::new().read_all(&mut pair.ours, &wire).unwrap_err()
    };
    let replay = outcome(|pair| pair.sealed_by_rustls(b"once").repeat(2));
    assert_eq!(replay, Error::DecryptError);
    let empty = outcome(|_| vec![APPLICATION_DATA, 3, 3, 0, 0]);
    assert_eq!(empty, Error::DecryptError);
    let long = outcome(|_| vec![APPLICATION_DATA, 3, 3, 0x41, 1]);
    assert_eq!(long, Error::PeerSentOversizedRecord);
    let alert = outcome(|pair| {
        pair.theirs.send_close_notify();
        pair.sealed_by_rustls(b"")
    });
    assert_eq!(alert, Error::AlertReceived(AlertDescription::CloseNotify));
}

#[test]
fn frames_are_assembled_almost_without_copies() {
    for frame_bytes in [4200, 66_000, 131_500, 1_050_000] {
        let (mut pair, mut reader) = (Pair::any(), Reader::new());
        let frame = pattern(frame_bytes);
        let count = (8 << 20) / frame_bytes;
        let wire = pair.sealed_by_rustls(&frame.repeat(count));
        // Frames stay in use until they are written.
        let (mut rest, mut frames) = (&wire[..], Vec::new());
        reader.incoming.expected_bytes = frame_bytes;
        while !rest.is_empty() {
            reader.read_once(&mut pair.ours, &mut rest).unwrap();
            while reader.plain.len() >= frame_bytes {
                frames.push(reader.plain.split_to(frame_bytes));
            }
        }
        assert!(frames.len() == count && frames.iter().all(|it| *it == frame));
        let ends_at_page = |it: &BytesMut| it.as_ptr_range().end.addr().is_multiple_of(4096);
        assert!(frame_bytes < 128 << 10 || frames.iter().all(ends_at_page));
        let moved = reader.moved_bytes;
        assert!(moved < wire.len() / 6, "{frame_bytes}: {moved}");
    }
}
