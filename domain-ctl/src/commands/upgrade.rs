//! The change to a new version.

use crate::arguments::Upgrade as What;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::client::Method;
use isthmus_api::{FinishUpgrade, Upgrade};

/// `upgrade status|finish`.
pub fn run(client: &Client, what: &What) -> Result<(), Failure> {
    let upgrade: Upgrade = match what {
        What::Status => client.get("/v1/upgrade")?,
        What::Finish { reason } => {
            let reason = reason.clone();
            let wanted = FinishUpgrade { reason };
            client.change(Method::POST, "/v1/upgrade/finish", Some(&wanted))?
        }
    };
    output::print(&upgrade, text)
}

fn text(upgrade: &Upgrade) -> String {
    let mut text = if upgrade.level >= upgrade.newest {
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
