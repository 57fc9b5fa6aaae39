//! Short names of keys.

use isthmus_api::credentials::sha256;
use isthmus_transport::Certificate;

/// Names a certificate's key. Authorities are compared by this, since one may have several certificates.
pub fn key_id(certificate: &Certificate) -> String {
    id_of(&certificate.public_key)
}

/// The id of a public key.
pub fn id_of(public_key: &[u8]) -> String {
    format!("{:.32}", sha256(public_key))
}
