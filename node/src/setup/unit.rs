//! Starts a node's systemd unit, and waits for the node to join.

use super::{files, install};
use anyhow::{Context, ensure};
use isthmus_api::client::{Client, Options, Route};
use isthmus_api::endpoints;
use isthmus_config::Config;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const JOINED_WITHIN: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(200);

/// The unit of an added disk.
pub fn of_disk(config: &Config) -> String {
    format!("isthmusd-disk@{}", config.node)
}

/// Enables and starts the unit of the added disk with this configuration file.
pub fn start_disk(config: &Config, file: &Path) -> anyhow::Result<()> {
    let unit = of_disk(config);
    let folder = PathBuf::from(format!("/etc/systemd/system/{unit}.service.d"));
    files::create_folders(&folder)?;
    let text = install::drop_in(file, &config.data_dir);
    files::place(&folder.join("data-dir.conf"), text.as_bytes(), 0o644, None)?;
    start(&unit, config, file)
}

/// Enables and starts a unit.
pub fn start(unit: &str, config: &Config, file: &Path) -> anyhow::Result<()> {
    for words in [
        &["daemon-reload"][..],
        &["enable", "--quiet", "--now", unit],
    ] {
        let status = Command::new("systemctl")
            .args(words)
            .status()
            .with_context(|| {
                format!(
                    "can't run systemctl (without systemd, use isthmusd run --config {})",
                    file.display()
                )
            })?;
        ensure!(
            status.success(),
            "systemctl {} failed: fix that, and repeat this command",
            words.join(" ")
        );
    }
    let options = Options {
        program: "isthmusd",
        caller: "isthmusd".to_owned(),
        silence_max: Duration::from_secs(3),
    };
    let client = Client::new(&[format!("http://{}", config.listen.api)], options)
        .map_err(anyhow::Error::msg)?;
    let own_record = || {
        let nodes = client
            .call(Route::FirstOnly, &endpoints::list_nodes())
            .ok()?
            .parse()
            .ok()?;
        nodes
            .items
            .into_iter()
            .find(|it| it.id == config.node_id().0)
    };
    let begun = Instant::now();
    while own_record().is_none_or(|it| it.incarnation.is_none()) {
        ensure!(
            begun.elapsed() < JOINED_WITHIN,
            "node {} has not joined the cluster yet, and keeps trying: see journalctl -u {unit}. The other nodes must reach {} over TCP and UDP, and the cluster must be at level 3",
            config.node,
            config.this_member().peer_address
        );
        std::thread::sleep(POLL_PERIOD);
    }
    Ok(())
}
