//! `get settings` and `set cluster`.

use crate::arguments::cluster::SetCluster;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table};
use isthmus_api::{ChangeSettings, ClusterSettings, FailoverChoice, FailoverSettings, endpoints};
use isthmus_notation::duration::interval;

/// `get settings`.
pub fn get(client: &Client) -> Result<(), Failure> {
    output::print(&client.call(&endpoints::get_settings())?, text)
}

/// `set cluster`.
pub fn change(client: &Client, wanted: SetCluster) -> Result<(), Failure> {
    let wanted = ChangeSettings {
        rebuild_after_seconds: wanted.rebuild_after,
        overcommit_limit_percent: wanted.overcommit_limit,
        failover: wanted.failover.map(|it| match it.as_str() {
            "manual" => FailoverChoice::Manual,
            "automatic" => FailoverChoice::Automatic,
            _ => FailoverChoice::Configuration,
        }),
        failover_after_seconds: wanted.failover_after,
        auto_activate: wanted.auto_activate,
        reason: wanted.reason,
    };
    output::print(&client.call(&endpoints::change_settings(&wanted))?, text)
}

fn text(settings: &ClusterSettings) -> String {
    let after = match settings.rebuild_after_seconds {
        0 => "off".to_owned(),
        seconds if seconds % 3600 == 0 => format!("{}h", seconds / 3600),
        seconds if seconds % 60 == 0 => format!("{}m", seconds / 60),
        seconds => format!("{seconds}s"),
    };
    let limit = match settings.overcommit_limit_percent {
        0 => "off".to_owned(),
        percent => format!("{percent}%"),
    };
    let policy = settings.failover.as_ref();
    table::render(
        &["REBUILD-AFTER", "OVERCOMMIT-LIMIT", "FAILOVER"],
        &[vec![
            after,
            limit,
            policy.map_or_else(|| "-".to_owned(), failover),
        ]],
    )
}

/// The failover policy in words.
pub fn failover(settings: &FailoverSettings) -> String {
    let policy = settings.policy;
    let after = interval(policy.after_ms.div_ceil(1000));
    let mut text = match (policy.automatic, policy.auto_activate) {
        (false, _) => "manual".to_owned(),
        (true, false) => format!("automatic after {after}"),
        (true, true) => format!("automatic after {after}, and so is the activation"),
    };
    if !settings.differing_nodes.is_empty() {
        let nodes = super::some_of(&settings.differing_nodes);
        text.push_str(&format!(
            " (but configured differently on {nodes}: use domain-ctl set cluster --failover)"
        ));
    }
    text
}
