//! The port that clients see: it logs requests, injects faults, and can be closed and opened again.

use crate::exec;
use crate::pool::Lease;
use crate::refusal::Refusal;
use crate::request::Request;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use tokio::net::TcpSocket;
use tokio::sync::{oneshot, watch};

type Choice = Box<dyn Fn(&Request) -> bool + Send + Sync>;

/// Chosen requests fail or hang while this lives.
#[must_use = "the fault ends when it is dropped"]
pub struct Fault {
    rule: Arc<Rule>,
    _alive: watch::Sender<()>,
}

impl Fault {
    /// How many requests it has met.
    #[must_use]
    pub fn hits(&self) -> usize {
        self.rule.hits.load(Ordering::SeqCst)
    }
}

struct Rule {
    chosen: Choice,
    /// None lets the request hang.
    code: Option<u16>,
    hits: AtomicUsize,
    alive: watch::Receiver<()>,
}

struct Shared {
    lease: Lease,
    log: Mutex<Vec<Request>>,
    rules: Mutex<Vec<Arc<Rule>>>,
}

pub struct Front {
    shared: Arc<Shared>,
    address: SocketAddr,
    /// Bound and not listening: nobody else gets the port while the server is stopped.
    _reservation: TcpSocket,
    serving: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl Front {
    pub fn start(lease: Lease) -> Front {
        let reservation = bound((Ipv4Addr::LOCALHOST, 0).into());
        let front = Front {
            shared: Arc::new(Shared {
                lease,
                log: Mutex::default(),
                rules: Mutex::default(),
            }),
            address: reservation.local_addr().expect("it is bound"),
            _reservation: reservation,
            serving: Mutex::default(),
        };
        front.resume();
        front
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn resume(&self) {
        let mut serving = self.serving.lock();
        if serving.is_some() {
            return;
        }
        let socket = bound(self.address);
        let routes = axum::Router::new()
            .fallback(answer)
            .with_state(self.shared.clone());
        let (stop, stopped) = oneshot::channel();
        let (listens, listening) = mpsc::channel();
        // The runtime ends with the thread, and all connections with it.
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.expect("a runtime").block_on(async {
                socket.set_nodelay(true).expect("it is TCP");
                let listener = socket.listen(1024).expect("the port is ours");
                tokio::spawn(axum::serve(listener, routes).into_future());
                let _ = listens.send(());
                let _ = stopped.await;
            });
        });
        listening.recv().expect("the server starts");
        *serving = Some((stop, thread));
    }

    pub fn stop(&self) {
        if let Some((stop, thread)) = self.serving.lock().take() {
            drop(stop);
            let _ = thread.join();
        }
    }

    pub fn requests(&self) -> Vec<Request> {
        self.shared.log.lock().clone()
    }

    pub fn fault(&self, code: Option<u16>, chosen: Choice) -> Fault {
        let (sender, alive) = watch::channel(());
        let rule = Arc::new(Rule {
            chosen,
            code,
            hits: AtomicUsize::new(0),
            alive,
        });
        self.shared.rules.lock().push(rule.clone());
        Fault {
            rule,
            _alive: sender,
        }
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        self.stop();
    }
}

fn bound(address: SocketAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket
        .set_reuseaddr(true)
        .expect("an option of every socket");
    socket.bind(address).expect("a loopback port");
    socket
}

async fn answer(State(shared): State<Arc<Shared>>, head: Parts, body: Bytes) -> Response {
    let mut request = Request::parse(&head, &body);
    let sent = request.body.take();
    shared.log.lock().push(request.clone());
    request.body = sent;
    let rule = {
        let mut rules = shared.rules.lock();
        rules.retain(|rule| rule.alive.has_changed().is_ok());
        rules.iter().find(|rule| (rule.chosen)(&request)).cloned()
    };
    let server = &shared.lease.server;
    let outcome = match rule {
        Some(rule) => {
            rule.hits.fetch_add(1, Ordering::SeqCst);
            if rule.code.is_none() {
                let _ = rule.alive.clone().changed().await;
            }
            Err(Refusal::new(
                rule.code.unwrap_or(504),
                "the test refuses this request",
            ))
        }
        None if request.subresource == "exec" => exec::answer(server, &request, head).await,
        None => server.forward(head, body).await,
    };
    outcome.unwrap_or_else(|refusal| {
        let code = StatusCode::from_u16(refusal.code).unwrap_or(StatusCode::BAD_GATEWAY);
        (code, Json(refusal.status())).into_response()
    })
}
