//! What a node shows and trusts: its name, its PEM files, and how they are loaded.

use isthmus_engine::NodeId;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Many times a system's whole bundle of authorities.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The name by which a node's certificate is known.
pub(crate) fn node_name(cluster: u64, node: NodeId) -> String {
    format!("n{}.{cluster:016x}.isthmus", node.0)
}

/// The files by which a node proves itself and checks others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The cluster authority's certificate.
    pub authority: PathBuf,
    /// The node's certificate.
    pub certificate: PathBuf,
    /// The node's private key.
    pub key: PathBuf,
}

impl CertificateFiles {
    /// The files of the node `name` as [`crate::Authority::issue`] names them in `folder`.
    #[must_use]
    pub fn in_folder(folder: &Path, name: &str) -> CertificateFiles {
        CertificateFiles {
            authority: folder.join("ca.pem"),
            certificate: folder.join(format!("{name}.pem")),
            key: folder.join(format!("{name}-key.pem")),
        }
    }
}

/// What a node's files held when they were read.
#[derive(Clone, PartialEq, Eq)]
pub struct Contents {
    /// Of the authority's file.
    pub authority: Vec<u8>,
    /// Of the certificate's.
    pub certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Contents {
    /// Reads the files.
    ///
    /// # Errors
    /// The file, and why it can't be read.
    pub fn read(files: &CertificateFiles) -> io::Result<Contents> {
        Ok(Contents {
            authority: read(&files.authority)?,
            certificate: read(&files.certificate)?,
            key: read(&files.key)?,
        })
    }
}

/// What a node shows and trusts, as loaded from its files.
pub(crate) struct Credentials {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) roots: Arc<RootCertStore>,
    /// The certificates of those roots.
    pub(crate) authorities: Vec<CertificateDer<'static>>,
}

impl Credentials {
    /// Loads the files; each error names its file.
    pub(crate) fn load(files: &CertificateFiles) -> io::Result<Credentials> {
        Credentials::parse(files, &Contents::read(files)?)
    }

    pub(crate) fn parse(files: &CertificateFiles, contents: &Contents) -> io::Result<Credentials> {
        let mut roots = RootCertStore::empty();
        let authorities = certificates(&files.authority, &contents.authority)?;
        for certificate in &authorities {
            roots
                .add(certificate.clone())
                .map_err(|error| invalid(&files.authority, &error))?;
        }
        let chain = certificates(&files.certificate, &contents.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key)
            .map_err(|error| invalid(&files.key, &error))?;
        Ok(Credentials {
            chain,
            key,
            roots: Arc::new(roots),
            authorities,
        })
    }
}

pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let bounded = || {
        // A pipe could block for ever.
        let found = fs::metadata(path)?;
        if !found.is_file() || found.len() > FILE_BYTES_MAX {
            let why = "is not a regular file of at most 4 MiB";
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        fs::read(path)
    };
    bounded().map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

fn certificates(path: &Path, text: &[u8]) -> io::Result<Vec<CertificateDer<'static>>> {
    let found: Vec<_> = CertificateDer::pem_slice_iter(text)
        .collect::<Result<_, _>>()
        .map_err(|error| invalid(path, &error))?;
    if found.is_empty() {
        return Err(invalid(
            path,
            &"holds no certificate: it must be PEM, saved as ASCII",
        ));
    }
    Ok(found)
}

pub(crate) fn invalid(path: &Path, error: &dyn std::fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("{}: {error}", path.display()),
    )
}
