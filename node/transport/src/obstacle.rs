//! Why a handshake failed although something answered at a peer's address. Nothing of it is proven: it is for advice only.

use crate::quic::is_of_another_version;
use parking_lot::Mutex;
use quinn::{ConnectionError, TransportErrorCode};
use rustls::AlertDescription as Alert;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Longer than a round over all addresses of a peer: what was not met again by then is gone.
const REMEMBERED: Duration = Duration::from_secs(8);

/// What is in the way of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// By this node's clock, its certificate has expired or is not valid yet.
    OutOfDate,
    /// The certificate is of another node, or from another authority.
    Stranger,
    /// It speaks another version of the protocol.
    Version,
}

impl Obstacle {
    fn of(error: &ConnectionError) -> Option<Obstacle> {
        if is_of_another_version(error) {
            return Some(Obstacle::Version);
        }
        let ConnectionError::TransportError(error) = error else {
            return None;
        };
        let is = |alert: Alert| error.code == TransportErrorCode::crypto(alert.into());
        if is(Alert::CertificateExpired) {
            return Some(Obstacle::OutOfDate);
        }
        let strange = [Alert::BadCertificate, Alert::UnknownCA, Alert::DecryptError];
        strange.into_iter().any(is).then_some(Obstacle::Stranger)
    }
}

/// The last one on the way to a peer.
#[derive(Default)]
pub(crate) struct LastObstacle(Mutex<Option<(Obstacle, SocketAddr, Instant)>>);

impl LastObstacle {
    pub(crate) fn note(&self, address: SocketAddr, error: &ConnectionError) {
        if let Some(obstacle) = Obstacle::of(error) {
            *self.0.lock() = Some((obstacle, address, Instant::now()));
        }
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = None;
    }

    pub(crate) fn now(&self) -> Option<(Obstacle, SocketAddr)> {
        let (obstacle, address, met) = (*self.0.lock())?;
        (met.elapsed() < REMEMBERED).then_some((obstacle, address))
    }
}
