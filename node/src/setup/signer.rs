//! Gives a node its key, and a certificate or a request for one.

use super::bundle::{Bundle, Parts};
use super::files;
use super::layout::Part;
use super::{config_text, fitness};
use anyhow::{Context, ensure};
use isthmus_config::{Config, NodeRole};
use isthmus_transport::{Authority, Certificate, NODE_LIFETIME, check_authorities};
use isthmusd_data_path::clock::now_ms;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{CertificateParams, DnType, KeyPair, KeyUsagePurpose, PublicKeyData};
use std::path::Path;
use std::time::Duration;

/// A cluster's authority.
pub struct Signer {
    /// What goes into `ca.pem`.
    pub certificates: Vec<u8>,
    /// The authorities that may do the signing.
    signers: Vec<Certificate>,
    /// The authority and its key as PEM, unless somebody else does the signing.
    issuer: Option<(Authority, Vec<u8>)>,
}

impl Signer {
    /// A new authority.
    pub fn create(cluster: u64) -> anyhow::Result<Signer> {
        let (certificate, key) =
            Authority::generate(&format!("Isthmus cluster {cluster:016x}"), 0)?;
        let authority = Authority::new(
            &Certificate::all_in(certificate.as_bytes())?,
            key.as_bytes(),
            cluster,
        )?;
        Ok(Signer {
            certificates: certificate.into(),
            signers: vec![authority.certificate().clone()],
            issuer: Some((authority, key.into())),
        })
    }

    /// An existing one.
    ///
    /// # Errors
    /// The file, and what is wrong with it.
    pub fn load(cluster: u64, file: &Path, key_file: Option<&Path>) -> anyhow::Result<Signer> {
        let certificates = files::read_public(file)?;
        let known =
            Certificate::all_in(&certificates).with_context(|| file.display().to_string())?;
        check_authorities(&known, cluster).with_context(|| file.display().to_string())?;
        let mut issuer = None;
        if let Some(key_file) = key_file {
            let key = files::read(key_file)?;
            let authority = Authority::new(&known, &key, cluster)
                .with_context(|| key_file.display().to_string())?;
            issuer = Some((authority, key));
        }
        let can_sign = |it: &Certificate| it.is_authority && it.end_seconds > now_ms() / 1000;
        ensure!(
            issuer.as_ref().map_or_else(
                || known.iter().any(can_sign),
                |(it, _)| can_sign(it.certificate())
            ),
            "{} has expired, or is not an authority's certificate: use a current one with CA:TRUE",
            file.display()
        );
        let is_lowest = |it: &&Certificate| {
            let mut others = known.iter().filter(|other| other.subject != it.subject);
            !others.any(|other| other.names_as_issuer(it))
        };
        let signers = match &issuer {
            Some((authority, _)) => vec![authority.certificate().clone()],
            None => known.iter().filter(is_lowest).cloned().collect(),
        };
        Ok(Signer {
            certificates,
            signers,
            issuer,
        })
    }

    /// Whether bundles come with their certificates.
    pub fn has_key(&self) -> bool {
        self.issuer.is_some()
    }

    /// A node's bundle, and its signing request if the authority's key is not here.
    pub(super) fn bundle(&self, config: Config) -> anyhow::Result<(Bundle, Option<String>)> {
        let (key, hosts) = (KeyPair::generate()?, self.hosts(&config)?);
        let mut parts = Parts::from([
            (Part::Authority, self.certificates.clone()),
            (Part::Key, key.serialize_pem().into()),
            (Part::Config, config_text::render(&config)?.into()),
        ]);
        let Some((authority, authority_key)) = &self.issuer else {
            let request = request(&config, &key, hosts)?;
            return Ok((Bundle { config, parts }, Some(request)));
        };
        // A bundle must last until it is installed. The node changes to a shorter life once it runs.
        let lifetime =
            Duration::from_secs(config.tls.lifetime_seconds.unwrap_or(0)).max(NODE_LIFETIME);
        let certificate = authority.certify_node(
            config.node_id(),
            &key.subject_public_key_info(),
            &hosts,
            lifetime,
        )?;
        parts.insert(Part::Certificate, certificate.into());
        // A data node holds the data anyway. Witnesses and workers often run in less trusted places.
        if config.role_of(config.this_member()) == NodeRole::Data {
            parts.insert(Part::AuthorityKey, authority_key.clone());
        }
        fitness::check(&config, &parts)
            .context("this authority can't issue a usable certificate")?;
        Ok((Bundle { config, parts }, None))
    }

    /// A node's host names and addresses. Those that nobody asked for are left out if name constraints forbid them.
    fn hosts(&self, config: &Config) -> anyhow::Result<Vec<String>> {
        let (mut hosts, named) = (Vec::new(), config.named_hosts());
        for host in config.hosts() {
            match self.signers.first() {
                Some(first) if !self.signers.iter().any(|it| it.permits(&host)) => {
                    if named.contains(&host) {
                        first.check_issuer(&[host])?;
                    }
                }
                Some(_) | None => hosts.push(host),
            }
        }
        Ok(hosts)
    }
}

fn request(config: &Config, key: &KeyPair, hosts: Vec<String>) -> anyhow::Result<String> {
    let identity = format!("n{}.{}.isthmus", config.node_id().0, config.cluster.id);
    let mut names = vec![identity.clone()];
    names.extend(hosts);
    let mut parameters = CertificateParams::new(names)?;
    parameters
        .distinguished_name
        .push(DnType::CommonName, identity);
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages = vec![ServerAuth, ClientAuth];
    Ok(parameters.serialize_request(key)?.pem()?)
}
