//! What the listener and the handlers know of one connection.

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;

/// Whether the credential of a connection's last request was revoked or has expired.
pub type Lapse = Arc<dyn Fn() -> bool + Send + Sync>;

/// Clones share it.
#[derive(Clone)]
pub struct Connection {
    /// The client's address.
    pub from: IpAddr,
    /// The client's uid, or why that is not known.
    pub owner: Result<u32, String>,
    /// The certificate whose key the client has proven.
    pub certificate: Arc<OnceLock<CertificateDer<'static>>>,
    /// Until it is, nothing that the client does helps it keep its place.
    trusted: Arc<AtomicBool>,
    /// None while a request is worked on.
    idle_since: Arc<Mutex<Option<Instant>>>,
    lapse: Arc<Mutex<Option<Lapse>>>,
    is_streaming: Arc<AtomicBool>,
}

/// Keeps a connection its place.
pub struct Busy(Connection);

/// Keeps a connection open however quiet it is. The holder bounds its own waits.
pub struct Streaming(Connection);

impl Connection {
    /// Of a stranger.
    pub fn new(from: IpAddr) -> Connection {
        Connection {
            from: from.to_canonical(),
            owner: Err("this listener does not ask".to_owned()),
            certificate: Arc::default(),
            trusted: Arc::default(),
            idle_since: Arc::new(Mutex::new(Some(Instant::now()))),
            lapse: Arc::default(),
            is_streaming: Arc::default(),
        }
    }

    /// Notes whether the client's latest request was authenticated.
    pub fn set_trusted(&self, trusted: bool) {
        self.trusted.store(trusted, Ordering::Relaxed);
    }

    /// A request is worked on.
    pub fn begin(&self) -> Option<Busy> {
        self.is_trusted().then(|| {
            *self.idle_since.lock() = None;
            Busy(self.clone())
        })
    }

    /// A long body is sent or received.
    pub fn stream(&self) -> Streaming {
        self.is_streaming.store(true, Ordering::Relaxed);
        Streaming(self.clone())
    }

    pub(super) fn is_streaming(&self) -> bool {
        self.is_streaming.load(Ordering::Relaxed)
    }

    /// Has the listener reset the connection once `lapse` is true.
    pub fn end_when(&self, lapse: Option<Lapse>) {
        *self.lapse.lock() = lapse;
    }

    pub(super) fn lapse(&self) -> Option<Lapse> {
        self.lapse.lock().clone()
    }

    pub(super) fn is_trusted(&self) -> bool {
        self.trusted.load(Ordering::Relaxed)
    }

    pub(super) fn idle_since(&self) -> Option<Instant> {
        (*self.idle_since.lock()).filter(|_| !self.is_streaming())
    }

    pub(super) fn note_write(&self) {
        if let Some(since) = &mut *self.idle_since.lock() {
            *since = Instant::now();
        }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        *self.0.idle_since.lock() = Some(Instant::now());
    }
}

impl Drop for Streaming {
    fn drop(&mut self) {
        self.0.note_write();
        self.0.is_streaming.store(false, Ordering::Relaxed);
    }
}
