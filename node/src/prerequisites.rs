//! What a node needs before it opens anything: `isthmusd run` stops where something is missing, and `isthmusd config check` says it beforehand.

use isthmus_config::Config;
use isthmus_transport::CertificateFiles;
use rustix::fs::{Access, access};
use std::path::Path;

/// What is missing beside the configuration itself: one line each, with the key, what is wrong and what to do.
pub fn missing(config: &Config) -> Vec<String> {
    let files = certificates(config);
    let identity = isthmus_transport::check_identity(&files, config.cluster.id.0, config.node_id());
    let identity = identity.err().map(|error| format!("tls: {error}"));
    let mut missing = Vec::from_iter(identity);
    missing.extend(unusable(&config.data_dir));
    missing
}

/// The files by which the node proves itself.
pub fn certificates(config: &Config) -> CertificateFiles {
    CertificateFiles {
        authority: config.tls.authority.clone(),
        certificate: config.tls.certificate.clone(),
        key: config.tls.key.clone(),
    }
}

/// Why the data directory can't be used, or made where it is not there yet.
fn unusable(data_dir: &Path) -> Option<String> {
    let mut folders = data_dir.ancestors();
    let (nearest, found) = folders.find_map(|folder| Some((folder, folder.metadata().ok()?)))?;
    let why = if !found.is_dir() {
        "is no folder"
    } else if access(nearest, Access::WRITE_OK | Access::EXEC_OK).is_err() {
        "can't be written by this user"
    } else {
        return None;
    };
    Some(format!(
        "data_dir: {} can't be used: {} {why}: choose another directory, or fix this one",
        data_dir.display(),
        nearest.display()
    ))
}
