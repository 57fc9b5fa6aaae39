//! The cluster's certificate authority and the nodes' certificates: made once and kept as PEM files.
//!
//! A node's certificate carries its identity as its only name: `n<node>.<cluster>.isthmus`, the cluster as 16 hexadecimal digits.

use crate::credentials::{invalid, node_name, read};
use crate::trust::check_identity;
use isthmus_engine::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, SystemTime};

pub use crate::credentials::CertificateFiles;

/// How long certificates are valid from when they were made. The start of their validity lies far back: a node whose
/// clock is wrong still finds its peers.
const VALIDITY: Duration = Duration::from_secs(3650 * 24 * 3600);

/// 2025-01-01. A clock that says less was never set, and what is issued by it would have expired once it is.
const ISSUED_MIN: Duration = Duration::from_secs(1_735_689_600);

/// The authority that issues the certificates of one cluster.
pub struct Authority {
    cluster: u64,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Makes the authority of the cluster `cluster` and writes `ca.pem` and `ca-key.pem` (readable by the owner only)
    /// into `folder`, which is made when absent.
    ///
    /// # Errors
    /// `AlreadyExists` when one of the files is there, which is then kept; else what the file system said.
    pub fn create(folder: &Path, cluster: u64) -> io::Result<Authority> {
        fs::create_dir_all(folder)?;
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let parameters = authority_parameters(cluster)?;
        let certificate = parameters.self_signed(&key).map_err(io::Error::other)?;
        write_new(&folder.join("ca-key.pem"), &key.serialize_pem(), 0o600)?;
        write_new(&folder.join("ca.pem"), &certificate.pem(), 0o644)?;
        Ok(Authority {
            cluster,
            issuer: Issuer::new(parameters, key),
        })
    }

    /// Loads the authority that [`Authority::create`] wrote for the same `cluster`.
    ///
    /// # Errors
    /// What the file system said, or `InvalidData` when `ca-key.pem` is no key.
    pub fn load(folder: &Path, cluster: u64) -> io::Result<Authority> {
        let path = folder.join("ca-key.pem");
        let key = KeyPair::from_pem(&fs::read_to_string(&path)?)
            .map_err(|error| invalid(&path, &error))?;
        Ok(Authority {
            cluster,
            issuer: Issuer::new(authority_parameters(cluster)?, key),
        })
    }

    /// Issues the certificate of a node: writes `<name>.pem` and `<name>-key.pem` (readable by the owner only) into `folder`.
    ///
    /// # Errors
    /// `AlreadyExists` when one of the files is there, which is then kept; `InvalidInput` for a name that is no plain
    /// file name; else what the file system said.
    pub fn issue(&self, folder: &Path, name: &str, node: NodeId) -> io::Result<CertificateFiles> {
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
        let certificate = self.certify(node, &key)?;
        let files = CertificateFiles::in_folder(folder, name);
        write_new(&files.key, &key.serialize_pem(), 0o600)?;
        write_new(&files.certificate, &certificate, 0o644)?;
        Ok(files)
    }

    /// Replaces a node's certificate by a new one. Its key stays, so that no crash leaves files that do not fit each other.
    ///
    /// # Errors
    /// The file, and what is wrong with it. The old certificate stays unless the node can prove itself with the new one.
    pub fn renew(&self, files: &CertificateFiles, node: NodeId) -> io::Result<()> {
        let key = KeyPair::from_pem(&String::from_utf8_lossy(&read(&files.key)?))
            .map_err(|error| invalid(&files.key, &error))?;
        let draft = CertificateFiles {
            certificate: files
                .certificate
                .with_extension(format!("{}.new", std::process::id())),
            ..files.clone()
        };
        write_new(&draft.certificate, &self.certify(node, &key)?, 0o644)?;
        // The node's user must be able to read it, whoever renews it with whatever umask.
        fs::set_permissions(&draft.certificate, fs::Permissions::from_mode(0o644))
            .and_then(|()| check_identity(&draft, self.cluster, node))
            .and_then(|()| fs::rename(&draft.certificate, &files.certificate))
            .inspect_err(|_| _ = fs::remove_file(&draft.certificate))
    }

    /// A certificate as PEM.
    fn certify(&self, node: NodeId, key: &KeyPair) -> io::Result<String> {
        let subject = node_name(self.cluster, node);
        let mut parameters =
            CertificateParams::new(vec![subject.clone()]).map_err(io::Error::other)?;
        parameters
            .distinguished_name
            .push(DnType::CommonName, subject);
        date(&mut parameters);
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        parameters.use_authority_key_identifier_extension = true;
        let certificate = parameters.signed_by(key, &self.issuer);
        Ok(certificate.map_err(io::Error::other)?.pem())
    }
}

fn authority_parameters(cluster: u64) -> io::Result<CertificateParams> {
    let mut parameters = CertificateParams::new(Vec::new()).map_err(io::Error::other)?;
    parameters.distinguished_name.push(
        DnType::CommonName,
        format!("Isthmus cluster {cluster:016x}"),
    );
    date(&mut parameters);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(parameters)
}

fn date(parameters: &mut CertificateParams) {
    let now = SystemTime::now().max(SystemTime::UNIX_EPOCH + ISSUED_MIN);
    parameters.not_before = SystemTime::UNIX_EPOCH.into();
    parameters.not_after = (now + VALIDITY).into();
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
