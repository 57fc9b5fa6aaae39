//! `isthmusd config renew`: a new certificate for a node that has one. Its key and its names stay.

use crate::certificates::files;
use crate::certificates::term::{Term, next_hosts};
use crate::prerequisites;
use crate::standard_output::say;
use anyhow::Context;
use isthmus_api::timestamp;
use isthmus_config::Config;
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, Certificate, Contents, Identity};
use std::path::Path;

/// Replaces the certificate that this configuration file names, or that of an `other` node, and says what to do with it.
///
/// # Errors
/// One line: what is wrong with the files.
pub fn renew(file: &Path, other: Option<&Path>) -> anyhow::Result<()> {
    let config = Config::load(file)?;
    let path = other.unwrap_or(&config.tls.certificate);
    let shown = path.display();
    let end = replace(&config, path, other.is_none())
        .with_context(|| format!("can't renew {shown}, which is unchanged"))?;
    say(&format!(
        "{shown} is valid until {}\nIf its node runs on another machine, copy it there. No restart is needed\n",
        timestamp::to_the_second(end * 1000)
    ))
}

/// Returns the new certificate's end.
fn replace(config: &Config, path: &Path, is_own: bool) -> anyhow::Result<u64> {
    let (own, cluster) = (prerequisites::certificates(config), config.cluster.id);
    let authority = Authority::beside(&own.authority, cluster.0).context(
        "the authority's key is needed (if another node has it, copy the certificate there and use --certificate)",
    )?;
    let old = &Certificate::all_in(&std::fs::read(path)?)?[0];
    let suffix = format!(".{cluster}.isthmus");
    let node = old
        .names
        .iter()
        .find_map(|name| name.strip_prefix('n')?.strip_suffix(&suffix)?.parse().ok());
    let node = NodeId(node.context("it does not belong to a node of this cluster")?);
    let mut hosts = next_hosts(old, is_own.then_some(config));
    hosts.retain(|host| authority.certificate().permits(host));
    let lifetime = Term::of(old).next(config.tls.lifetime_seconds.filter(|_| is_own));
    let new = authority.certify_node(node, &old.public_key, &hosts, lifetime)?;
    if is_own {
        let mut contents = Contents::read(&own)?;
        contents.certificate = new.clone().into();
        Identity::new(&own, contents, cluster.0, config.node_id())?;
    }
    let end = Certificate::all_in(new.as_bytes())?[0].end_seconds;
    files::write_certificates(path, &new)?;
    Ok(end)
}
