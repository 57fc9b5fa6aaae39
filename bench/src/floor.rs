//! What a durable mirrored write costs at least here: an empty NBD request, a round trip between two nodes, and a synced append; and how
//! fast link and disk are.

use super::bare::Log;
use anyhow::{Context, bail};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_transport::{Answer, Authority, Config, Handler, Lane, SessionId, Transport};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tests::link::namespace;
use tests::nbd::{Session as Client, request};

const LANE: Lane = Lane::Write(VolumeId(1));
const WITHIN: Duration = Duration::from_secs(10);
/// A record of one block in the journal: a page of head and table, and the block.
const APPEND_BYTES: usize = 8192;
/// What a resync sends in one piece, and how many it has under way.
const PIECE_BYTES: usize = 256 << 10;
const PIECES_UNDER_WAY: usize = 16;

/// Medians, in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Floor {
    /// A request that asks nothing of the server.
    pub request_us: f64,
    /// 4 KiB to the other node, and a short answer back, over the transport.
    pub round_trip_us: f64,
    /// A direct, synced write into a file that has its space.
    pub append_us: f64,
}

impl Floor {
    /// All of it.
    #[must_use]
    pub fn sum_us(&self) -> f64 {
        self.request_us + self.round_trip_us + self.append_us
    }
}

fn median(mut times: Vec<Duration>) -> f64 {
    times.sort();
    times[times.len() / 2].as_secs_f64() * 1e6
}

fn connect(from: &str, to: &str, address: IpAddr) -> anyhow::Result<(TcpStream, TcpStream)> {
    let listener = namespace::within(to, || TcpListener::bind((address, 0)))??;
    let address = listener.local_addr()?;
    let client = namespace::within(from, || TcpStream::connect_timeout(&address, WITHIN))??;
    let (server, _) = listener.accept()?;
    for end in [&client, &server] {
        end.set_nodelay(true)?;
        end.set_read_timeout(Some(WITHIN))?;
    }
    Ok((client, server))
}

/// Blocks a second, `depth` at a time, that plain TCP takes from one namespace to an address in another, where all that have come are appended
/// to a synced file before they are answered. No client, no local copy, no encryption.
///
/// # Errors
/// The namespaces are not linked, or what the file system says.
pub fn durable_over_link(
    (from, to, address): (&str, &str, IpAddr),
    depth: usize,
    time: Duration,
) -> anyhow::Result<f64> {
    const BLOCK_BYTES: usize = 4096;
    let folder = tempfile::tempdir()?;
    let mut log = Log::create(&folder.path().join("log"))?;
    let (mut client, mut server) = connect(from, to, address)?;
    let far = thread::spawn(move || -> std::io::Result<()> {
        let (answers, mut bytes) = (vec![1; depth], 0);
        loop {
            match server.read(&mut log.batch()[..depth * BLOCK_BYTES])? {
                0 => return Ok(()),
                more => bytes += more,
            }
            let blocks = bytes / BLOCK_BYTES;
            if blocks > 0 {
                log.append(blocks * BLOCK_BYTES)?;
                server.write_all(&answers[..blocks])?;
                bytes %= BLOCK_BYTES;
            }
        }
    });
    let (blocks, mut answers) = (vec![7; depth * BLOCK_BYTES], vec![0; depth]);
    let (start, mut free, mut done) = (Instant::now(), depth, 0);
    while start.elapsed() < time {
        client.write_all(&blocks[..free * BLOCK_BYTES])?;
        free = client.read(&mut answers)?;
        anyhow::ensure!(free > 0, "the other end has failed: {:?}", far.join());
        done += free;
    }
    let per_second = done as f64 / start.elapsed().as_secs_f64();
    drop(client);
    // It may find the connection reset.
    drop(far.join());
    Ok(per_second)
}

/// How long 4 KiB take from one namespace to an address in another, and a short answer back, over plain TCP: what a link costs anybody.
///
/// # Errors
/// The namespaces are not linked.
pub fn over_link(from: &str, to: &str, address: IpAddr, time: Duration) -> anyhow::Result<f64> {
    let (mut client, mut server) = connect(from, to, address)?;
    let echo = thread::spawn(move || {
        let mut block = [0; 4096];
        while server.read_exact(&mut block).is_ok() && server.write_all(&block[..64]).is_ok() {}
    });
    let (mut answer, end, mut times) = ([0; 64], Instant::now() + time, Vec::new());
    while Instant::now() < end {
        let start = Instant::now();
        client.write_all(&[7; 4096])?;
        client.read_exact(&mut answer)?;
        times.push(start.elapsed());
    }
    drop(client);
    if echo.join().is_err() {
        bail!("the other end has panicked");
    }
    Ok(median(times))
}

/// How long an empty request takes: a flush with nothing to flush.
///
/// # Errors
/// The server fails it.
pub fn empty_request(client: &mut Client, time: Duration) -> anyhow::Result<f64> {
    let end = Instant::now() + time;
    let mut times = Vec::new();
    while Instant::now() < end {
        let start = Instant::now();
        client
            .call(request::FLUSH, 0, 0, 0, &[])
            .context("an empty request failed")?;
        times.push(start.elapsed());
    }
    Ok(median(times))
}

/// How long a synced append takes, in a file in `folder`.
///
/// # Errors
/// What the file system says.
pub fn append(folder: &Path, time: Duration) -> anyhow::Result<f64> {
    let path = folder.join("appended");
    let length = 64 << 20;
    let file = File::create(&path)?;
    file.write_all_at(&vec![0; length], 0)?;
    file.sync_all()?;
    let file = File::options()
        .write(true)
        .custom_flags(libc::O_DIRECT | libc::O_DSYNC)
        .open(&path)?;
    let memory = vec![7_u8; APPEND_BYTES + 4096];
    let start = memory.as_ptr().align_offset(4096);
    let (end, mut at, mut times) = (Instant::now() + time, 0, Vec::new());
    while Instant::now() < end {
        let begun = Instant::now();
        file.write_all_at(&memory[start..start + APPEND_BYTES], at)?;
        times.push(begun.elapsed());
        at = (at + APPEND_BYTES as u64) % length as u64;
    }
    Ok(median(times))
}

/// Bytes a second that the disk makes durable in each of two files in `folder`, a MiB at a time: no server on it mirrors more.
///
/// # Errors
/// What the file system says.
pub fn two_copies(folder: &Path, time: Duration) -> anyhow::Result<f64> {
    const MIBS: u64 = 256;
    let piece = vec![9; 1 << 20];
    let filled = |name: &str| {
        let file = File::create(folder.join(name))?;
        (0..MIBS).try_for_each(|mib| file.write_all_at(&piece, mib << 20))?;
        file.sync_all().map(|()| file)
    };
    let files = [filled("first")?, filled("second")?];
    let start = Instant::now();
    let write = |file: &File| -> std::io::Result<u64> {
        let mut mibs = 0;
        while start.elapsed() < time {
            file.write_all_at(&piece, (mibs % MIBS) << 20)?;
            file.sync_data()?;
            mibs += 1;
        }
        Ok(mibs)
    };
    let (first, second) = thread::scope(|scope| {
        let other = scope.spawn(|| write(&files[0]));
        (write(&files[1]), other.join())
    });
    let Ok(second) = second else {
        bail!("the other writer has panicked");
    };
    Ok(((first? + second?) << 19) as f64 / start.elapsed().as_secs_f64())
}

/// Answers each frame with a short one.
struct Far(OnceLock<Arc<Transport>>);

impl Handler for Far {
    fn session_up(&self, _peer: NodeId, _session: SessionId) {}
    fn session_down(&self, _peer: NodeId, _session: SessionId) {}
    fn frame(&self, peer: NodeId, session: SessionId, lane: Lane, frame: bytes::Bytes) {
        if let Some(transport) = self.0.get() {
            // The asker waits in vain when the session is over, and says so.
            let _ = transport.send(peer, session, lane, vec![frame.slice(..64)]);
        }
    }
    fn call(&self, _peer: NodeId, _service: u8, _request: bytes::Bytes) -> Answer {
        Box::pin(async { bytes::Bytes::new() })
    }
}

enum Event {
    Up(SessionId),
    Frame,
}

struct Near(mpsc::Sender<Event>);

impl Handler for Near {
    fn session_up(&self, _peer: NodeId, session: SessionId) {
        // The probe may be over.
        let _ = self.0.send(Event::Up(session));
    }
    fn session_down(&self, _peer: NodeId, _session: SessionId) {}
    fn frame(&self, _peer: NodeId, _session: SessionId, _lane: Lane, _frame: bytes::Bytes) {
        let _ = self.0.send(Event::Frame);
    }
    fn call(&self, _peer: NodeId, _service: u8, _request: bytes::Bytes) -> Answer {
        Box::pin(async { bytes::Bytes::new() })
    }
}

/// Two transports of this process, connected, each on its own threads.
struct Pair {
    near: Transport,
    far: Arc<Transport>,
    session: SessionId,
    events: mpsc::Receiver<Event>,
}

impl Pair {
    fn connect(folder: &Path) -> anyhow::Result<Pair> {
        let authority = Authority::create(folder, 1)?;
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut config = Config::new(
            NodeId(2),
            1,
            any,
            authority.issue(folder, "far", NodeId(2))?,
        );
        // Never dialed: the other has the lower number.
        config.peers = vec![(NodeId(1), "127.0.0.1:1".to_owned())];
        let handler = Arc::new(Far(OnceLock::new()));
        let far = Arc::new(Transport::start(config, handler.clone())?);
        let _ = handler.0.set(Arc::clone(&far));
        let (sender, events) = mpsc::channel();
        let mut config = Config::new(
            NodeId(1),
            1,
            any,
            authority.issue(folder, "near", NodeId(1))?,
        );
        config.peers = vec![(NodeId(2), far.local_address()?.to_string())];
        let near = Transport::start(config, Arc::new(Near(sender)))?;
        let Event::Up(session) = events.recv_timeout(WITHIN)? else {
            bail!("a frame before the session");
        };
        Ok(Pair {
            near,
            far,
            session,
            events,
        })
    }

    fn stop(self) {
        self.near.stop();
        self.far.stop();
    }
}

/// How long 4 KiB take to another node, with a short answer back.
///
/// # Errors
/// The transport does not come up.
pub fn round_trip(folder: &Path, time: Duration) -> anyhow::Result<f64> {
    let pair = Pair::connect(folder)?;
    let block = bytes::Bytes::from(vec![3; 4096]);
    let (end, mut times) = (Instant::now() + time, Vec::new());
    while Instant::now() < end {
        let start = Instant::now();
        let parts = vec![block.slice(..64), block.clone()];
        pair.near.send(NodeId(2), pair.session, LANE, parts)?;
        pair.events.recv_timeout(WITHIN)?;
        times.push(start.elapsed());
    }
    pair.stop();
    Ok(median(times))
}

/// Bytes a second from one node to another in pieces as a resync sends them, several under way.
///
/// # Errors
/// The transport does not come up, or ends.
pub fn link_rate(folder: &Path, time: Duration) -> anyhow::Result<f64> {
    let pair = Pair::connect(folder)?;
    let piece = bytes::Bytes::from(vec![3; PIECE_BYTES]);
    let lane = Lane::Resync(VolumeId(1));
    let send = || {
        pair.near.send(
            NodeId(2),
            pair.session,
            lane,
            vec![piece.slice(..64), piece.clone()],
        )
    };
    for _ in 0..PIECES_UNDER_WAY {
        send()?;
    }
    let (start, mut arrived) = (Instant::now(), 0_u64);
    while start.elapsed() < time {
        pair.events.recv_timeout(WITHIN)?;
        arrived += 1;
        send()?;
    }
    let seconds = start.elapsed().as_secs_f64();
    pair.stop();
    Ok(arrived as f64 * PIECE_BYTES as f64 / seconds)
}

/// Bytes a second that the disk takes, from the page cache, until they are durable.
///
/// # Errors
/// What the file system says.
pub fn disk_rate(folder: &Path, bytes: u64) -> anyhow::Result<f64> {
    let path = folder.join("written");
    let file = File::create(&path)?;
    let piece = vec![9; PIECE_BYTES];
    let start = Instant::now();
    for at in (0..bytes).step_by(PIECE_BYTES) {
        file.write_all_at(&piece, at)?;
    }
    file.sync_data()?;
    let rate = bytes as f64 / start.elapsed().as_secs_f64();
    std::fs::remove_file(path)?;
    Ok(rate)
}
