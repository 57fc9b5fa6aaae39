//! How far an upgrade has come.

use crate::facts::Facts;
use crate::observation::reports;
use isthmus_api::{Upgrade, UpgradeNode};
use isthmus_catalog::{Level, Obstacle};
use isthmus_control::level::{by_itself_in, versions};

/// The cluster's level, each node's version, and the next step.
pub fn shown(facts: &Facts) -> Upgrade {
    let catalog = &facts.catalog;
    let reports = reports(catalog, &facts.observations);
    let versions = versions(catalog, &reports);
    let plan = catalog.plan_level(&versions);
    let nodes = catalog.nodes.iter().map(|(id, record)| {
        let observation = facts.observations.get(id);
        let runtime = observation.and_then(|observation| observation.runtime.as_ref());
        UpgradeNode {
            name: record.name.clone(),
            version: runtime.map(|runtime| runtime.version.clone()),
            level: versions.get(id).map(|report| report.terms.newest.0),
            reason: match plan.waits_for.get(id) {
                None => String::new(),
                Some(Obstacle::Silent) => "it does not answer".to_owned(),
                Some(Obstacle::Older(_)) => "its version is older".to_owned(),
            },
        }
    });
    let next = if catalog.level >= Level::NEWEST {
        ""
    } else if plan.waits_for.is_empty() {
        "domain-ctl upgrade finish, once you are sure that you won't go back to the previous \
         version"
    } else {
        "install this version on the listed nodes, one at a time, and start those that do not \
         answer"
    };
    Upgrade {
        level: catalog.level.0,
        newest: Level::NEWEST.0,
        ready_for: plan.to.0,
        by_itself_in_seconds: by_itself_in(catalog, &reports).map(|left| left.as_secs()),
        nodes: nodes.collect(),
        next: next.to_owned(),
        observed: facts.observed(),
    }
}
