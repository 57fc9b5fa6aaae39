//! What a certificate says. Whether a peer's certificate counts is decided by rustls alone.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::io;
use std::net::IpAddr;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::parse_x509_certificate;

/// Our certificates are valid from 1970, so their serial number tells when they were issued: this mark, the seconds since 1970 (u64,
/// big-endian), and eight random bytes.
pub(crate) const SERIAL_MARK: &[u8] = b"ISTH";

/// A parsed certificate. Times are seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Its DER form.
    pub der: Vec<u8>,
    /// Its subject, for people.
    pub subject: String,
    /// Its host names, in lower case, and its addresses.
    pub names: Vec<String>,
    /// Its SubjectPublicKeyInfo, as DER.
    pub public_key: Vec<u8>,
    /// The first second of its validity.
    pub begin_seconds: u64,
    /// The last one.
    pub end_seconds: u64,
    /// When it was issued; known only if [`crate::Authority`] did that.
    pub issued_seconds: Option<u64>,
    /// Whether it may sign certificates.
    pub is_authority: bool,
    pub(crate) subject_der: Vec<u8>,
    pub(crate) key_id: Option<Vec<u8>>,
}

impl Certificate {
    /// The certificates in a PEM text: at least one. Anything else in it is passed over.
    ///
    /// # Errors
    /// There is none, or one is damaged.
    pub fn all_in(pem: &[u8]) -> io::Result<Vec<Certificate>> {
        let mut found = Vec::new();
        for der in CertificateDer::pem_slice_iter(pem) {
            let parsed = der.ok().and_then(|der| Certificate::parse(&der));
            found.push(parsed.ok_or_else(|| io::Error::other("holds a damaged certificate"))?);
        }
        if found.is_empty() {
            return Err(io::Error::other(
                "holds no certificate: it must be PEM, saved as ASCII",
            ));
        }
        Ok(found)
    }

    pub(crate) fn parse(der: &[u8]) -> Option<Certificate> {
        let (_, parsed) = parse_x509_certificate(der).ok()?;
        let (mut names, mut key_id, mut is_authority) = (Vec::new(), None, parsed.is_ca());
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectAlternativeName(all) => {
                    names.extend(all.general_names.iter().filter_map(host))
                }
                ParsedExtension::SubjectKeyIdentifier(id) => key_id = Some(id.0.to_vec()),
                ParsedExtension::KeyUsage(usage) => is_authority &= usage.key_cert_sign(),
                _ => {}
            }
        }
        let issued = parsed.raw_serial().strip_prefix(SERIAL_MARK);
        Some(Certificate {
            der: der.to_vec(),
            subject: parsed.subject().to_string(),
            names,
            public_key: parsed.public_key().raw.to_vec(),
            begin_seconds: u64::try_from(parsed.validity().not_before.timestamp()).unwrap_or(0),
            end_seconds: u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0),
            issued_seconds: issued.and_then(|rest| Some(u64::from_be_bytes(*rest.first_chunk()?))),
            is_authority,
            subject_der: parsed.subject().as_raw().to_vec(),
            key_id,
        })
    }

    /// Its PEM form.
    #[must_use]
    pub fn pem(&self) -> String {
        to_pem(&self.der)
    }

    /// The SHA-256 of its DER form, in hex.
    #[must_use]
    pub fn sha256(&self) -> String {
        let digest = ring::digest::digest(&ring::digest::SHA256, &self.der);
        digest
            .as_ref()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect()
    }

    /// Whether `issuer` has signed it.
    #[must_use]
    pub fn is_signed_by(&self, issuer: &Certificate) -> bool {
        let (Ok((_, own)), Ok((_, other))) = (
            parse_x509_certificate(&self.der),
            parse_x509_certificate(&issuer.der),
        ) else {
            return false;
        };
        own.issuer().as_raw() == issuer.subject_der
            && own.verify_signature(Some(other.public_key())).is_ok()
    }

    /// Its issuer, that one's issuer, and so on, as far as they are among `known`. Of two that fit, the one that lasts longer.
    #[must_use]
    pub fn ancestors<'a>(&self, known: &'a [Certificate]) -> Vec<&'a Certificate> {
        let mut found: Vec<&Certificate> = Vec::new();
        for _ in known {
            let last = found.last().copied().unwrap_or(self);
            let issuers = known
                .iter()
                .filter(|it| it.public_key != last.public_key && last.is_signed_by(it));
            let Some(next) = issuers.max_by_key(|it| it.end_seconds) else {
                break;
            };
            found.push(next);
        }
        found
    }
}

pub(crate) fn to_pem(der: &[u8]) -> String {
    let unix = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", der), unix)
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => {
            let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}
