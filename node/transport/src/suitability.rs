//! Why a company's certificate authority can't be used: its algorithms, or its name constraints.
//!
//! rustls alone decides whether a certificate counts. This only predicts and explains its refusals.

use crate::credentials::node_name;
use crate::x509::Certificate;
use isthmus_engine::NodeId;
use std::net::IpAddr;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::parse_x509_certificate;
use x509_parser::public_key::PublicKey;

const SUPPORTED_KEYS: &str = "RSA (2048 to 8192 bits), P-256, P-384 or Ed25519";
const USE_INTERMEDIATE: &str = "and give that intermediate as the authority";

/// The cause, and what to do about it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unsuitable(String);

/// Checks that at least one of these authorities could issue certificates to the nodes of a cluster.
///
/// # Errors
/// Why the first can't.
pub fn check_authorities(known: &[Certificate], cluster: u64) -> Result<(), Unsuitable> {
    let identity = [node_name(cluster, NodeId(1))];
    let authorities = known.iter().filter(|it| it.is_authority);
    let checks = authorities.map(|it| it.check_issuer(&identity));
    checks
        .reduce(|first, next| first.or_else(|why| next.map_err(|_| why)))
        .unwrap_or(Ok(()))
}

/// Follows a node's chain up to a trusted authority, by names alone.
///
/// # Errors
/// The first thing on the way that TLS refuses.
pub(crate) fn check_chain(
    chain: &[Certificate],
    trusted: &[Certificate],
) -> Result<(), Unsuitable> {
    let Some(own) = chain.first() else {
        return Ok(());
    };
    own.check_key()?;
    let mut last = own;
    for _ in chain {
        let Some(issuer) = trusted
            .iter()
            .chain(chain)
            .find(|it| last.names_as_issuer(it))
        else {
            break;
        };
        issuer.check_issuer(&own.names)?;
        last.check_signature()?;
        if trusted.contains(issuer) {
            break;
        }
        last = issuer;
    }
    Ok(())
}

impl Certificate {
    /// Whether its name constraints let it issue a certificate for this host name or address.
    #[must_use]
    pub fn permits(&self, host: &str) -> bool {
        let Some(parsed) = self.parsed() else {
            return true;
        };
        let Some([permitted, excluded]) = constraints(&parsed) else {
            return true;
        };
        let verdicts = |subtrees: &[GeneralSubtree<'_>]| {
            Vec::from_iter(subtrees.iter().filter_map(|it| covers(&it.base, host)))
        };
        let permitted = verdicts(permitted);
        (permitted.is_empty() || permitted.contains(&true)) && !verdicts(excluded).contains(&true)
    }

    /// Checks that TLS would accept what this authority issues for these names.
    ///
    /// # Errors
    /// Its key, or its name constraints.
    pub fn check_issuer(&self, names: &[String]) -> Result<(), Unsuitable> {
        self.check_key()?;
        let (subject, parsed) = (&self.subject, self.parsed());
        let mut subtrees = parsed.iter().filter_map(constraints).flatten().flatten();
        if subtrees.any(|it| matches!(it.base, GeneralName::DirectoryName(_))) {
            return Err(Unsuitable(format!(
                "the authority {subject:.200} has name constraints on directory names (dirName), which the TLS library does not support: have it sign an intermediate that constrains only DNS names and addresses, {USE_INTERMEDIATE}"
            )));
        }
        let Some(name) = names.iter().find(|name| !self.permits(name)) else {
            return Ok(());
        };
        let cure = match name.ends_with(".isthmus") {
            true => {
                "every node's certificate needs such a name, so use an authority that permits the DNS domain isthmus (permitted;DNS:isthmus), or let the cluster make its own"
            }
            false => "leave that name out, or use an authority that permits it",
        };
        Err(Unsuitable(format!(
            "the name constraints of the authority {subject:.200} do not permit {name}: {cure}"
        )))
    }

    /// Whether it gives the subject of `issuer` as its issuer.
    #[must_use]
    pub fn names_as_issuer(&self, issuer: &Certificate) -> bool {
        (self.parsed()).is_some_and(|it| it.issuer().as_raw() == issuer.subject_der)
    }

    pub(crate) fn check_key(&self) -> Result<(), Unsuitable> {
        let Some(kind) = self.parsed().and_then(|it| unsupported_key(&it)) else {
            return Ok(());
        };
        let cure = match self.is_authority {
            true => format!(
                "have it sign an intermediate whose key is {SUPPORTED_KEYS}, {USE_INTERMEDIATE}"
            ),
            false => format!("use a key that is {SUPPORTED_KEYS}"),
        };
        Err(Unsuitable(format!(
            "the key of {:.200} is {kind}, which the TLS library does not support: {cure}",
            self.subject
        )))
    }

    fn check_signature(&self) -> Result<(), Unsuitable> {
        let algorithm = self
            .parsed()
            .map(|it| it.signature_algorithm.oid().to_id_string());
        let algorithm = match algorithm.as_deref() {
            Some("1.2.840.113549.1.1.5" | "1.2.840.10045.4.1") => "SHA-1",
            Some("1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1") => "SHA-224",
            Some("1.2.840.10045.4.3.4") => "ECDSA and SHA-512",
            _ => return Ok(()),
        };
        Err(Unsuitable(format!(
            "the certificate of {:.200} is signed with {algorithm}, which the TLS library does not support: have it signed with SHA-256 or SHA-384",
            self.subject
        )))
    }

    fn parsed(&self) -> Option<X509Certificate<'_>> {
        Some(parse_x509_certificate(&self.der).ok()?.1)
    }
}

/// The kind of a certificate's key, if ring can't verify with it.
fn unsupported_key(certificate: &X509Certificate<'_>) -> Option<String> {
    let key = certificate.public_key();
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        let bits = rsa.modulus.iter().skip_while(|byte| **byte == 0).count() * 8;
        return (!(2048..=8192).contains(&bits)).then(|| format!("RSA with {bits} bits"));
    }
    let curve = (key.algorithm.parameters.as_ref()).and_then(|it| it.as_oid().ok());
    let id = curve.as_ref().unwrap_or(key.algorithm.oid()).to_id_string();
    Some(match id.as_str() {
        // P-256, P-384, Ed25519.
        "1.2.840.10045.3.1.7" | "1.3.132.0.34" | "1.3.101.112" => return None,
        "1.3.132.0.35" => "P-521 (secp521r1)".to_owned(),
        "1.3.101.113" => "Ed448".to_owned(),
        "1.2.840.113549.1.1.10" => "RSA-PSS".to_owned(),
        _ => format!("of the kind {id}"),
    })
}

/// The permitted subtrees, and the excluded ones.
fn constraints<'a>(certificate: &'a X509Certificate<'_>) -> Option<[&'a [GeneralSubtree<'a>]; 2]> {
    let NameConstraints {
        permitted_subtrees,
        excluded_subtrees,
    } = certificate.name_constraints().ok()??.value;
    Some([permitted_subtrees, excluded_subtrees].map(|it| it.as_deref().unwrap_or_default()))
}

/// Whether a subtree contains a host (RFC 5280, 4.2.1.10); none if it is about another type of name.
fn covers(subtree: &GeneralName<'_>, host: &str) -> Option<bool> {
    match (subtree, host.parse::<IpAddr>()) {
        (GeneralName::DNSName(domain), Err(_)) => {
            let domain = domain.to_ascii_lowercase();
            let is_open = domain.is_empty() || domain.starts_with('.');
            let rest = host.strip_suffix(&domain);
            Some(rest.is_some_and(|rest| is_open || rest.is_empty() || rest.ends_with('.')))
        }
        (GeneralName::IPAddress(range), Ok(address)) => {
            let address = match address {
                IpAddr::V4(it) => it.octets().to_vec(),
                IpAddr::V6(it) => it.octets().to_vec(),
            };
            let (network, mask) = range.split_at(range.len() / 2);
            let mut bytes = address.iter().zip(network).zip(mask);
            Some(
                network.len() == address.len()
                    && bytes.all(|((one, other), mask)| (one ^ other) & mask == 0),
            )
        }
        _ => None,
    }
}
