//! A cluster's certificate authority as clients get it: a bundle of certificates in PEM.

use crate::credentials::sha256;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// One certificate of a bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// This certificate and nothing else.
    pub pem: String,
    /// The [`sha256`] of its DER form.
    pub fingerprint: String,
}

/// Each certificate in the text, once. Everything else, such as a key, is left out.
#[must_use]
pub fn anchors(bundle: &str) -> Vec<Anchor> {
    let mut found: Vec<Anchor> = Vec::new();
    for block in bundle.split(BEGIN).skip(1) {
        let Some((base64, _)) = block.split_once(END).filter(|it| !it.0.contains('-')) else {
            continue;
        };
        let pem = format!("{BEGIN}{base64}{END}\n");
        if let Ok(der) = CertificateDer::from_pem_slice(pem.as_bytes()) {
            let fingerprint = sha256(&der);
            if found.iter().all(|it| it.fingerprint != fingerprint) {
                found.push(Anchor { pem, fingerprint });
            }
        }
    }
    found
}

/// The same as one text.
#[must_use]
pub fn only_certificates(bundle: &str) -> String {
    anchors(bundle).into_iter().map(|it| it.pem).collect()
}
