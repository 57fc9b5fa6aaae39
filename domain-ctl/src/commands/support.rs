//! `support-bundle`: what the admin API tells an operator, and each node's diagnostics, in one archive.
//!
//! Nothing is read from this machine, so no saved login gets into it.

mod archive;

use crate::arguments::SupportBundle;
use crate::client::{Client, segment};
use crate::commands::verdict;
use crate::failure::Failure;
use crate::{output, timestamp};
use archive::Archive;
use isthmus_api::text::visible;
use isthmus_api::{Diagnostics, Status, size};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// What is asked of the cluster as a whole: `/v1/NAME` goes to `NAME.json`.
const LISTS: [&str; 8] = [
    "nodes",
    "volumes",
    "links",
    "clusterdomains",
    "clusterdomainupdates",
    "events",
    "failovers",
    "upgrade",
];
/// Volumes that are explained, and sites.
const EXPLAINED_MAX: usize = 10;
/// Nodes that a cluster can have.
const NODES_MAX: usize = 256;

/// What was written.
#[derive(Serialize)]
struct Written {
    file: PathBuf,
    bytes: u64,
    /// The nodes whose diagnostics are in it.
    nodes: Vec<String>,
    missing: Vec<Missing>,
}

/// Something that is not in it.
#[derive(Serialize)]
struct Missing {
    what: String,
    reason: String,
}

struct Collection<'a> {
    client: &'a Client,
    archive: Archive,
    nodes: Vec<String>,
    missing: Vec<Missing>,
}

/// `support-bundle [--output FILE]`.
pub fn run(client: &Client, wanted: &SupportBundle) -> Result<(), Failure> {
    let is_format = |file: &&PathBuf| {
        ["json", "yaml", "table"]
            .iter()
            .any(|it| file.as_os_str() == *it)
    };
    if let Some(format) = wanted.file.as_ref().filter(is_format) {
        let format = format.display();
        return Err(Failure::Usage(format!(
            "here --output names the archive; for the format, use -o {format}"
        )));
    }
    let status = verdict::status(client)?;
    let time = timestamp::to_the_second(status.observed.at_ms);
    let time = time.trim_end_matches(" UTC").replace(['-', ':'], "");
    let folder = format!("isthmus-support-{}", time.replace(' ', "-"));
    let file = (wanted.file.clone()).unwrap_or_else(|| format!("{folder}.tar.gz").into());
    let mut collection = Collection {
        client,
        archive: Archive::create(&file, folder, status.observed.at_ms)?,
        nodes: Vec::new(),
        missing: Vec::new(),
    };
    collection.cluster(&status)?;
    collection.nodes(&status)?;
    output::show_progress("");
    let summary = collection.summary(&status);
    collection.archive.add("summary.txt", &summary)?;
    let written = Written {
        bytes: collection.archive.finish()?,
        file,
        nodes: collection.nodes,
        missing: collection.missing,
    };
    output::print(&written, |written| {
        format!(
            "Wrote {} ({}) with the diagnostics of {}\n{}\
             It has names, addresses and log lines, but no keys, tokens or volume data.\n",
            written.file.display(),
            size::format(written.bytes),
            listed(&written.nodes),
            missing_lines(&written.missing)
        )
    })
}

impl Collection<'_> {
    fn cluster(&mut self, status: &Status) -> Result<(), Failure> {
        self.archive.add("status.json", &pretty(status))?;
        for list in LISTS {
            self.fetch(&format!("/v1/{list}"), &format!("{list}.json"))?;
        }
        let findings = status.verdict.iter().flat_map(|verdict| &verdict.findings);
        let unwell = findings.flat_map(|finding| finding.volumes.first());
        let more = (status.volume_problems_shared.iter()).flat_map(|problem| &problem.names);
        let mut seen = BTreeSet::new();
        let unwell = unwell.chain(more).filter(|name| seen.insert(*name));
        for name in unwell.take(EXPLAINED_MAX) {
            let path = format!("/v1/volumes/{}/explain", segment(name));
            self.fetch(&path, &format!("explain/volume-{}.json", plain(name)))?;
        }
        for name in status.domains.iter().map(|it| &it.name).take(EXPLAINED_MAX) {
            let path = format!("/v1/clusterdomains/{}/explain", segment(name));
            self.fetch(
                &path,
                &format!("explain/clusterdomain-{}.json", plain(name)),
            )?;
        }
        Ok(())
    }

    fn nodes(&mut self, status: &Status) -> Result<(), Failure> {
        let members = status.domains.iter().flat_map(|domain| &domain.nodes);
        let mut names: Vec<String> = members.take(NODES_MAX).cloned().collect();
        if names.is_empty() {
            // There is no cluster yet: only the node that answers is known.
            let own = self.client.get_exact("/v1/node").unwrap_or_default();
            names.extend(own["name"].as_str().map(str::to_owned));
        }
        for name in names {
            let path = format!("/v1/nodes/{}/diagnostics", segment(&name));
            let what = format!("node {name}");
            let Some(answer) = self.ask(&path, &what) else {
                continue;
            };
            match serde_json::from_value::<Diagnostics>(answer) {
                Ok(diagnostics) => {
                    for (file, text) in &diagnostics.files {
                        let file = format!("nodes/{}/{}", plain(&name), plain(file));
                        self.archive.add(&file, text)?;
                    }
                    self.nodes.push(name);
                }
                Err(error) => self.miss(&what, &error.to_string()),
            }
        }
        Ok(())
    }

    fn fetch(&mut self, path: &str, file: &str) -> Result<(), Failure> {
        match self.ask(path, file) {
            Some(answer) => self.archive.add(file, &pretty(&answer)),
            None => Ok(()),
        }
    }

    /// The answer; without one, `what` is noted as missing.
    fn ask(&mut self, path: &str, what: &str) -> Option<Value> {
        if self.archive.is_full() {
            self.miss(what, "the archive has reached its limit");
            return None;
        }
        output::show_progress(&format!("Collecting {what}"));
        let answer = self.client.get_exact(path);
        answer.map_err(|why| self.miss(what, &why.to_string())).ok()
    }

    fn miss(&mut self, what: &str, reason: &str) {
        self.missing.push(Missing {
            what: what.to_owned(),
            reason: visible(reason.trim_start_matches("error: ")),
        });
    }

    fn summary(&self, status: &Status) -> String {
        let versions = status.versions.iter();
        let versions =
            versions.map(|(version, nodes)| format!("isthmusd {version} on {}\n", listed(nodes)));
        format!(
            "Cluster {}, {}\ndomain-ctl {}\n{}\n{}\nDiagnostics of: {}\n{}",
            status.cluster,
            timestamp::to_the_second(status.observed.at_ms),
            env!("CARGO_PKG_VERSION"),
            String::from_iter(versions),
            verdict::plain_text(status),
            listed(&self.nodes),
            missing_lines(&self.missing)
        )
    }
}

fn missing_lines(missing: &[Missing]) -> String {
    let line = |it: &Missing| format!("Missing: {} ({})\n", it.what, it.reason);
    missing.iter().map(line).collect()
}

fn listed(nodes: &[String]) -> String {
    match nodes {
        [] => "no node".to_owned(),
        nodes => nodes.join(", "),
    }
}

fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}

/// A name from outside as one part of a path, which can't lead out of the archive's folder.
fn plain(name: &str) -> String {
    let letters = name.chars().take(80).enumerate().map(|(place, letter)| {
        let is_safe = letter.is_ascii_alphanumeric() || (place > 0 && "._-".contains(letter));
        if is_safe { letter } else { '_' }
    });
    letters.collect()
}
