//! What the tests share: transports in one process, and a peer that can break the rules.

mod calls;
mod foundings;
mod frames;
mod generations;
mod introductions;
mod refusals;
mod sessions;
mod starts;
mod tls;
mod tunnels;
mod twins;
mod visitors;

use super::*;
use crate::certificates::Authority;
use crate::credentials::{CertificateFiles, Credentials, node_name};
use crate::handler::Answer;
use crate::wire::{
    Class, FRAME_BYTES_MAX, Hello, PROTOCOL, WELCOME_BYTES, encode_call_header,
    encode_frame_header, encode_lane,
};
use crate::{quic, trust};
use isthmus_engine::VolumeId;
use quinn::{Connection, Endpoint, EndpointConfig, RecvStream, SendStream, TokioRuntime};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::time::Instant;
use tempfile::TempDir;
use tokio::runtime::Runtime;

const CLUSTER: u64 = 0xc1;
/// Longer than anything here takes, on a busy machine too.
const PATIENCE: Duration = Duration::from_secs(20);

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

#[derive(Debug, PartialEq, Eq)]
enum Event {
    Up(NodeId, SessionId),
    Down(NodeId, SessionId),
    Frame(NodeId, SessionId, Lane, Bytes),
    Other(NodeId, Vec<u64>),
    Elsewhere(NodeId),
    Twice(NodeId),
}

struct Recorder(Mutex<mpsc::Sender<Event>>);

impl Handler for Recorder {
    fn session_up(&self, peer: NodeId, session: SessionId) {
        self.0.lock().send(Event::Up(peer, session)).unwrap();
    }
    fn session_down(&self, peer: NodeId, session: SessionId) {
        self.0.lock().send(Event::Down(peer, session)).unwrap();
    }
    fn frame(&self, peer: NodeId, session: SessionId, lane: Lane, frame: Bytes) {
        self.0
            .lock()
            .send(Event::Frame(peer, session, lane, frame))
            .unwrap();
    }
    fn other_generation(&self, peer: NodeId, lineage: Vec<u64>) {
        self.0.lock().send(Event::Other(peer, lineage)).unwrap();
    }
    fn other_cluster(&self, peer: NodeId) {
        self.0.lock().send(Event::Elsewhere(peer)).unwrap();
    }
    fn runs_twice(&self, told_by: NodeId) {
        self.0.lock().send(Event::Twice(told_by)).unwrap();
    }
    /// Service 1 echoes, 2 never answers, 3 answers too much.
    fn call(&self, _: NodeId, service: u8, request: Bytes) -> Answer {
        Box::pin(async move {
            match service {
                1 => request,
                2 => std::future::pending().await,
                _ => vec![0; crate::CALL_BYTES_MAX + 1].into(),
            }
        })
    }
}

struct Node {
    transport: Transport,
    events: mpsc::Receiver<Event>,
}

impl Node {
    fn next(&self) -> Event {
        self.events.recv_timeout(PATIENCE).unwrap()
    }

    /// Waits until so many were refused: who is hears the end before it is counted.
    fn until_refused(&self, count: u64) {
        let begun = Instant::now();
        while self.transport.refusals() < count {
            assert!(begun.elapsed() < PATIENCE, "nobody was refused");
            std::thread::yield_now();
        }
    }

    /// The session of the next event, which must be that `peer` is up.
    fn up(&self, peer: NodeId) -> SessionId {
        match self.next() {
            Event::Up(who, session) if who == peer => session,
            other => panic!("{peer} should come up, but: {other:?}"),
        }
    }

    fn down(&self, peer: NodeId, session: SessionId) {
        assert_eq!(self.next(), Event::Down(peer, session));
    }

    fn address(&self) -> SocketAddr {
        self.transport.local_address().unwrap()
    }
}

struct Cluster {
    folder: TempDir,
    authority: Authority,
}

impl Cluster {
    fn new() -> Cluster {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::create(folder.path(), CLUSTER).unwrap();
        for node in [ONE, TWO, THREE] {
            authority
                .issue(folder.path(), &node.to_string(), node)
                .unwrap();
        }
        Cluster { folder, authority }
    }

    fn files(&self, node: NodeId) -> CertificateFiles {
        CertificateFiles::in_folder(self.folder.path(), &node.to_string())
    }

    fn config(&self, me: NodeId, peers: &[(NodeId, SocketAddr)]) -> Config {
        let mut config = Config::new(me, CLUSTER, free(), self.files(me));
        config.peers = peers
            .iter()
            .map(|(node, address)| (*node, address.to_string()))
            .collect();
        config
    }

    /// A node that knows of the nodes with lower numbers only that they will dial it.
    fn dialed_by(&self, me: NodeId, peers: &[NodeId]) -> Node {
        let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let peers: Vec<_> = peers.iter().map(|peer| (*peer, nowhere)).collect();
        start(self.config(me, &peers))
    }

    fn pair(&self) -> (Node, Node, SessionId, SessionId) {
        self.pair_over(Bulk::Tls)
    }

    fn pair_over(&self, bulk: Bulk) -> (Node, Node, SessionId, SessionId) {
        let two = self.dialed_by(TWO, &[ONE]);
        let one = start(Config {
            bulk,
            ..self.config(ONE, &[(TWO, two.address())])
        });
        let (at_one, at_two) = (one.up(TWO), two.up(ONE));
        (one, two, at_one, at_two)
    }
}

fn free() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 0))
}

fn start(config: Config) -> Node {
    try_start(config).unwrap()
}

fn try_start(config: Config) -> io::Result<Node> {
    let (sender, events) = mpsc::channel();
    let transport = Transport::start(config, Arc::new(Recorder(Mutex::new(sender))))?;
    Ok(Node { transport, events })
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// A peer made of bare QUIC, with a node's certificate, that can break every rule. It only lives while its runtime is
/// driven: left alone, it is a process that was stopped.
struct Bare {
    runtime: Runtime,
    connections: Vec<Connection>,
    greetings: Vec<(SendStream, RecvStream)>,
    _endpoint: Endpoint,
}

impl Bare {
    /// Connects (three times) to `to` as the holder of these certificate files, and says nothing yet.
    fn connect(files: &CertificateFiles, to: NodeId, address: SocketAddr) -> Result<Bare, String> {
        Bare::speak(files, to, address, PROTOCOL)
    }

    /// The same with another protocol.
    fn speak(
        files: &CertificateFiles,
        to: NodeId,
        address: SocketAddr,
        protocol: &[u8],
    ) -> Result<Bare, String> {
        let runtime = runtime();
        let credentials = Credentials::load(files).unwrap();
        let trust::Configurations {
            server, mut client, ..
        } = trust::configurations(&credentials).unwrap();
        client.alpn_protocols = vec![protocol.to_vec()];
        let (_, client) = quic::configurations(
            &server,
            &client,
            Duration::from_secs(30),
            Duration::from_millis(300),
        )
        .unwrap();
        runtime
            .block_on(async {
                let socket = UdpSocket::bind(free()).unwrap();
                let endpoint = Endpoint::new(
                    EndpointConfig::default(),
                    None,
                    socket,
                    Arc::new(TokioRuntime),
                )
                .unwrap();
                let mut connections = Vec::new();
                for _ in Class::ALL {
                    let connecting = endpoint
                        .connect_with(client.clone(), address, &node_name(CLUSTER, to))
                        .unwrap();
                    connections.push(connecting.await.map_err(|error| quic::why(&error))?);
                }
                Ok((endpoint, connections))
            })
            .map(|(endpoint, connections)| Bare {
                runtime,
                connections,
                greetings: Vec::new(),
                _endpoint: endpoint,
            })
    }

    /// Greets on each connection and waits for the welcomes.
    fn greet(&mut self, process: u64, attempt: u64) {
        for class in Class::ALL {
            self.say(
                class,
                &Hello {
                    class,
                    process,
                    attempt,
                    founding: 0,
                }
                .encode(),
            );
        }
        let Bare {
            runtime, greetings, ..
        } = self;
        runtime.block_on(async {
            for (_, receive) in greetings {
                receive.read_exact(&mut [0; WELCOME_BYTES]).await.unwrap();
            }
        });
    }

    /// Sends bytes as the greeting on one connection.
    fn say(&mut self, class: Class, bytes: &[u8]) {
        let connection = &self.connections[class.index()];
        let streams = self.runtime.block_on(async {
            let (mut send, receive) = connection.open_bi().await.unwrap();
            send.write_all(bytes).await.unwrap();
            (send, receive)
        });
        self.greetings.push(streams);
    }

    /// Opens a one-way stream and sends bytes on it.
    fn stream(&self, class: Class, bytes: &[u8]) -> SendStream {
        self.runtime.block_on(async {
            let mut stream = self.connections[class.index()].open_uni().await.unwrap();
            stream.write_all(bytes).await.unwrap();
            stream
        })
    }

    /// Waits until the other side has closed this connection.
    fn closed(&self, class: Class) -> quinn::ConnectionError {
        let connection = &self.connections[class.index()];
        self.runtime
            .block_on(async { timeout(PATIENCE, connection.closed()).await.unwrap() })
    }
}

fn lane_and(lane: Lane, bytes: &[u8]) -> Vec<u8> {
    [&encode_lane(lane)[..], bytes].concat()
}

fn still_works(good: &Node, other: &Node, at_good: SessionId, at_other: SessionId) {
    let frame = Bytes::from_static(b"still there");
    good.transport
        .send(THREE, at_good, Lane::Control, vec![frame.clone()])
        .unwrap();
    assert_eq!(
        other.next(),
        Event::Frame(TWO, at_other, Lane::Control, frame)
    );
}
