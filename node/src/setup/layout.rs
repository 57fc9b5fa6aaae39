//! Where an installed node keeps its files.

use isthmus_config::Config;
use std::path::{Component, Path, PathBuf};

/// The configuration file.
pub const CONFIG: &str = "/etc/isthmus/isthmusd.toml";
/// The folder that holds it.
pub const CONFIG_FOLDER: &str = "/etc/isthmus";
/// The data directory that `isthmusd.service` expects.
pub const DATA_DIR: &str = "/var/lib/isthmus";
/// Tells the unit about any other data directory.
pub const DROP_IN: &str = "/etc/systemd/system/isthmusd.service.d/data-dir.conf";
/// Keeps needrestart from restarting the units. The Debian package has this file, too.
pub const NEEDRESTART: &str = "/etc/needrestart/conf.d/isthmus.conf";

/// A node's files, in the order in which they are installed. The configuration is last: a node that has it is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Authority,
    AuthorityKey,
    Key,
    Certificate,
    Config,
}

impl Part {
    pub const ALL: [Part; 5] = [
        Part::Authority,
        Part::AuthorityKey,
        Part::Key,
        Part::Certificate,
        Part::Config,
    ];

    /// Its path in a bundle, and below [`CONFIG_FOLDER`].
    pub fn path(self, node: &str) -> PathBuf {
        match self {
            Part::Authority => "tls/ca.pem".into(),
            Part::AuthorityKey => "tls/ca-key.pem".into(),
            Part::Key => format!("tls/{node}-key.pem").into(),
            Part::Certificate => format!("tls/{node}.pem").into(),
            Part::Config => "isthmusd.toml".into(),
        }
    }

    pub fn mode(self) -> u32 {
        match self {
            Part::AuthorityKey | Part::Key => 0o600,
            Part::Authority | Part::Certificate | Part::Config => 0o644,
        }
    }
}

/// The file that was named, or else the installed one.
///
/// # Errors
/// None was named, and no node is installed.
pub fn or_installed(named: Option<PathBuf>) -> anyhow::Result<PathBuf> {
    anyhow::ensure!(
        named.is_some() || Path::new(CONFIG).try_exists().unwrap_or(true),
        "no node is installed here ({CONFIG} does not exist): run isthmusd config install NAME.tar, or name a configuration file (see --help)"
    );
    Ok(named.unwrap_or_else(|| CONFIG.into()))
}

/// The folder that has a subfolder for each disk that was added to the node of this file.
pub fn disks_folder(first: &Path) -> PathBuf {
    first.with_file_name("disks")
}

/// The configuration files in it.
pub fn disk_configs(first: &Path) -> impl Iterator<Item = PathBuf> {
    let folders = std::fs::read_dir(disks_folder(first))
        .into_iter()
        .flatten()
        .flatten();
    folders
        .map(|it| it.path().join(Part::Config.path("")))
        .filter(|it| it.exists())
}

/// Points a configuration at its node's certificates below `folder`.
pub fn name_certificates(config: &mut Config, folder: &Path) {
    config.tls.authority = folder.join(Part::Authority.path(&config.node));
    config.tls.certificate = folder.join(Part::Certificate.path(&config.node));
    config.tls.key = folder.join(Part::Key.path(&config.node));
}

/// Checks that a configuration can be installed.
///
/// # Errors
/// Its paths lead elsewhere, collide, or can't be written into a unit file.
pub fn check(config: &Config) -> anyhow::Result<()> {
    let (node, data_dir) = (&config.node, &config.data_dir);
    anyhow::ensure!(
        node != "ca" && !node.ends_with("-key"),
        "a node can't be named {node}, because its files would be mistaken for others: choose another name"
    );
    let mut expected = config.clone();
    name_certificates(&mut expected, Path::new(""));
    anyhow::ensure!(
        expected == *config,
        "[tls] must name tls/ca.pem, tls/{node}.pem and tls/{node}-key.pem"
    );
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+@".contains(letter);
    anyhow::ensure!(
        data_dir.is_absolute()
            && data_dir.components().all(|it| it != Component::ParentDir)
            && data_dir.to_string_lossy().chars().all(plain),
        "{data_dir:?} can't be the data directory: use an absolute path of letters, digits and / . _ - + @, without '..'"
    );
    anyhow::ensure!(
        data_dir.parent().is_some() && !data_dir.starts_with("/etc"),
        "{data_dir:?} can't be the data directory: give the node one of its own, such as /srv/isthmus"
    );
    Ok(())
}
