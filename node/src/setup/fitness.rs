//! Whether other nodes would accept a node with these files.

use super::bundle::Parts;
use super::files::{self, Scratch};
use super::layout::Part;
use anyhow::{Context, anyhow, ensure};
use isthmus_api::timestamp::to_the_second;
use isthmus_config::Config;
use isthmus_transport::{Authority, CertificateFiles, Contents, Identity, Unsuitable};
use isthmusd_data_path::clock::now_ms;

/// Checks the files as a node does at its start, and as its peers do. Returns a warning if clients would refuse them.
///
/// # Errors
/// The file, and what is wrong with it.
pub fn check(config: &Config, parts: &Parts) -> anyhow::Result<Option<String>> {
    let (node, cluster) = (&config.node, config.cluster.id.0);
    ensure!(
        parts.contains_key(&Part::Certificate),
        "the bundle has no certificate: have {node}.csr signed, then add --certificate {node}.pem"
    );
    let scratch = Scratch::new()?;
    for part in [Part::Authority, Part::Key, Part::Certificate] {
        files::create(&scratch.0.join(part.path(node)), &parts[&part], 0o600, None)?;
    }
    let advice = "The certificate needs the key and all names of its signing request, both server and client authentication, and any intermediates after it";
    let files = CertificateFiles::in_folder(&scratch.tls(), node);
    let identity = Identity::new(&files, Contents::read(&files)?, cluster, config.node_id())
        .map_err(
            |error| match error.get_ref().is_some_and(|it| it.is::<Unsuitable>()) {
                true => anyhow!(error),
                false => anyhow!("{}. {advice}", scratch.reword(&error)),
            },
        )?;
    let seconds = (now_ms() / 1000).max(identity.validity.begin_seconds);
    ensure!(
        seconds <= identity.validity.end_seconds,
        "its certificate expired at {}: check this machine's clock, or give a new one with --certificate",
        to_the_second(identity.validity.end_seconds * 1000)
    );
    identity
        .check_at(seconds)
        .map_err(|error| anyhow!("other nodes would refuse it: {error}. {advice}"))?;
    if let Some(key) = parts.get(&Part::AuthorityKey) {
        Authority::new(&identity.authorities, key, cluster).context("ca-key.pem")?;
    }
    let address = config.this_member().peer_address.ip().to_string();
    Ok((!identity.chain[0].names.contains(&address)).then(|| {
        format!("the certificate does not name {address}, so HTTPS and NBD clients must use a name that it has")
    }))
}
