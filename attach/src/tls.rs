//! The certificate that an attachment shows to other nodes, and the authority by which it knows them.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A node's PEM files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsFiles {
    /// The authorities that it trusts.
    pub authority: PathBuf,
    /// Its certificate, and any intermediates.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

impl TlsFiles {
    /// A session with the server of this name. The files are read each time: certificates are renewed, and the authority rotates.
    ///
    /// # Errors
    /// A file is missing or unusable.
    pub fn session(&self, server: &str) -> io::Result<ClientConnection> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&self.authority)?);
        let key =
            PrivateKeyDer::from_pem_file(&self.key).map_err(|error| unusable(&self.key, error))?;
        let config =
            ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_safe_default_protocol_versions()
                .map_err(io::Error::other)?
                .with_root_certificates(roots)
                .with_client_auth_cert(certificates(&self.certificate)?, key)
                .map_err(|error| unusable(&self.key, error))?;
        let name = ServerName::try_from(server.to_owned()).map_err(io::Error::other)?;
        ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)
    }
}

fn certificates(file: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect)
        .map_err(|error| unusable(file, error))
}

fn unusable(file: &Path, error: impl Display) -> io::Error {
    io::Error::other(format!("can't use {}: {error}", file.display()))
}
