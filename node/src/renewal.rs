//! `isthmusd config renew`: a new certificate for a node that has one.

use crate::standard_output::say;
use crate::{new_node, prerequisites};
use anyhow::Context;
use isthmus_api::timestamp;
use isthmus_config::Config;
use isthmus_transport::Validity;
use std::path::Path;

/// Replaces the certificate that this configuration file names, and says what to do with it.
///
/// # Errors
/// One line: what is wrong with the files.
pub fn renew(file: &Path) -> anyhow::Result<()> {
    let config = Config::load(file)?;
    let files = prerequisites::certificates(&config);
    let certificate = files.certificate.display();
    new_node::issuer(&files.authority, config.cluster.id.0)?
        .renew(&files, config.node_id())
        .with_context(|| format!("can't renew {certificate}, which is unchanged"))?;
    let end = timestamp::to_the_second(Validity::read(&files)?.end_seconds * 1000);
    say(&format!(
        "{certificate} is valid until {end}\nCopy it to the machine of {}, and restart the node\n",
        config.node
    ))
}
