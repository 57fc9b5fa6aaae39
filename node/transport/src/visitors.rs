//! TLS towards those who are not nodes: callers of the admin API, and NBD clients.
//!
//! The handshake proves only that a visitor holds the key of the certificate it shows, if it shows one. Whether that certificate counts
//! is the catalog's to say, by its [`fingerprint`]. So a refusal can give its reason, and revocation needs no lists.

use crate::certificates::ISSUED_MIN;
use crate::credentials::{CertificateFiles, Credentials};
use crate::identity::Identity;
use crate::trust::is_node;
use isthmus_engine::NodeId;
use parking_lot::Mutex;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme, SupportedCipherSuite,
};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// What a node shows to visitors. Clones share it.
#[derive(Clone, Debug)]
pub struct VisitorTls(Arc<Mutex<InForce>>);

#[derive(Debug)]
struct InForce {
    server: Arc<ServerConfig>,
    /// Trusts the cluster's authority.
    nodes: Arc<dyn ClientCertVerifier>,
}

impl VisitorTls {
    /// Shows the certificate in these files.
    ///
    /// # Errors
    /// The file, and what is wrong with it.
    pub fn load(files: &CertificateFiles) -> io::Result<VisitorTls> {
        let server = configuration(&Credentials::load(files)?)?;
        Ok(VisitorTls(Arc::new(Mutex::new(server))))
    }

    /// Shows another certificate to new connections.
    ///
    /// # Errors
    /// TLS can't be set up with it; the old certificate then stays.
    pub fn adopt(&self, identity: &Identity) -> io::Result<()> {
        *self.0.lock() = configuration(&identity.credentials)?;
        Ok(())
    }

    /// For one new connection.
    #[must_use]
    pub fn current(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.lock().server)
    }

    /// Whether the cluster's authority vouches for a node's certificate, so many seconds after 1970.
    ///
    /// # Errors
    /// What is wrong with it, in words.
    pub fn verify_node(
        &self,
        chain: &[CertificateDer<'_>],
        seconds: u64,
    ) -> Result<(), &'static str> {
        use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
        let (own, between) = chain.split_first().ok_or("is empty")?;
        let verifier = Arc::clone(&self.0.lock().nodes);
        let at = UnixTime::since_unix_epoch(Duration::from_secs(seconds).max(ISSUED_MIN));
        let verified = verifier.verify_client_cert(own, between, at);
        verified.map(drop).map_err(|error| match error {
            Error::InvalidCertificate(Expired | ExpiredContext { .. }) => "has expired",
            Error::InvalidCertificate(NotValidYet | NotValidYetContext { .. }) => {
                "is not valid yet"
            }
            _ => "was not issued by this cluster's authority",
        })
    }
}

/// Whether the first certificate claims to be this node's. [`VisitorTls::verify_node`] tells whether that is true.
#[must_use]
pub fn names_node(chain: &[CertificateDer<'_>], cluster: u64, node: NodeId) -> bool {
    is_node(chain, cluster, node)
}

/// SHA-256 of a certificate's DER form, or of a token.
#[must_use]
pub fn fingerprint(bytes: &[u8]) -> [u8; 32] {
    let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
    std::array::from_fn(|index| digest.as_ref()[index])
}

fn configuration(credentials: &Credentials) -> io::Result<InForce> {
    let mut provider = rustls::crypto::ring::default_provider();
    // TLS 1.2 can't renew its keys, so rustls closes an AES-GCM connection after 2^24 records: an hour of block I/O. ChaCha20 has no
    // such limit. TLS 1.3 renews them, and keeps the faster AES first.
    provider.cipher_suites.sort_by_key(|suite| {
        matches!(suite, SupportedCipherSuite::Tls12(it) if it.common.confidentiality_limit < u64::MAX)
    });
    let provider = Arc::new(provider);
    let roots = Arc::clone(&credentials.roots);
    let nodes = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
    let verifier = HoldsItsKey(provider.signature_verification_algorithms);
    let mut server = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .map_err(io::Error::other)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_single_cert(credentials.chain.clone(), credentials.key.clone_key())
        .map_err(io::Error::other)?;
    server.ignore_client_order = true;
    server.send_tls13_tickets = 0;
    server.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    Ok(InForce {
        server: Arc::new(server),
        nodes: nodes.build().map_err(io::Error::other)?,
    })
}

#[derive(Debug)]
struct HoldsItsKey(WebPkiSupportedAlgorithms);

impl ClientCertVerifier for HoldsItsKey {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _own: &CertificateDer<'_>,
        _between: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
