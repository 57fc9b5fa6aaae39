//! Clients over TLS: what strangers get, and that dead clients are found out as they are without it.

use crate::memory::Memory;
use crate::raw::{
    ABORT, ACK, ERR_INVALID, ERR_POLICY, EXPORT_NAME, GO, INFO, LIST, PATIENCE, Raw, STARTTLS,
    STRUCTURED_REPLY, WRITE, info_data, request,
};
use crate::start::{Started, start};
use isthmus_nbd::{Admitted, BoxFuture, Gate, Limits, Visitor};
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const ERR_TLS_REQD: u32 = 0x8000_0005;
const IN_FLIGHT: usize = 8;
const STRANGERS_MAX: usize = 3;

/// Lets everybody in, unless it has a reason not to.
struct Simple(Arc<ServerConfig>, Mutex<Option<String>>);

impl Gate for Simple {
    fn tls(&self) -> Arc<ServerConfig> {
        self.0.clone()
    }

    fn failed(&self, _from: IpAddr, _error: &rustls::Error) {}

    fn admit(&self, visitor: Visitor) -> BoxFuture<'_, Result<Admitted, String>> {
        let (holder, exports) = ("anybody".to_owned(), visitor.exports);
        Box::pin(async { (self.1.lock().clone()).map_or(Ok(Admitted { holder, exports }), Err) })
    }
}

/// A server whose export answers only when the test says so.
struct Secured {
    started: Started,
    gate: Arc<Simple>,
    port: u16,
    connector: TlsConnector,
}

impl Secured {
    async fn start(handshake: Duration) -> Secured {
        let memory = Memory {
            held: Some(Mutex::default()),
            ..Memory::new(1 << 20, 4096)
        };
        let limits = Limits {
            requests_in_flight: IN_FLIGHT,
            handshake,
            ..Limits::default()
        };
        let started = start(vec![("it", memory)], limits).await;
        let own = rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap();
        let key = own.signing_key.serialize_der().try_into().unwrap();
        let server = ServerConfig::builder().with_no_client_auth();
        let server = server.with_single_cert(vec![own.cert.der().clone()], key);
        let gate = Arc::new(Simple(Arc::new(server.unwrap()), Mutex::default()));
        let mut roots = RootCertStore::empty();
        roots.add(own.cert.der().clone()).unwrap();
        let client = ClientConfig::builder().with_root_certificates(roots);
        let (entrance, anywhere) = (started.server.entrance(), ([127, 0, 0, 1], 0).into());
        let (address, accepting) = entrance
            .open(anywhere, gate.clone(), STRANGERS_MAX)
            .unwrap();
        tokio::spawn(accepting);
        Secured {
            started,
            gate,
            port: address.port(),
            connector: Arc::new(client.with_no_client_auth()).into(),
        }
    }

    async fn secure(&self, mut raw: Raw) -> Raw<TlsStream<TcpStream>> {
        raw.option(STARTTLS, &[]).await;
        assert_eq!(raw.option_end(STARTTLS).await.0, ACK);
        let name = "server".try_into().unwrap();
        let stream = self.connector.connect(name, raw.stream).await.unwrap();
        Raw { stream }
    }

    async fn attach(&self) -> Raw<TlsStream<TcpStream>> {
        let mut raw = self.secure(Raw::greeted(self.port).await).await;
        raw.option(GO, &info_data("it", &[])).await;
        assert_eq!(raw.option_end(GO).await.0, ACK);
        raw
    }

    fn memory(&self) -> &Memory {
        self.started.memory("it")
    }

    fn release(&self) {
        let memory = self.memory();
        for (request, reply) in std::mem::take(&mut *memory.held.as_ref().unwrap().lock()) {
            memory.answer(request, reply);
        }
    }
}

async fn wait_for(counter: &watch::Sender<usize>, count: usize) {
    let mut watched = counter.subscribe();
    let reached = timeout(PATIENCE, watched.wait_for(|value| *value == count)).await;
    assert!(reached.is_ok(), "{} for {count}", *counter.borrow());
}

fn writes(count: u64, content: u8) -> Vec<u8> {
    let one = |it| [request(WRITE, 0, it, it * 4096, 4096), vec![content; 4096]].concat();
    (0..count).flat_map(one).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_told_or_opened_before_tls_or_after_a_refusal() {
    let server = Secured::start(PATIENCE).await;
    let mut raw = Raw::greeted(server.port).await;
    for option in [LIST, INFO, GO, STRUCTURED_REPLY, 999] {
        raw.option(option, &info_data("it", &[])).await;
        assert_eq!(raw.option_reply(option).await.0, ERR_TLS_REQD, "{option}");
    }
    let mut raw = server.secure(raw).await;
    raw.option(STARTTLS, &[]).await;
    assert_eq!(raw.option_end(STARTTLS).await.0, ERR_INVALID);

    let mut raw = Raw::greeted(server.port).await;
    raw.option(EXPORT_NAME, b"it").await;
    assert_eq!(raw.rest().await, [0_u8; 0]);

    *server.gate.1.lock() = Some("not you".to_owned());
    let mut raw = server.secure(Raw::greeted(server.port).await).await;
    for option in [LIST, INFO, GO] {
        raw.option(option, &info_data("it", &[])).await;
        let refusal = (ERR_POLICY, b"not you".to_vec());
        assert_eq!(raw.option_reply(option).await, refusal);
    }
    raw.option(ABORT, &[]).await;
    assert_eq!(raw.option_end(ABORT).await.0, ACK);
    assert!(server.memory().clients.lock().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_strangers_lose_their_places_to_others_and_to_time() {
    let server = Secured::start(PATIENCE * 2).await;
    let elsewhere = TcpSocket::new_v4().unwrap();
    elsewhere.bind(([127, 0, 0, 2], 0).into()).unwrap();
    let stream = elsewhere.connect(([127, 0, 0, 1], server.port).into());
    let mut slow = Raw {
        stream: stream.await.unwrap(),
    };
    slow.receive(18).await;
    let mut silent = Vec::new();
    for _ in 1..STRANGERS_MAX {
        silent.push(Raw::greeted(server.port).await);
    }
    assert_eq!(server.started.server.connections(), 0);
    server.attach().await;
    assert_eq!(silent[0].rest().await, [0_u8; 0], "the oldest of the crowd");
    slow.send(&3_u32.to_be_bytes()).await;
    server.secure(slow).await;

    let impatient = Secured::start(Duration::from_millis(50)).await;
    Raw::connect(impatient.port).await.rest().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_dead_client_has_left_inside_tls_is_not_taken_after_another_one_has_come() {
    let server = Secured::start(PATIENCE).await;
    let memory = server.memory();
    let mut dies = server.attach().await;
    dies.send(&writes(20, 0xaa)).await;
    wait_for(&memory.submitted, IN_FLIGHT).await;
    drop(dies);
    let mut succeeds = server.attach().await;
    succeeds.send(&writes(1, 0xbb)).await;
    wait_for(&memory.submitted, IN_FLIGHT + 1).await;
    server.release();
    assert_eq!(succeeds.simple().await.error, 0);
    wait_for(&memory.attached, 1).await;
    assert_eq!(*memory.submitted.borrow(), IN_FLIGHT + 1);
    assert_eq!(memory.blocks.lock()[&0][0], 0xbb);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bytes_that_tls_adds_prove_no_life() {
    let server = Secured::start(PATIENCE).await;
    let mut idle = server.attach().await;
    let _other = server.attach().await;
    idle.send(&writes(1, 0xcc)).await;
    // Nothing is answered yet: this byte is the question whether it lives.
    assert_eq!(idle.receive(1).await, [0x67]);
    wait_for(&server.memory().submitted, 1).await;
    server.release();
    assert_eq!(idle.receive(15).await[3..], [0; 12]);
}
