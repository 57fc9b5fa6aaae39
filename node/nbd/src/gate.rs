//! The seam for clients over TLS: the server proves who they are, and its owner says what they may open.

use crate::connection::Connection;
use crate::export::Exports;
use crate::future::BoxFuture;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use std::net::IpAddr;
use std::sync::Arc;

/// Decides on clients that come over TLS.
pub trait Gate: Send + Sync + 'static {
    /// For one new connection.
    fn tls(&self) -> Arc<ServerConfig>;

    /// A TLS handshake has failed.
    fn failed(&self, from: IpAddr, error: &rustls::Error);

    /// Lets a client in, or says why not, in words for its user. The future may be dropped at any time.
    fn admit(&self, visitor: Visitor) -> BoxFuture<'_, Result<Admitted, String>>;
}

/// A client whose TLS handshake is done.
pub struct Visitor {
    /// Its address.
    pub from: IpAddr,
    /// What it has shown; may be nothing. It has the key of the first certificate.
    pub chain: Vec<CertificateDer<'static>>,
    /// To close when it may no longer stay.
    pub connection: Connection,
    /// All that the server offers.
    pub exports: Arc<dyn Exports>,
}

/// A client that is let in.
pub struct Admitted {
    /// Who it is, for people.
    pub holder: String,
    /// What it is offered. Dropped when its connection is over.
    pub exports: Arc<dyn Exports>,
}
