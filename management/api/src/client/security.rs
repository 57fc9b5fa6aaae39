//! What HTTPS needs: whom the client trusts, and how it proves who it is.
//!
//! A [`Security`] that holds a secret always verifies the server: no constructor makes another.

use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use ureq::tls::{Certificate, ClientCert, PrivateKey, TlsConfig};

/// Names the authority's file, for programs that have no other setting for it.
pub const AUTHORITY_VARIABLE: &str = "ISTHMUS_AUTHORITY";

const FILE_BYTES_MAX: u64 = 1 << 20;
const TOKEN_BYTES_MAX: usize = 1024;

/// How a client proves who it is.
#[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Proof {
    /// A token's text.
    Token(String),
    /// PEM files.
    Certificate {
        /// The certificate's.
        file: PathBuf,
        /// Its key's.
        key: PathBuf,
    },
}

impl Proof {
    /// The token in `ISTHMUS_TOKEN`, or else in the file that `ISTHMUS_TOKEN_FILE` names.
    ///
    /// # Errors
    /// The file can't be read.
    pub fn from_environment() -> Result<Option<Proof>, String> {
        let token = match (variable("ISTHMUS_TOKEN"), variable("ISTHMUS_TOKEN_FILE")) {
            (Some(token), _) => token,
            (None, Some(file)) => read_text(Path::new(&file))?,
            (None, None) => return Ok(None),
        };
        Ok(Some(Proof::Token(token.trim().to_owned())))
    }
}

/// The settings for `https://` addresses.
#[derive(Clone)]
pub struct Security {
    pub(super) tls: TlsConfig,
    pub(super) token: Option<String>,
}

impl Security {
    /// Trusts the certificates in the PEM text `authority`, and no others.
    ///
    /// # Errors
    /// What is wrong with either, for the user.
    pub fn new(authority: &str, proof: Option<&Proof>) -> Result<Security, String> {
        let roots = certificates(authority, "the authority's file")?;
        let (token, own) = match proof {
            None => (None, None),
            Some(Proof::Token(token)) => (Some(checked(token)?), None),
            Some(Proof::Certificate { file, key }) => (None, Some(own_certificate(file, key)?)),
        };
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(default_provider()))
            .root_certs(converted(&roots).into())
            .client_cert(own)
            .build();
        Ok(Security { tls, token })
    }

    /// Trusts any server and proves nothing: for fetching an authority whose fingerprint is then compared.
    #[must_use]
    pub fn unverified() -> Security {
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(default_provider()))
            .disable_verification(true)
            .build();
        Security { tls, token: None }
    }

    pub(super) fn from_environment() -> Result<Security, String> {
        match (variable(AUTHORITY_VARIABLE), Proof::from_environment()?) {
            (Some(file), Some(proof)) => Security::new(&read_text(Path::new(&file))?, Some(&proof)),
            _ => Err(format!(
                "an https address needs an authority and a token: set {AUTHORITY_VARIABLE} to the \
                 cluster's ca.pem, and ISTHMUS_TOKEN_FILE or ISTHMUS_TOKEN"
            )),
        }
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Security").finish_non_exhaustive()
    }
}

/// The first MiB of a file that holds a token or PEM.
///
/// # Errors
/// The file, and why it can't be read.
pub fn read_text(file: &Path) -> Result<String, String> {
    let mut text = String::new();
    std::fs::File::open(file)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_string(&mut text))
        .map_err(|error| format!("can't read {}: {error}", file.display()))?;
    Ok(text)
}

/// An HTTPS address as people type it. The scheme and the port 9443 may be left out.
///
/// # Errors
/// What is wrong with it, for the user.
pub fn https_url(text: &str) -> Result<String, &'static str> {
    if text.starts_with("http://") {
        return Err("a token is never sent over plain HTTP: use https://HOST:9443");
    }
    let host = text
        .strip_prefix("https://")
        .unwrap_or(text)
        .trim_end_matches('/');
    let is_plain = |it: char| it.is_ascii_alphanumeric() || ".-_:[]".contains(it);
    if host.is_empty() || !host.chars().all(is_plain) {
        return Err("use https://HOST:PORT");
    }
    let has_port = host.contains(':') && !host.ends_with(']');
    Ok(format!(
        "https://{host}{}",
        if has_port { "" } else { ":9443" }
    ))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|it| !it.is_empty())
}

fn checked(token: &str) -> Result<String, String> {
    let is_a_word = token.bytes().all(|byte| byte.is_ascii_graphic());
    if is_a_word && (1..=TOKEN_BYTES_MAX).contains(&token.len()) {
        return Ok(token.to_owned());
    }
    Err("the token is empty or malformed: use the line that domain-ctl create token printed".into())
}

fn own_certificate(file: &Path, key: &Path) -> Result<ClientCert, String> {
    let chain = certificates(&read_text(file)?, &file.display().to_string())?;
    let pem = read_text(key)?.into_bytes();
    let (file, key) = (file.display(), key.display());
    let (Ok(der), Ok(own)) = (
        PrivateKeyDer::from_pem_slice(&pem),
        PrivateKey::from_pem(&pem),
    ) else {
        return Err(format!(
            "{key} holds no unencrypted private key in PEM format"
        ));
    };
    // ureq would panic at a pair that does not fit.
    CertifiedKey::from_der(chain.clone(), der, &default_provider())
        .map_err(|error| format!("{key} is not usable as the key of {file}: {error}"))?;
    Ok(ClientCert::new_with_certs(&converted(&chain), own))
}

fn certificates(pem: &str, source: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let found = found.ok().filter(|it| !it.is_empty());
    found.ok_or_else(|| format!("{source} holds no certificate in PEM format"))
}

fn converted(all: &[CertificateDer<'_>]) -> Vec<Certificate<'static>> {
    all.iter()
        .map(|it| Certificate::from_der(it).to_owned())
        .collect()
}
