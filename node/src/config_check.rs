//! `isthmusd config check`: what is in a file, what is wrong with it, and what may be.

use crate::certificates::term::Term;
use crate::standard_output::say;
use crate::{diagnosis, prerequisites};
use isthmus_api::NodeProblemKind;
use isthmus_config::Config;
use isthmus_disk::platform;
use isthmus_transport::{Certificate, Validity};
use isthmusd_data_path::clock::now_ms;
use std::path::Path;

/// Prints what is in a configuration file, or everything that is wrong with it.
///
/// # Errors
/// Something has to be corrected. A warning is no error.
pub fn check(file: &Path) -> anyhow::Result<()> {
    let name = file.display();
    let config = Config::examine(file).or_else(|problems| refuse(file, &problems))?;
    let (mut problems, mut warnings) = (prerequisites::missing(&config), config.warnings());
    match dates(&config) {
        Some((NodeProblemKind::CertificateInvalid, line)) => problems.push(line),
        Some((_, line)) => warnings.push(line),
        None => {}
    }
    // These are about the machine: the file is sound all the same.
    let weaknesses = platform::weaknesses(&config.data_dir);
    for warning in warnings.iter().chain(&weaknesses) {
        say(&format!("{name}: warning: {warning}\n"))?;
    }
    if !problems.is_empty() {
        return refuse(file, &problems);
    }
    let verdict = match warnings.is_empty() {
        true => "sound",
        false => "usable, with warnings",
    };
    say(&format!("{name}: {verdict}\n{}", summary(&config)))
}

/// Logs what the check says and does not keep a node from running. An expired certificate does not: the clock may be what is wrong.
pub fn warn(config: &Config) {
    let dates = dates(config).map(|(_, line)| line);
    let weaknesses = platform::weaknesses(&config.data_dir);
    for warning in config.warnings().into_iter().chain(dates).chain(weaknesses) {
        tracing::warn!("{warning}");
    }
}

fn refuse<T>(file: &Path, problems: &[String]) -> anyhow::Result<T> {
    let name = file.display();
    for problem in problems {
        say(&format!("{name}: {problem}\n"))?;
    }
    anyhow::bail!("{name}: {} to correct", problems.len());
}

/// What is wrong with the certificate's dates. One that can't be read is among the prerequisites.
fn dates(config: &Config) -> Option<(NodeProblemKind, String)> {
    let validity = Validity::read(&prerequisites::certificates(config)).ok()?;
    let own = Certificate::all_in(&std::fs::read(&config.tls.certificate).ok()?).ok()?;
    let ahead = Term::of(&own[0]).warned_seconds(config.tls.lifetime_seconds);
    let found = diagnosis::certificate(&config.node, validity, now_ms(), ahead)?;
    let line = format!("tls.certificate: {}: {}", found.reason, found.next);
    Some((found.kind, line))
}

fn summary(config: &Config) -> String {
    let member = config.this_member();
    format!(
        "node {} (id {}) of cluster {} in {}, {} members in {} domains\ndata in {}\npeers at {}, API at {}, NBD at {}, metrics at {}\n",
        config.node,
        member.id,
        config.cluster.name,
        member.domain,
        config.members.len(),
        config.domains.len(),
        config.data_dir.display(),
        config.listen.peer,
        config.listen.api,
        config
            .listen
            .nbd
            .map_or_else(|| "none".to_owned(), |address| address.to_string()),
        config.metrics.listen.map_or_else(
            || format!("{}/metrics", config.listen.api),
            |address| format!("{address}/metrics")
        ),
    )
}
