//! Whether a token or certificate counts. The admin API and NBD over TLS both ask here.

use ipnet::IpNet;
use isthmus_api::timestamp;
use isthmus_catalog::{Catalog, Credential, CredentialKind, Fingerprint};
use isthmus_transport::visitors::fingerprint;
use isthmusd_data_path::clock::corrected_ms;
use std::net::IpAddr;

/// A credential as a visitor presented it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Presented {
    /// How.
    pub kind: CredentialKind,
    /// Which.
    pub fingerprint: Fingerprint,
    /// From where.
    pub from: IpAddr,
}

/// Why a visitor is refused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Denied {
    /// The credential's holder, if the cluster knows it.
    pub holder: Option<String>,
    /// Where the visitor came from.
    pub from: IpAddr,
    /// In words.
    pub why: String,
}

impl Presented {
    /// From a token's text, or from the DER form of a certificate whose key TLS has proven.
    #[must_use]
    pub fn new(kind: CredentialKind, bytes: &[u8], from: IpAddr) -> Presented {
        Presented {
            kind,
            fingerprint: Fingerprint(fingerprint(bytes)),
            from: from.to_canonical(),
        }
    }

    /// What it allows now.
    ///
    /// # Errors
    /// It is unknown, revoked, expired, or used from the wrong network.
    pub fn judge<'a>(&self, catalog: &'a Catalog) -> Result<&'a Credential, Denied> {
        let Presented {
            kind,
            fingerprint,
            from,
        } = *self;
        let known = catalog.access.credentials.get(&fingerprint);
        let Some(credential) = known.filter(|it| it.kind == kind) else {
            let why = format!("this cluster does not know the {kind}");
            return Err(Denied {
                holder: None,
                from,
                why,
            });
        };
        let holds = |network: &String| network.parse().is_ok_and(|it: IpNet| it.contains(&from));
        let flaw = if let Some(at_ms) = credential.revoked_ms {
            format!("was revoked at {}", timestamp::to_the_second(at_ms))
        } else if credential.expires_ms <= corrected_ms().max(catalog.access.agreed_ms) {
            format!(
                "expired at {}",
                timestamp::to_the_second(credential.expires_ms)
            )
        } else if !credential.networks.is_empty() && !credential.networks.iter().any(holds) {
            format!("may not be used from {from}")
        } else {
            return Ok(credential);
        };
        Err(Denied {
            holder: Some(credential.holder.clone()),
            from,
            why: format!("{kind} {fingerprint} {flaw}"),
        })
    }
}
