//! Changes a configuration by `--set KEY=VALUE`, and moves it to another address.

use super::{config_text, files, layout, node_flag};
use crate::standard_output::say;
use anyhow::{Context, anyhow};
use clap::Args;
use isthmus_config::Config;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use toml::{Table, Value};

/// The tables that a joining node copies from the node that admits it.
const SHARED: [&str; 6] = ["link", "timing", "failover", "journal", "scrub", "deletion"];
/// The other keys that may be set.
const OWN: [&str; 5] = [
    "metrics.listen",
    "metrics.volumes",
    "tls.names",
    "tls.lifetime_seconds",
    "api.local_users",
];

/// One `--set`.
#[derive(Clone, Debug)]
pub struct Setting {
    table: String,
    key: String,
    value: Value,
}

/// Reads `TABLE.KEY=VALUE`. A value that is not TOML is a string.
pub fn parse(text: &str) -> Result<Setting, String> {
    let form = "use TABLE.KEY=VALUE, such as failover.policy=automatic";
    let (name, value) = text.split_once('=').ok_or(form)?;
    let (table, key) = name.split_once('.').ok_or(form)?;
    if !SHARED.contains(&table) && !OWN.contains(&name) {
        return Err(format!(
            "only these can be set: the keys of {}, and {}",
            SHARED.join(", "),
            OWN.join(", ")
        ));
    }
    Ok(Setting {
        table: table.to_owned(),
        key: key.to_owned(),
        value: value.parse().unwrap_or_else(|_| value.into()),
    })
}

/// The tables that all nodes should share, as TOML.
pub fn shared(config: &Config) -> String {
    let mut tables = Table::try_from(config).unwrap_or_default();
    tables.retain(|name, _| SHARED.contains(&name));
    tables.to_string()
}

/// The configuration with another node's [`shared`] tables, and then with the settings.
///
/// # Errors
/// The key, and what is wrong with it.
pub fn applied(config: &Config, shared: &str, settings: &[Setting]) -> anyhow::Result<Config> {
    let mut tables = Table::try_from(config)?;
    let shared: Table = shared
        .parse()
        .context("the cluster's settings are not TOML")?;
    tables.extend(shared.into_iter().filter(|it| SHARED.contains(&&*it.0)));
    for Setting { table, key, value } in settings {
        if let Value::Table(table) = tables.entry(table).or_insert(Table::new().into()) {
            table.insert(key.clone(), value.clone());
        }
    }
    let text = tables.to_string();
    match Config::problems_in(&text).first() {
        Some(problem) => Err(anyhow!("{problem}")),
        None => Config::parse(&text).map_err(anyhow::Error::msg),
    }
}

/// `config adapt`.
#[derive(Debug, Args)]
pub struct Adapt {
    /// The node's configuration file [default: /etc/isthmus/isthmusd.toml]
    file: Option<PathBuf>,
    /// The machine's present address
    #[arg(long)]
    address: IpAddr,
    /// Set a configuration key; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse)]
    set: Vec<Setting>,
}

/// Rewrites the file if anything changes. Comments that were added to it are lost then.
///
/// # Errors
/// What is wrong with the result. The file is unchanged then.
pub fn adapt(wanted: &Adapt) -> anyhow::Result<()> {
    let file = layout::or_installed(wanted.file.clone())?;
    let before = Config::parse(&isthmus_config::read_text(&file)?)
        .map_err(|it| anyhow!("{}: {it}", file.display()))?;
    let after = applied(&moved(before.clone(), wanted.address)?, "", &wanted.set)?;
    if after == before {
        return Ok(());
    }
    files::place(&file, config_text::render(&after)?.as_bytes(), 0o644, None)?;
    say(&format!(
        "Updated the configuration of node {}, at {}\n",
        after.node, wanted.address
    ))
}

fn moved(mut config: Config, ip: IpAddr) -> anyhow::Result<Config> {
    let old = config.this_member().peer_address;
    let new = SocketAddr::new(ip, old.port());
    node_flag::check_reachable(new, old)?;
    // Machines may swap addresses. The catalog knows where the other one is.
    config
        .members
        .retain(|it| it.name == config.node || it.peer_address != new);
    let own = config
        .members
        .iter_mut()
        .filter(|it| it.name == config.node);
    let listen = &mut config.listen;
    let addresses = own.map(|it| &mut it.peer_address).chain([&mut listen.peer]);
    for address in addresses.chain(&mut listen.https).chain(&mut listen.nbds) {
        if address.ip() == old.ip() {
            address.set_ip(ip);
        }
    }
    Ok(config)
}
