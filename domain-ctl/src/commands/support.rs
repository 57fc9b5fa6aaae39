//! `support-bundle`: what the admin API tells an operator, and each node's diagnostics, in one archive.
//!
//! Nothing is read from this machine, so no saved login gets into it.

mod archive;

use crate::arguments::SupportBundle;
use crate::client::Client;
use crate::commands::verdict;
use crate::failure::Failure;
use crate::{output, timestamp};
use archive::Archive;
use isthmus_api::endpoint::Request;
use isthmus_api::text::visible;
use isthmus_api::{
    CapacityQuery, Diagnostics, EventsQuery, Explanation, Status, VolumeQuery, endpoints, size,
};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Volumes that are explained, and sites.
const EXPLAINED_MAX: usize = 10;
/// Without a majority, each answer takes a second.
const ASKED_AT_ONCE: usize = 6;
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

struct Collection {
    archive: Archive,
    nodes: Vec<String>,
    missing: Vec<Missing>,
}

/// `support-bundle [--output FILE]`.
pub fn run(client: &Client, wanted: &SupportBundle) -> Result<(), Failure> {
    let is_format = |file: &&PathBuf| {
        ["json", "yaml", "table", "wide"]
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
        archive: Archive::create(&file, folder, status.observed.at_ms)?,
        nodes: Vec::new(),
        missing: Vec::new(),
    };
    collection.archive.add("status.json", &pretty(&status))?;
    collection.collect(client, &items(client, &status))?;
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

/// Something to ask for.
struct Item {
    request: Request<Value>,
    /// The file that the answer goes to, or the name of the node whose diagnostics it is.
    name: String,
    is_node: bool,
}

/// All that is asked for, the most wanted first.
fn items(client: &Client, status: &Status) -> Vec<Item> {
    let item = |request, name, is_node| Item {
        request,
        name,
        is_node,
    };
    let explanation = |request: Request<Explanation>, kind: &str, name: &str| {
        item(
            request.untyped(),
            format!("explain/{kind}-{}.json", plain(name)),
            false,
        )
    };
    let all = VolumeQuery::default();
    let lists = [
        endpoints::list_nodes().untyped(),
        endpoints::list_certificates().untyped(),
        endpoints::list_latencies(&isthmus_api::LatencyQuery::default()).untyped(),
        endpoints::list_volumes().untyped(),
        endpoints::list_links().untyped(),
        endpoints::list_clients(&all).untyped(),
        endpoints::list_domains().untyped(),
        endpoints::list_domain_updates().untyped(),
        endpoints::list_events(&EventsQuery::default()).untyped(),
        endpoints::list_failovers().untyped(),
        endpoints::get_upgrade().untyped(),
    ];
    // After the nodes, because many snapshots can fill the archive. None of these answers has a secret.
    let last = [
        endpoints::get_settings().untyped(),
        endpoints::get_capacity(&CapacityQuery::default()).untyped(),
        endpoints::list_schedules().untyped(),
        endpoints::list_jobs().untyped(),
        endpoints::list_repositories().untyped(),
        endpoints::list_peers().untyped(),
        endpoints::list_protections().untyped(),
        endpoints::list_deleted_volumes().untyped(),
        endpoints::list_snapshots(&all).untyped(),
    ];
    let list = |request: Request<Value>| {
        let (_, list) = request.path.rsplit_once('/').unwrap_or_default();
        let file = format!("{list}.json");
        item(request, file, false)
    };
    let findings = status.verdict.iter().flat_map(|verdict| &verdict.findings);
    let unwell = findings.flat_map(|finding| finding.volumes.first());
    let more = (status.volume_problems_shared.iter()).flat_map(|problem| &problem.names);
    let mut seen = BTreeSet::new();
    let unwell = unwell.chain(more).filter(|name| seen.insert(*name));
    let volumes = unwell
        .take(EXPLAINED_MAX)
        .map(|name| explanation(endpoints::explain_volume(name), "volume", name));
    let sites = status.domains.iter().take(EXPLAINED_MAX);
    let sites = sites.map(|site| &site.name);
    let sites =
        sites.map(|name| explanation(endpoints::explain_domain(name), "clusterdomain", name));
    let members = status.domains.iter().flat_map(|domain| &domain.nodes);
    let mut nodes: Vec<String> = members.take(NODES_MAX).cloned().collect();
    if nodes.is_empty() {
        // There is no cluster yet: only the node that answers is known.
        let own = client.call_exact(&endpoints::get_own_node());
        nodes.extend(own.map(|own| own.name));
    }
    let nodes = nodes
        .into_iter()
        .map(|name| item(endpoints::get_diagnostics(&name).untyped(), name, true));
    let first = lists.map(list).into_iter().chain(volumes).chain(sites);
    first.chain(nodes).chain(last.map(list)).collect()
}

impl Collection {
    fn collect(&mut self, client: &Client, items: &[Item]) -> Result<(), Failure> {
        for (round, some) in items.chunks(ASKED_AT_ONCE).enumerate() {
            if self.archive.is_full() {
                let what = format!("{} more parts", items.len() - round * ASKED_AT_ONCE);
                self.miss(&what, "the archive has reached its limit");
                break;
            }
            output::show_progress(&format!(
                "{} of {} parts",
                round * ASKED_AT_ONCE,
                items.len()
            ));
            let answers = client.read_all(some.iter().map(|item| &item.request));
            for (item, answer) in some.iter().zip(answers) {
                match (item.is_node, answer) {
                    (true, answer) => self.add_node(&item.name, answer)?,
                    (false, Ok(answer)) => self.archive.add(&item.name, &pretty(&answer))?,
                    (false, Err(why)) => self.miss(&item.name, &why.to_string()),
                }
            }
        }
        Ok(())
    }

    fn add_node(&mut self, name: &str, answer: Result<Value, Failure>) -> Result<(), Failure> {
        let parsed =
            |answer| serde_json::from_value::<Diagnostics>(answer).map_err(|it| it.to_string());
        match answer.map_err(|why| why.to_string()).and_then(parsed) {
            Ok(diagnostics) => {
                for (file, text) in &diagnostics.files {
                    let file = format!("nodes/{}/{}", plain(name), plain(file));
                    self.archive.add(&file, text)?;
                }
                self.nodes.push(name.to_owned());
            }
            Err(why) => self.miss(&format!("node {name}"), &why),
        }
        Ok(())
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
