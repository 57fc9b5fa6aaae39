//! The cluster's level follows what its nodes know: by an operator's word, or by itself once all of them have run a newer version for a day.
//!
//! Until it rises, any node can go back to the version before. So what decides is what the nodes say now: whoever was started anew may run another
//! version than a moment ago.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::Reports;
use isthmus_catalog::{Catalog, ClusterCommand, Command, Level, NodeReport, NodeTerms};
use isthmus_engine::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// For so long all nodes have run a version that knows the next level before it is reached without anybody's word: time to find out, and to go back.
const BY_ITSELF_AFTER: Duration = Duration::from_secs(24 * 3600);
const PERIOD: Duration = Duration::from_secs(60);

/// Raises the level when its time has come.
#[derive(Debug)]
pub struct Rise;

impl Controller for Rise {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        (catalog.level < Level::NEWEST).then_some(Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        if by_itself_in(view.catalog, view.reports) == Some(Duration::ZERO) {
            let why = "all nodes have run a version that supports it for a day";
            let command = rise(view.catalog, view.reports);
            findings.commands.push((command, why.to_owned()));
        }
        findings
    }
}

/// What the registered nodes say of their versions. One that does not speak of levels is of the first release.
pub fn versions(catalog: &Catalog, reports: &Reports) -> BTreeMap<NodeId, NodeReport> {
    let first = NodeTerms {
        newest: Level::FIRST,
        lease_ms: 0,
    };
    let registered = reports
        .iter()
        .filter(|(node, report)| report.process.is_registered(catalog, **node));
    let said = registered.map(|(node, report)| {
        let (starts, terms) = (report.process.starts, report.terms.unwrap_or(first));
        (*node, NodeReport { starts, terms })
    });
    said.collect()
}

/// In how long the level rises by itself, if it can rise: counted from the node that was started last.
pub fn by_itself_in(catalog: &Catalog, reports: &Reports) -> Option<Duration> {
    let versions = versions(catalog, reports);
    if catalog.plan_level(&versions).to <= catalog.level {
        return None;
    }
    let uptimes = versions.keys().map(|node| reports[node].uptime);
    Some(BY_ITSELF_AFTER.saturating_sub(uptimes.min()?))
}

/// The command by which the level rises as far as it can.
pub fn rise(catalog: &Catalog, reports: &Reports) -> Command {
    let reports = versions(catalog, reports);
    let to = catalog.plan_level(&reports).to;
    Command::Cluster(ClusterCommand::RaiseLevel { to, reports })
}
