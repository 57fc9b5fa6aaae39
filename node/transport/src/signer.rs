//! Signs certificates with any authority's key, under that authority's exact name.
//!
//! rcgen lays a certificate out. But it reads only PKCS #8 keys, and it drops repeated parts of an issuer's name (`DC=example, DC=com`). So
//! the name is put in afterwards, and rustls signs.

use crate::x509::Certificate;
use rcgen::{CertificateParams, Issuer, KeyIdMethod, SignatureAlgorithm, SubjectPublicKeyInfo};
use rustls::SignatureScheme as Scheme;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use std::io;
use x509_parser::asn1_rs::{Any, FromDer};

const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;
/// The issuer comes after version, serial number and algorithm (RFC 5280, 4.1).
const ISSUER_FIELD: usize = 3;

/// A private key.
pub(crate) struct Signer {
    key: Box<dyn rustls::sign::Signer>,
    algorithm: &'static SignatureAlgorithm,
    /// Its SubjectPublicKeyInfo, as DER.
    pub(crate) public_key: Vec<u8>,
}

impl Signer {
    /// None if the text has no key of a supported kind.
    pub(crate) fn from_pem(pem: &[u8]) -> Option<Signer> {
        let key = PrivateKeyDer::from_pem_slice(pem).ok()?;
        let key = rustls::crypto::ring::sign::any_supported_type(&key).ok()?;
        let supported = [
            (
                Scheme::ECDSA_NISTP256_SHA256,
                &rcgen::PKCS_ECDSA_P256_SHA256,
            ),
            (
                Scheme::ECDSA_NISTP384_SHA384,
                &rcgen::PKCS_ECDSA_P384_SHA384,
            ),
            (Scheme::ED25519, &rcgen::PKCS_ED25519),
            (Scheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
        ];
        supported.into_iter().find_map(|(scheme, algorithm)| {
            Some(Signer {
                key: key.choose_scheme(&[scheme])?,
                algorithm,
                public_key: key.public_key()?.to_vec(),
            })
        })
    }

    /// A certificate for `public_key`, as DER. `own` is this key's certificate.
    pub(crate) fn sign(
        &self,
        own: &Certificate,
        mut parameters: CertificateParams,
        public_key: &[u8],
    ) -> io::Result<Vec<u8>> {
        let public_key = SubjectPublicKeyInfo::from_der(public_key)
            .map_err(|error| io::Error::other(format!("the public key is not usable: {error}")))?;
        let mut issuer = CertificateParams::default();
        if let Some(id) = &own.key_id {
            issuer.key_identifier_method = KeyIdMethod::PreSpecified(id.clone());
            parameters.use_authority_key_identifier_extension = true;
        }
        let draft = parameters.signed_by(&public_key, &Issuer::new(issuer, Blank(self.algorithm)));
        let draft = draft.map_err(io::Error::other)?;
        let parts = elements(draft.der())?;
        let mut fields = elements(parts[0])?;
        fields[ISSUER_FIELD] = &own.subject_der;
        let body = element(SEQUENCE, &fields);
        let signature = self.key.sign(&body).map_err(io::Error::other)?;
        let signature = element(BIT_STRING, &[&[0], &signature]);
        Ok(element(SEQUENCE, &[&body, parts[1], &signature]))
    }
}

/// Names the algorithm, and leaves the signature empty.
struct Blank(&'static SignatureAlgorithm);

impl rcgen::PublicKeyData for Blank {
    fn der_bytes(&self) -> &[u8] {
        &[]
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0
    }
}

impl rcgen::SigningKey for Blank {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}

/// The elements of a DER sequence, each with its header.
fn elements(sequence: &[u8]) -> io::Result<Vec<&[u8]>> {
    let mut rest = Any::from_der(sequence).map_err(io::Error::other)?.1.data;
    let mut found = Vec::new();
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).map_err(io::Error::other)?;
        found.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    Ok(found)
}

fn element(tag: u8, content: &[&[u8]]) -> Vec<u8> {
    let content = content.concat();
    let mut bytes = vec![tag];
    if content.len() < 0x80 {
        bytes.push(content.len() as u8);
    } else {
        let length = content.len().to_be_bytes();
        let length = &length[content.len().leading_zeros() as usize / 8..];
        bytes.push(0x80 | length.len() as u8);
        bytes.extend(length);
    }
    bytes.extend(content);
    bytes
}
