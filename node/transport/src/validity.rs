//! From when to when a certificate is valid, and by which time certificates are judged.

use crate::credentials::{CertificateFiles, Credentials};
use rustls::CertificateError::{ExpiredContext, NotValidYetContext};
use rustls::Error::InvalidCertificate;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::time_provider::TimeProvider;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

/// 1975-01-01, when the certificates of the first release begin.
const RELEASED_BEGIN_SECONDS: u64 = 157_766_400;
/// The year 10000, which no certificate can name.
const NEVER_SECONDS: u64 = 253_402_300_800;

/// When a node's certificate, and those between it and the authority, are all valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first second, counted from 1970.
    pub begin_seconds: u64,
    /// The last one.
    pub end_seconds: u64,
}

impl Validity {
    /// That of the node with these files.
    ///
    /// # Errors
    /// The file, and what is wrong with it.
    pub fn read(files: &CertificateFiles) -> io::Result<Validity> {
        Validity::of(&Credentials::load(files)?)
    }

    /// Asks the verifier that peers use, which names the bound that a time is beyond: a second parser could disagree with it.
    pub(crate) fn of(credentials: &Credentials) -> io::Result<Validity> {
        let chain = &credentials.chain;
        let (own, between) = chain.split_first().ok_or(io::ErrorKind::InvalidData)?;
        let verifier = verifier(credentials)?;
        let verify = |seconds| verifier.verify_client_cert(own, between, time(seconds));
        let (mut begin_seconds, mut end_seconds) = (0, NEVER_SECONDS);
        // Each certificate may narrow it once.
        for _ in chain {
            if let Err(InvalidCertificate(NotValidYetContext { not_before, .. })) =
                verify(begin_seconds)
            {
                begin_seconds = not_before.as_secs();
            }
            if let Err(InvalidCertificate(ExpiredContext { not_after, .. })) = verify(end_seconds) {
                end_seconds = not_after.as_secs();
            }
        }
        Ok(Validity {
            begin_seconds,
            end_seconds,
        })
    }
}

/// Judges a chain as a node with these credentials would at that time.
pub(crate) fn verify_at(
    credentials: &Credentials,
    chain: &[CertificateDer<'_>],
    seconds: u64,
) -> io::Result<()> {
    let (own, between) = chain.split_first().ok_or(io::ErrorKind::InvalidData)?;
    let at = time(seconds.max(RELEASED_BEGIN_SECONDS));
    let verified = verifier(credentials)?.verify_client_cert(own, between, at);
    verified.map(drop).map_err(io::Error::other)
}

fn verifier(credentials: &Credentials) -> io::Result<Arc<dyn ClientCertVerifier>> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    WebPkiClientVerifier::builder_with_provider(Arc::clone(&credentials.roots), provider)
        .build()
        .map_err(io::Error::other)
}

/// The cluster's time, or the wall clock while there is none; but never before the node's own certificate begins: a machine without a
/// battery boots in 1970. A later time lets in nothing that has expired.
#[derive(Debug)]
pub(crate) struct Clock {
    pub(crate) own: Validity,
    pub(crate) agreed_seconds: Arc<AtomicU64>,
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        let wall = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let earliest = self.own.begin_seconds.max(RELEASED_BEGIN_SECONDS);
        let now = match self.agreed_seconds.load(Ordering::Relaxed) {
            0 => wall.as_secs(),
            agreed => agreed,
        };
        Some(time(now.max(earliest)))
    }
}

fn time(seconds: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}
