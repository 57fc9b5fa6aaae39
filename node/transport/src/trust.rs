//! Mutual TLS 1.3 within one cluster: what is shown, what is trusted, and who it is at the other end.

use crate::credentials::{CertificateFiles, Credentials, node_name};
use crate::suitability;
use crate::validity::{Clock, Validity};
use crate::verifier::{OfClients, OfServers};
use crate::wire::PROTOCOL;
use crate::x509::Certificate;
use isthmus_engine::NodeId;
use rustls::CertificateError::{BadSignature, UnknownIssuer};
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, ClientConfig, ServerConfig};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// For both ends of a connection.
pub(crate) struct Configurations {
    pub(crate) server: ServerConfig,
    pub(crate) client: ClientConfig,
    pub(crate) validity: Validity,
}

/// Whether a node can prove with these files that it is this one: what [`crate::Transport`] begins with.
///
/// # Errors
/// The file, and what is wrong with it.
pub fn check_identity(files: &CertificateFiles, cluster: u64, node: NodeId) -> io::Result<()> {
    identity(files, cluster, node).map(drop)
}

/// What a node shows and trusts, by its files.
pub(crate) fn identity(
    files: &CertificateFiles,
    cluster: u64,
    node: NodeId,
) -> io::Result<Configurations> {
    checked(files, &Credentials::load(files)?, cluster, node)
}

/// The same, by what was read from them.
pub(crate) fn checked(
    files: &CertificateFiles,
    credentials: &Credentials,
    cluster: u64,
    node: NodeId,
) -> io::Result<Configurations> {
    let subject = node_name(cluster, node);
    let wrong = |path: &Path, why: String| {
        let text = format!("{}: {why}", path.display());
        io::Error::new(io::ErrorKind::InvalidData, text)
    };
    if !names(&credentials.chain, &subject) {
        let why = format!("is not the certificate of {subject}");
        return Err(wrong(&files.certificate, why));
    }
    let failure = match refusal(credentials, &subject)? {
        None => match configurations(credentials) {
            Ok(configurations) => return Ok(configurations),
            Err(error) => {
                let why = format!("does not match {}: {error}", files.certificate.display());
                wrong(&files.key, why)
            }
        },
        Some(rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature)) => {
            let authority = files.authority.display();
            wrong(
                &files.certificate,
                format!("was not issued by the authority of {authority}"),
            )
        }
        Some(error) => wrong(&files.certificate, format!("is refused by TLS: {error}")),
    };
    let parsed = |all: &[CertificateDer<'_>]| {
        Vec::from_iter(all.iter().filter_map(|it| Certificate::parse(it)))
    };
    suitability::check_chain(
        &parsed(&credentials.chain),
        &parsed(&credentials.authorities),
    )
    .map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, cause))?;
    Err(failure)
}

/// Why TLS refuses the certificate, if it does. How long it is valid is for those to judge who are shown it: a clock may be wrong.
fn refusal(credentials: &Credentials, subject: &str) -> io::Result<Option<rustls::Error>> {
    let Some((own, between)) = credentials.chain.split_first() else {
        return Ok(Some(rustls::Error::NoCertificatesPresented));
    };
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let roots = Arc::clone(&credentials.roots);
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider)
        .build()
        .map_err(io::Error::other)?;
    let name = ServerName::try_from(subject).map_err(io::Error::other)?;
    let verified = verifier.verify_server_cert(own, between, &name, &[], UnixTime::now());
    Ok(match verified {
        Ok(_)
        | Err(rustls::Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        )) => None,
        Err(error) => Some(error),
    })
}

/// Each end shows its certificate, and trusts the cluster's authority alone.
pub(crate) fn configurations(credentials: &Credentials) -> io::Result<Configurations> {
    configurations_with(credentials, &rustls::crypto::ring::default_provider())
}

pub(crate) fn configurations_with(
    credentials: &Credentials,
    provider: &CryptoProvider,
) -> io::Result<Configurations> {
    let provider = Arc::new(provider.clone());
    let verifier = WebPkiClientVerifier::builder_with_provider(
        Arc::clone(&credentials.roots),
        Arc::clone(&provider),
    )
    .build()
    .map_err(io::Error::other)?;
    let roots = Arc::clone(&credentials.roots);
    let of_servers = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider))
        .build()
        .map_err(io::Error::other)?;
    let validity = Validity::of(credentials)?;
    let clock = || {
        Arc::new(Clock {
            own: validity,
            agreed_seconds: Arc::default(),
        })
    };
    let mut server = ServerConfig::builder_with_details(Arc::clone(&provider), clock())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(io::Error::other)?
        .with_client_cert_verifier(Arc::new(OfClients(verifier)))
        .with_single_cert(credentials.chain.clone(), credentials.key.clone_key())
        .map_err(io::Error::other)?;
    server.alpn_protocols = vec![PROTOCOL.to_vec()];
    // Each session is proven anew: no tickets.
    server.send_tls13_tickets = 0;
    server.enable_secret_extraction = true;
    let mut client = ClientConfig::builder_with_details(provider, clock())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(OfServers(of_servers)))
        .with_client_auth_cert(credentials.chain.clone(), credentials.key.clone_key())
        .map_err(io::Error::other)?;
    client.alpn_protocols = vec![PROTOCOL.to_vec()];
    client.resumption = Resumption::disabled();
    client.enable_secret_extraction = true;
    Ok(Configurations {
        server,
        client,
        validity,
    })
}

/// Whether a certificate chain, which TLS has verified, is that of `node`.
pub(crate) fn is_node(chain: &[CertificateDer<'_>], cluster: u64, node: NodeId) -> bool {
    names(chain, &node_name(cluster, node))
}

/// Whether the first certificate is for this name.
pub(crate) fn names(chain: &[CertificateDer<'_>], subject: &str) -> bool {
    let Ok(name) = ServerName::try_from(subject) else {
        return false;
    };
    chain
        .first()
        .and_then(|certificate| ParsedCertificate::try_from(certificate).ok())
        .is_some_and(|certificate| verify_server_name(&certificate, &name).is_ok())
}
