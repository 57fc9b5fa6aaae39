//! The cluster's certificate authority, which issues the certificates of nodes and clients.
//!
//! A node's certificate has exactly one name under `.isthmus`, its identity: `n<node>.<cluster>.isthmus`, the cluster as 16 hexadecimal
//! digits. A client's has no name that TLS looks at. All are valid from 1970, so that a node whose clock was reset still finds its peers.

use crate::credentials::{invalid, node_name, read};
use crate::signer::Signer;
use crate::x509::{Certificate, SERIAL_MARK, to_pem};
use isthmus_engine::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::ServerName;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

pub use crate::credentials::CertificateFiles;

/// How long a node's certificate lasts by default: one year.
pub const NODE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// Ten years: how long an authority lasts, and any other certificate at most.
pub const LIFETIME_MAX: Duration = Duration::from_secs(3650 * 24 * 3600);

/// Host names and addresses in one certificate.
const HOSTS_MAX: usize = 128;

/// 2025-01-01. A clock that says less was never set, and what is issued by it would have expired once it is.
pub const ISSUED_MIN: Duration = Duration::from_secs(1_735_689_600);

/// The authority that issues the certificates of one cluster.
pub struct Authority {
    cluster: u64,
    signer: Signer,
    own: Certificate,
    /// What a client needs that trusts only the root, as PEM.
    intermediates: String,
    agreed: Duration,
    /// Whether the clock counts if it says more.
    reads_clock: bool,
}

impl Authority {
    /// Makes the authority of the cluster `cluster` and writes `ca.pem` and `ca-key.pem` (readable by the owner only)
    /// into `folder`, which is made when absent.
    ///
    /// # Errors
    /// `AlreadyExists` when one of the files is there, which is then kept; else what the file system said.
    pub fn create(folder: &Path, cluster: u64) -> io::Result<Authority> {
        fs::create_dir_all(folder)?;
        let (certificate, key) =
            Authority::generate(&format!("Isthmus cluster {cluster:016x}"), 0)?;
        write_new(&folder.join("ca-key.pem"), &key, 0o600)?;
        write_new(&folder.join("ca.pem"), &certificate, 0o644)?;
        Authority::load(folder, cluster)
    }

    /// The certificate and the key of a new authority, as PEM. `agreed_seconds` is as for [`Authority::with_agreed_time`].
    ///
    /// # Errors
    /// The system gives no random numbers.
    pub fn generate(name: &str, agreed_seconds: u64) -> io::Result<(String, String)> {
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let mut parameters = parameters(
            name,
            Vec::new(),
            clock().max(Duration::from_secs(agreed_seconds)),
            LIFETIME_MAX,
        )?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = parameters.self_signed(&key).map_err(io::Error::other)?;
        Ok((certificate.pem(), key.serialize_pem()))
    }

    /// Loads `ca.pem` and `ca-key.pem`: those that [`Authority::create`] wrote, or any other authority's.
    ///
    /// # Errors
    /// As [`Authority::beside`].
    pub fn load(folder: &Path, cluster: u64) -> io::Result<Authority> {
        Authority::beside(&folder.join("ca.pem"), cluster)
    }

    /// Loads the authority in `file` whose key is beside it, in `ca-key.pem`.
    ///
    /// # Errors
    /// What the file system said, or `InvalidData` with the file and what is wrong with it.
    pub fn beside(file: &Path, cluster: u64) -> io::Result<Authority> {
        let path = file.with_file_name("ca-key.pem");
        let key = read(&path)?;
        let known = Certificate::all_in(&read(file)?).map_err(|error| invalid(file, &error))?;
        Authority::new(&known, &key, cluster).map_err(|error| invalid(&path, &error))
    }

    /// The one among `known` that has this key (PEM).
    ///
    /// # Errors
    /// What is wrong with the key.
    pub fn new(known: &[Certificate], key: &[u8], cluster: u64) -> io::Result<Authority> {
        let wrong = |why: &str| io::Error::other(why);
        let signer = Signer::from_pem(key).ok_or_else(|| {
            let why =
                "holds no usable key: it must be unencrypted PEM (RSA, P-256, P-384 or Ed25519)";
            match known.iter().try_for_each(Certificate::check_key) {
                Ok(()) => wrong(why),
                Err(cause) => wrong(&format!("{why}; {cause}")),
            }
        })?;
        let fitting = known.iter().filter(|it| it.public_key == signer.public_key);
        let own = fitting
            .max_by_key(|it| it.end_seconds)
            .ok_or_else(|| wrong("does not match the authority's certificate"))?;
        if !own.is_authority {
            return Err(wrong(
                "belongs to a certificate that may not sign others: it needs CA:TRUE and keyCertSign",
            ));
        }
        let path = [own].into_iter().chain(own.ancestors(known));
        Ok(Authority {
            cluster,
            signer,
            own: own.clone(),
            intermediates: path
                .filter(|it| !it.is_signed_by(it))
                .map(Certificate::pem)
                .collect(),
            agreed: Duration::ZERO,
            reads_clock: true,
        })
    }

    /// Counts lifetimes from so many seconds after 1970, if the clock says less.
    #[must_use]
    pub fn with_agreed_time(mut self, seconds: u64) -> Authority {
        self.agreed = Duration::from_secs(seconds);
        self
    }

    /// Counts lifetimes from so many seconds after 1970, whatever the clock says.
    #[must_use]
    pub fn at(mut self, seconds: u64) -> Authority {
        self.reads_clock = false;
        self.with_agreed_time(seconds)
    }

    /// Its own certificate.
    #[must_use]
    pub fn certificate(&self) -> &Certificate {
        &self.own
    }

    /// As [`Authority::issue_for`], for ten years and without hosts.
    ///
    /// # Errors
    /// The same.
    pub fn issue(&self, folder: &Path, name: &str, node: NodeId) -> io::Result<CertificateFiles> {
        self.issue_for(folder, name, node, &[], LIFETIME_MAX)
    }

    /// Issues the certificate of a node: writes `<name>.pem` and `<name>-key.pem` (readable by the owner only) into `folder`.
    ///
    /// # Errors
    /// `AlreadyExists` when one of the files is there, which is then kept; `InvalidInput` for a name that is no plain
    /// file name, or a host that [`is_host`] refuses; else what the file system said.
    pub fn issue_for(
        &self,
        folder: &Path,
        name: &str,
        node: NodeId,
        hosts: &[String],
        lifetime: Duration,
    ) -> io::Result<CertificateFiles> {
        let plain = name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
        if !plain || name.is_empty() || name.starts_with('.') || name == "ca" {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{name:?} can't name a node's files"),
            ));
        }
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let certificate =
            self.certify_node(node, &key.subject_public_key_info(), hosts, lifetime)?;
        let files = CertificateFiles::in_folder(folder, name);
        write_new(&files.key, &key.serialize_pem(), 0o600)?;
        write_new(&files.certificate, &certificate, 0o644)?;
        Ok(files)
    }

    /// A node's certificate and its chain, as PEM. `public_key` is a SubjectPublicKeyInfo, as DER.
    ///
    /// # Errors
    /// The key is not usable, there are too many hosts, or [`is_host`] refuses one.
    pub fn certify_node(
        &self,
        node: NodeId,
        public_key: &[u8],
        hosts: &[String],
        lifetime: Duration,
    ) -> io::Result<String> {
        let refused = |why: String| Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        if hosts.len() > HOSTS_MAX {
            return refused(format!("a certificate names at most {HOSTS_MAX} hosts"));
        }
        if let Some(host) = hosts.iter().find(|host| !is_host(host)) {
            return refused(format!(
                "a certificate can't name {host:?}: use an IP address, or a host name that does not end in .isthmus"
            ));
        }
        let subject = node_name(self.cluster, node);
        let mut names = vec![subject.clone()];
        names.extend(BTreeSet::from_iter(hosts.iter().cloned()));
        let mut parameters = parameters(&subject, names, self.now(), lifetime)?;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        self.sign(parameters, public_key)
    }

    /// The same for a client.
    ///
    /// # Errors
    /// The key is not usable.
    pub fn certify_client(
        &self,
        holder: &str,
        public_key: &[u8],
        lifetime: Duration,
    ) -> io::Result<String> {
        // With a space, so that no program takes it for a host name.
        let subject = format!("client {holder:.57}");
        // No key usage: QEMU refuses one without key encipherment, which an EC key can't do.
        let mut parameters = parameters(&subject, Vec::new(), self.now(), lifetime)?;
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(parameters, public_key)
    }

    fn now(&self) -> Duration {
        match self.reads_clock {
            true => clock().max(self.agreed),
            false => self.agreed,
        }
    }

    fn sign(&self, parameters: CertificateParams, public_key: &[u8]) -> io::Result<String> {
        let der = self.signer.sign(&self.own, parameters, public_key)?;
        Ok(to_pem(&der) + &self.intermediates)
    }
}

/// Whether a node's certificate may have this name beside its identity: an address, or a host name that can't match any node's identity.
#[must_use]
pub fn is_host(name: &str) -> bool {
    ServerName::try_from(name).is_ok()
        && !name.ends_with('.')
        && !name.to_ascii_lowercase().ends_with(".isthmus")
}

/// The SubjectPublicKeyInfo (DER) of a private key (PEM); none if an authority could not sign with it.
#[must_use]
pub fn public_key_of(key: &[u8]) -> Option<Vec<u8>> {
    Some(Signer::from_pem(key)?.public_key)
}

fn clock() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

fn parameters(
    subject: &str,
    names: Vec<String>,
    now: Duration,
    lifetime: Duration,
) -> io::Result<CertificateParams> {
    let now = now.max(ISSUED_MIN);
    let mut random = [0; 8];
    let source = rustls::crypto::ring::default_provider().secure_random;
    source
        .fill(&mut random)
        .map_err(|_| io::Error::other("can't get random numbers from the system"))?;
    let mut parameters = CertificateParams::new(names).map_err(io::Error::other)?;
    parameters
        .distinguished_name
        .push(DnType::CommonName, subject);
    parameters.serial_number = Some(
        [SERIAL_MARK, &now.as_secs().to_be_bytes(), &random]
            .concat()
            .into(),
    );
    parameters.not_before = SystemTime::UNIX_EPOCH.into();
    parameters.not_after = (SystemTime::UNIX_EPOCH + now + lifetime.min(LIFETIME_MAX)).into();
    parameters.is_ca = IsCa::ExplicitNoCa;
    Ok(parameters)
}

fn write_new(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file: File = File::options()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credentials::Credentials;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn keys_are_for_their_owner_only_and_no_file_is_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::create(folder.path(), 5).unwrap();
        let files = authority.issue(folder.path(), "a1", NodeId(1)).unwrap();
        assert_eq!(files, CertificateFiles::in_folder(folder.path(), "a1"));
        for key in [&files.key, &folder.path().join("ca-key.pem")] {
            assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
        let again = Authority::create(folder.path(), 5).err().unwrap();
        assert_eq!(again.kind(), io::ErrorKind::AlreadyExists);
        let again = authority.issue(folder.path(), "a1", NodeId(1)).unwrap_err();
        assert_eq!(again.kind(), io::ErrorKind::AlreadyExists);
        for name in ["", "../a1", ".a", "a/b", "ca"] {
            let refused = authority.issue(folder.path(), name, NodeId(1)).unwrap_err();
            assert_eq!(refused.kind(), io::ErrorKind::InvalidInput, "{name:?}");
        }
    }

    #[test]
    fn broken_files_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let files = Authority::create(folder.path(), 5)
            .unwrap()
            .issue(folder.path(), "a1", NodeId(1))
            .unwrap();
        Credentials::load(&files).unwrap();
        fs::write(&files.certificate, "nothing").unwrap();
        let error = Credentials::load(&files).err().unwrap();
        assert!(error.to_string().contains("a1.pem"), "{error}");
        fs::remove_file(&files.certificate).unwrap();
        assert_eq!(
            Credentials::load(&files).err().unwrap().kind(),
            io::ErrorKind::NotFound
        );
    }
}
