//! `get settings` and `set cluster`.

use crate::arguments::cluster::SetCluster;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table};
use isthmus_api::{ChangeSettings, ClusterSettings, endpoints};

/// `get settings`.
pub fn get(client: &Client) -> Result<(), Failure> {
    output::print(&client.call(&endpoints::get_settings())?, text)
}

/// `set cluster`.
pub fn change(client: &Client, wanted: SetCluster) -> Result<(), Failure> {
    let wanted = ChangeSettings {
        rebuild_after_seconds: wanted.rebuild_after,
        overcommit_limit_percent: wanted.overcommit_limit,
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
    table::render(
        &["REBUILD-AFTER", "OVERCOMMIT-LIMIT"],
        &[vec![after, limit]],
    )
}
