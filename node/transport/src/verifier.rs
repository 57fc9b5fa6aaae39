//! Verifies peers as rustls does, except that a certificate has begun if the wall clock says so.
//!
//! Expiry is judged by the time that the cluster agreed on, which stands still while the cluster is off. Certificates that a company issued
//! in the meantime begin later, and would keep the nodes from ever agreeing on a new time.

use rustls::CertificateError::NotValidYetContext;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;
use std::time::SystemTime;

/// Of the nodes that this one dials.
#[derive(Debug)]
pub(crate) struct OfServers(pub(crate) Arc<WebPkiServerVerifier>);

/// Of the nodes that dial this one.
#[derive(Debug)]
pub(crate) struct OfClients(pub(crate) Arc<dyn ClientCertVerifier>);

/// Verifies at `now`, or as much later as the chain needs and the wall clock allows. A later time lets in nothing that has expired.
fn once_begun<T>(
    mut now: UnixTime,
    between: &[CertificateDer<'_>],
    verify: impl Fn(UnixTime) -> Result<T, Error>,
) -> Result<T, Error> {
    let wall = UnixTime::since_unix_epoch(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
    for _ in 0..=between.len() {
        match verify(now) {
            Err(Error::InvalidCertificate(NotValidYetContext { not_before, .. }))
                if now < not_before && not_before <= wall =>
            {
                now = not_before;
            }
            verdict => return verdict,
        }
    }
    verify(now)
}

impl ServerCertVerifier for OfServers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        once_begun(now, between, |at| {
            self.0.verify_server_cert(own, between, name, ocsp, at)
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

impl ClientCertVerifier for OfClients {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        once_begun(now, between, |at| {
            self.0.verify_client_cert(own, between, at)
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_certificate_begins_by_the_wall_clock_and_no_sooner() {
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let verdict = |not_before: UnixTime| {
            once_begun(at(1000), &[], |time| match time < not_before {
                true => Err(NotValidYetContext { time, not_before }.into()),
                false => Ok(()),
            })
        };
        assert!(verdict(at(2000)).is_ok());
        assert!(verdict(at(UnixTime::now().as_secs() + 3600)).is_err());
    }
}
