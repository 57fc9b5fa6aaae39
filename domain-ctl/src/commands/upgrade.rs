//! The change to a new version.

use crate::arguments::Upgrade as What;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{FinishUpgrade, Upgrade, endpoints};

/// `upgrade status|finish`.
pub fn run(client: &Client, what: &What) -> Result<(), Failure> {
    let upgrade: Upgrade = match what {
        What::Status => client.call(&endpoints::get_upgrade())?,
        What::Finish { reason } => {
            let reason = reason.clone();
            let wanted = FinishUpgrade { reason };
            let upgrade = client.call(&endpoints::finish_upgrade(&wanted))?;
            if let Some(advice) = answered_by_older_node(&upgrade) {
                return Err(Failure::Plain(format!(
                    "error: the upgrade is not finished. {advice}"
                )));
            }
            upgrade
        }
    };
    output::print(&upgrade, text)
}

/// A node with an older version takes its own level for the highest, and reports a half-done upgrade as done.
fn answered_by_older_node(upgrade: &Upgrade) -> Option<String> {
    let highest = upgrade.nodes.iter().filter_map(|node| node.level).max()?;
    let older = upgrade
        .nodes
        .iter()
        .filter(|node| node.level.is_some_and(|level| level < highest));
    let older: Vec<&str> = older.map(|node| node.name.as_str()).collect();
    (highest > upgrade.newest).then(|| {
        format!(
            "The cluster is at level {} of {highest}: install the new version on {}, one node at a time",
            upgrade.level,
            older.join(", ")
        )
    })
}

fn text(upgrade: &Upgrade) -> String {
    let mut text = if let Some(advice) = answered_by_older_node(upgrade) {
        advice + "\n"
    } else if upgrade.level >= upgrade.newest {
        format!(
            "The cluster is at level {}, the highest this version supports\n",
            upgrade.level
        )
    } else {
        format!(
            "The cluster is at level {} of {}: any node can go back to the previous version\n",
            upgrade.level, upgrade.newest
        )
    };
    let rows = upgrade.nodes.iter().map(|node| {
        let level = node.level.map(|level| level.to_string());
        vec![
            node.name.clone(),
            node.version.clone().unwrap_or_else(|| "-".to_owned()),
            level.unwrap_or_else(|| "-".to_owned()),
            node.reason.clone(),
        ]
    });
    let headers = ["NODE", "VERSION", "KNOWS LEVEL", "REASON"];
    text.push_str(&table::render(&headers, &rows.collect::<Vec<_>>()));
    if let Some(seconds) = upgrade.by_itself_in_seconds {
        text.push_str(&format!(
            "It rises to level {} automatically in {}\n",
            upgrade.ready_for,
            timestamp::age(seconds * 1000, 0)
        ));
    }
    if !upgrade.next.is_empty() {
        text.push_str(&format!("Next: {}\n", upgrade.next));
    }
    text
}
