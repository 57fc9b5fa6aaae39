//! The other side is a socket on which each request is seen, and answered by hand.

mod batches;

use super::*;
use crate::nbd::command;
use std::io::Write;
use std::net::{TcpListener, TcpStream};

const LIMIT: Duration = Duration::from_secs(10);
const BLOCK: u32 = 4096;

/// The server's side of one connection.
struct Peer(TcpStream);

#[derive(Debug, PartialEq, Eq)]
struct Seen {
    flags: u16,
    command: u16,
    cookie: u64,
    offset: u64,
    bytes: u32,
    data: Vec<u8>,
}

impl Peer {
    fn see(&mut self) -> Seen {
        let mut header = [0; 28];
        self.0.read_exact(&mut header).unwrap();
        let number = |range: std::ops::Range<usize>| {
            header[range]
                .iter()
                .fold(0_u64, |all, byte| all << 8 | u64::from(*byte))
        };
        let mut seen = Seen {
            flags: number(4..6) as u16,
            command: number(6..8) as u16,
            cookie: number(8..16),
            offset: number(16..24),
            bytes: number(24..28) as u32,
            data: Vec::new(),
        };
        if seen.command == command::WRITE {
            seen.data = vec![0; seen.bytes as usize];
            self.0.read_exact(&mut seen.data).unwrap();
        }
        seen
    }

    /// Answers the next request well.
    fn serve(&mut self) -> Seen {
        let seen = self.see();
        self.answer(seen.cookie, 0, &[]);
        seen
    }

    fn answer(&mut self, cookie: u64, error: u32, data: &[u8]) {
        let mut reply = 0x6744_6698_u32.to_be_bytes().to_vec();
        reply.extend_from_slice(&error.to_be_bytes());
        reply.extend_from_slice(&cookie.to_be_bytes());
        reply.extend_from_slice(data);
        self.0.write_all(&reply).unwrap();
    }
}

struct World {
    listener: TcpListener,
    requests: Requests,
    results: mpsc::Receiver<(u8, Result<Vec<u8>, i32>)>,
    results_in: mpsc::Sender<(u8, Result<Vec<u8>, i32>)>,
    /// The size that the next connections tell; none for an attachment that is over.
    bytes: Arc<Mutex<Option<u64>>>,
}

impl World {
    fn new() -> (World, Peer) {
        World::with(Caching::WriteThrough)
    }

    /// An exclusive device that never flushes because of age.
    fn exclusive() -> (World, Peer) {
        let flush_after = Duration::from_secs(3600);
        World::with(Caching::Resend { flush_after })
    }

    fn with(caching: Caching) -> (World, Peer) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let export = |bytes| Export {
            bytes,
            block_bytes: BLOCK,
            flags: 0,
        };
        let bytes = Arc::new(Mutex::new(Some(1 << 30)));
        let told = Arc::clone(&bytes);
        let dial = move || match *told.lock() {
            Some(bytes) => match TcpStream::connect(address) {
                Ok(stream) => Dialed::Open(stream.into(), export(bytes)),
                Err(error) => Dialed::NotNow(error.to_string()),
            },
            None => Dialed::Never("over".to_owned()),
        };
        let stream = TcpStream::connect(address).unwrap();
        let (requests, _) =
            Requests::start(stream.into(), export(1 << 30), caching, Box::new(dial)).unwrap();
        let (results_in, results) = mpsc::channel();
        let world = World {
            listener,
            requests,
            results,
            results_in,
            bytes,
        };
        let peer = world.accept();
        (world, peer)
    }

    fn accept(&self) -> Peer {
        let (stream, _) = self.listener.accept().unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        Peer(stream)
    }

    fn submit(&self, number: u8, action: Action, offset: u64) {
        let results = self.results_in.clone();
        let done = move |result| results.send((number, result)).unwrap();
        self.requests.submit(action, offset, Box::new(done));
    }

    /// A write of one block that is filled with its number.
    fn write(&self, number: u8, offset: u64) {
        let data = vec![number; BLOCK as usize];
        self.submit(number, Action::Write(Arc::from(data)), offset);
    }

    fn result(&self) -> (u8, Result<Vec<u8>, i32>) {
        self.results.recv_timeout(LIMIT).unwrap()
    }
}

#[test]
fn a_change_waits_for_an_older_one_that_it_overlaps() {
    let (world, mut peer) = World::new();
    world.write(1, 0);
    let first = peer.see();
    world.write(2, 0);
    world.submit(3, Action::Zero(BLOCK), 1024);
    world.write(4, 8192);
    world.submit(5, Action::Read(BLOCK), 0);
    let (fourth, fifth) = (peer.see(), peer.see());
    assert_eq!((fourth.offset, fourth.data[0]), (8192, 4));
    assert_eq!(fifth.command, command::READ);
    peer.answer(first.cookie, 0, &[]);
    assert_eq!(world.result(), (1, Ok(vec![])));
    let second = peer.see();
    assert_eq!((second.offset, second.data[0]), (0, 2));
    peer.answer(fifth.cookie, 0, &[7; BLOCK as usize]);
    assert_eq!(world.result(), (5, Ok(vec![7; BLOCK as usize])));
    peer.answer(second.cookie, 0, &[]);
    assert_eq!(world.result(), (2, Ok(vec![])));
    assert_eq!(peer.see().command, command::WRITE_ZEROES);
}

#[test]
fn what_was_not_answered_is_sent_again_in_its_order() {
    let (world, mut peer) = World::new();
    for number in 1..=3 {
        world.write(number, u64::from(number) * 8192);
    }
    let seen: Vec<Seen> = (0..3).map(|_| peer.see()).collect();
    peer.answer(seen[1].cookie, 0, &[]);
    assert_eq!(world.result().0, 2);
    drop(peer);
    let mut peer = world.accept();
    for number in [1, 3] {
        let again = peer.see();
        assert_eq!((again.data[0], again.data.len()), (number, BLOCK as usize));
        peer.answer(again.cookie, 0, &[]);
        assert_eq!(world.result(), (number, Ok(vec![])));
    }
}

#[test]
fn a_connection_is_left_only_when_nothing_on_it_is_unanswered() {
    let (world, mut peer) = World::new();
    world.write(1, 0);
    world.write(2, 8192);
    let (first, second) = (peer.see(), peer.see());
    peer.answer(first.cookie, ESHUTDOWN, &[]);
    peer.answer(second.cookie, 0, &[]);
    assert_eq!(world.result(), (2, Ok(vec![])));
    assert_eq!(peer.see().command, command::DISCONNECT);
    world.write(3, 16384);
    let mut peer = world.accept();
    for number in [1, 3] {
        let again = peer.see();
        assert_eq!(again.data[0], number);
        peer.answer(again.cookie, 0, &[]);
        assert_eq!(world.result(), (number, Ok(vec![])));
    }
}

#[test]
fn an_io_error_is_believed_in_the_end() {
    let (world, mut peer) = World::new();
    world.submit(1, Action::Read(BLOCK), 0);
    for tried in 1..=IO_ERROR_TRIES_MAX {
        let seen = peer.see();
        peer.answer(seen.cookie, 5, &[]);
        if tried < IO_ERROR_TRIES_MAX {
            peer = world.accept();
        }
    }
    assert_eq!(world.result(), (1, Err(EIO)));
    // Others are believed at once.
    world.write(2, 0);
    let seen = peer.see();
    peer.answer(seen.cookie, 28, &[]);
    assert_eq!(world.result(), (2, Err(28)));
}

#[test]
fn all_fails_once_the_attachment_is_over() {
    let (world, mut peer) = World::new();
    world.write(1, 0);
    world.write(2, 0);
    peer.see();
    *world.bytes.lock() = None;
    drop(peer);
    assert_eq!(world.result(), (1, Err(EIO)));
    assert_eq!(world.result(), (2, Err(EIO)));
    world.write(3, 0);
    assert_eq!(world.result(), (3, Err(EIO)));
}

#[test]
fn a_new_size_is_seen_after_all_was_answered() {
    let (world, mut peer) = World::new();
    world.write(1, 0);
    let seen = peer.see();
    *world.bytes.lock() = Some(2 << 30);
    let grown = world.requests.look_anew();
    peer.answer(seen.cookie, 0, &[]);
    assert_eq!(world.result(), (1, Ok(vec![])));
    assert_eq!(peer.see().command, command::DISCONNECT);
    let _peer = world.accept();
    assert_eq!(grown.recv_timeout(LIMIT), Ok(2 << 30));
    assert_eq!(world.requests.bytes(), 2 << 30);
}

#[test]
fn unflushed_writes_are_resent_before_anything_else() {
    let (world, mut peer) = World::exclusive();
    world.write(1, 0);
    peer.serve();
    assert_eq!(world.result().0, 1);
    // The flush covers the first write, but not the second, which is acknowledged after the flush was sent.
    world.write(2, 8192);
    world.submit(3, Action::Flush, 0);
    let (second, flush) = (peer.see(), peer.see());
    peer.answer(second.cookie, 0, &[]);
    peer.answer(flush.cookie, 0, &[]);
    assert_eq!((world.result().0, world.result().0), (2, 3));
    world.write(4, 8192);
    world.submit(5, Action::Flush, 0);
    // The second connection ends during the resend.
    for _ in 0..2 {
        peer.see();
        drop(peer);
        peer = world.accept();
    }
    let again = peer.serve();
    assert_eq!((again.offset, again.data[0], again.flags), (8192, 2, 0));
    assert_eq!(peer.serve().data[0], 4);
    assert_eq!(peer.serve().command, command::FLUSH);
    assert_eq!(world.result(), (4, Ok(vec![])));
    assert_eq!(world.result(), (5, Ok(vec![])));
}

#[test]
fn the_device_fails_if_a_resend_does() {
    for (error, tries) in [(28, 1), (5, IO_ERROR_TRIES_MAX)] {
        let (world, mut peer) = World::exclusive();
        world.write(1, 0);
        peer.serve();
        assert_eq!(world.result(), (1, Ok(vec![])));
        drop(peer);
        world.submit(2, Action::Flush, 0);
        for _ in 0..tries {
            peer = world.accept();
            let again = peer.see();
            peer.answer(again.cookie, error, &[]);
        }
        assert_eq!(world.result(), (2, Err(EIO)));
        assert!(world.requests.failure().is_some());
    }
}

#[test]
fn io_errors_of_many_resends_count_once_for_each_connection() {
    const WRITES: u8 = IO_ERROR_TRIES_MAX as u8 + 1;
    let (world, mut peer) = World::exclusive();
    for number in 1..=WRITES {
        world.write(number, u64::from(number) * 8192);
        peer.serve();
        assert_eq!(world.result(), (number, Ok(vec![])));
    }
    drop(peer);
    let mut peer = world.accept();
    let resends: Vec<Seen> = (0..WRITES).map(|_| peer.see()).collect();
    for resend in resends {
        peer.answer(resend.cookie, 5, &[]);
    }
    assert_eq!(peer.see().command, command::DISCONNECT);
    let mut peer = world.accept();
    world.submit(0, Action::Flush, 0);
    let resent: BTreeSet<u8> = (0..WRITES).map(|_| peer.serve().data[0]).collect();
    assert_eq!(resent, (1..=WRITES).collect());
    assert_eq!(peer.serve().command, command::FLUSH);
    assert_eq!(world.result(), (0, Ok(vec![])));
}

#[test]
fn writes_wait_for_a_flush_once_their_memory_is_used_up() {
    let (world, mut peer) = World::exclusive();
    let data: Arc<[u8]> = Arc::from(vec![1; 1 << 20]);
    let mut flush = None;
    for _ in 0..unflushed::BYTES_MAX >> 20 {
        world.submit(1, Action::Write(Arc::clone(&data)), 0);
        let mut seen = peer.see();
        if seen.command == command::FLUSH {
            flush = Some(seen.cookie);
            seen = peer.see();
        }
        peer.answer(seen.cookie, 0, &[]);
        assert_eq!(world.result(), (1, Ok(vec![])));
    }
    world.write(2, 0);
    world.submit(3, Action::Read(BLOCK), 0);
    assert_eq!(peer.see().command, command::READ);
    peer.answer(flush.unwrap(), 0, &[]);
    assert_eq!(peer.see().data[0], 2);
}

#[test]
fn an_idle_device_flushes_by_itself() {
    let (world, mut peer) = World::with(Caching::EXCLUSIVE);
    world.write(1, 0);
    peer.serve();
    assert_eq!(peer.see().command, command::FLUSH);
}

#[test]
fn a_shared_device_writes_through_and_resends_nothing_that_was_acknowledged() {
    let (world, mut peer) = World::new();
    world.write(1, 0);
    world.submit(2, Action::Zero(BLOCK), 8192);
    assert_eq!([peer.serve().flags, peer.serve().flags], [nbd::FUA; 2]);
    assert_eq!((world.result().0, world.result().0), (1, 2));
    drop(peer);
    world.submit(3, Action::Flush, 0);
    assert_eq!(world.accept().see().command, command::FLUSH);
}

#[test]
fn requests_of_many_threads_arrive_whole_whoever_sends_them() {
    const THREADS: u8 = 4;
    const EACH: u64 = 300;
    let (world, mut peer) = World::new();
    thread::scope(|scope| {
        for mark in 0..THREADS {
            let requests = world.requests.clone();
            scope.spawn(move || {
                for round in 0..EACH {
                    // This thread sends it, unless another one is sending.
                    let data = vec![mark; BLOCK as usize * if round % 7 == 0 { 64 } else { 1 }];
                    let (done, hears) = mpsc::channel();
                    let done = Box::new(move |result| done.send(result).unwrap());
                    requests.submit(Action::Write(data.into()), u64::from(mark) << 20, done);
                    assert_eq!(hears.recv_timeout(LIMIT).unwrap(), Ok(Vec::new()));
                }
            });
        }
        for _ in 0..u64::from(THREADS) * EACH {
            let seen = peer.serve();
            assert_eq!(seen.flags, nbd::FUA);
            assert!(
                seen.data
                    .iter()
                    .all(|it| u64::from(*it) == seen.offset >> 20)
            );
        }
    });
}

#[test]
fn a_device_that_writes_through_resends_nothing_after_its_next_flush() {
    let (world, mut peer) = World::exclusive();
    world.write(1, 0);
    let volatile = peer.see();
    world.requests.write_through(true);
    assert!(world.requests.may_resend());
    peer.answer(volatile.cookie, 0, &[]);
    world.write(2, 0);
    assert_eq!(peer.serve().flags, nbd::FUA);
    assert_eq!((world.result().0, world.result().0), (1, 2));
    assert!(world.requests.may_resend());

    // The durable write still hides the older one.
    drop(peer);
    let mut peer = world.accept();
    assert_eq!(peer.serve().data[0], 2);

    // A durable write that the flush does not cover is not kept either.
    world.submit(3, Action::Flush, 0);
    let flush = peer.see();
    world.write(4, 8192);
    peer.serve();
    assert_eq!(world.result().0, 4);
    peer.answer(flush.cookie, 0, &[]);
    assert_eq!(world.result().0, 3);
    assert!(!world.requests.may_resend());

    world.requests.write_through(false);
    world.write(5, 0);
    assert_eq!(peer.serve().flags, 0);
}
