//! Which certificates of authorities and clients the cluster warns of, and in which words: pure.

use isthmus_api::expiry::{CertificateKind, CertificateStatus};
use isthmus_api::timestamp::to_the_second;
use isthmus_catalog::{Access, Credential, CredentialKind};
use isthmus_transport::Certificate;
use std::collections::BTreeSet;

/// An authority's certificate at this time, in seconds since 1970.
pub fn authority(certificate: &Certificate, now: u64) -> CertificateStatus {
    let (name, end) = (name_of(certificate), certificate.end_seconds);
    let mut status = CertificateStatus {
        kind: CertificateKind::Authority,
        id: format!("{:.12}", certificate.sha256()),
        expires_ms: Some(end * 1000),
        expiring: now + EXPIRING_SECONDS > end,
        ..CertificateStatus::default()
    };
    if status.expiring {
        let verb = if now > end { "expired" } else { "expires" };
        status.reason = format!(
            "the certificate authority {name} {verb} at {}",
            to_the_second(end * 1000)
        );
        status.next = "replace it: domain-ctl rotate authority --dry-run".to_owned();
    }
    CertificateStatus { name, ..status }
}

/// An authority's name, for people.
pub fn name_of(certificate: &Certificate) -> String {
    let subject = &certificate.subject;
    format!("{:.200}", subject.strip_prefix("CN=").unwrap_or(subject))
}

/// The client certificates that are not revoked, those that expire first coming first. There is no warning once the holder has a successor.
pub fn clients(access: &Access, now: u64) -> Vec<CertificateStatus> {
    let counts =
        |it: &Credential| it.kind == CredentialKind::Certificate && it.revoked_ms.is_none();
    let all = || access.credentials.iter().filter(|(_, it)| counts(it));
    let lasts = |it: &Credential| it.expires_ms / 1000 >= now + EXPIRING_SECONDS;
    let provided: BTreeSet<&str> = all()
        .filter(|(_, it)| lasts(it))
        .map(|(_, it)| &*it.holder)
        .collect();
    let statuses = all().map(|(id, it)| {
        let (holder, end, has_expired) = (&it.holder, to_the_second(it.expires_ms), it.expires_ms <= now * 1000);
        let mut status = CertificateStatus {
            kind: CertificateKind::Client,
            name: holder.clone(),
            id: id.to_string(),
            expires_ms: Some(it.expires_ms),
            ..CertificateStatus::default()
        };
        if !provided.contains(&**holder) {
            let verb = if has_expired { "expired" } else { "expires" };
            status.expiring = !has_expired;
            status.reason = format!("the client certificate {id} of {holder} {verb} at {end}");
            status.next = format!(
                "give {holder} a new one with domain-ctl create certificate, or run domain-ctl revoke {holder} --id {id}"
            );
        }
        status
    });
    let mut statuses = Vec::from_iter(statuses);
    statuses.sort_by_key(|it| it.expires_ms);
    statuses
}

/// So long before a certificate expires it is said.
pub const EXPIRING_SECONDS: u64 = 30 * 24 * 3600;
