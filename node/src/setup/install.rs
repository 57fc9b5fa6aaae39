//! `isthmusd config install`: puts a bundle's files in their places.

use super::account::Account;
use super::bundle::{Bundle, Parts};
use super::layout::{self, Part};
use super::{files, fitness};
use crate::standard_output::say;
use crate::{prerequisites, store};
use anyhow::{Context, anyhow, ensure};
use clap::Args;
use isthmus_config::Config;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

/// What to install, and where.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  isthmusd config install a1.tar\n  systemctl enable --now isthmusd\nRepeating it is safe: files that exist are kept, and another node is never replaced."
)]
pub struct Install {
    /// The node's bundle, from config new-cluster or config new-node
    bundle: PathBuf,
    /// Install everything below this directory, including the data. The node can run there
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// The certificate that your own authority signed (PEM), followed by any intermediates. Replaces an installed one
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
}

/// Installs what is missing, and says how to start the node.
///
/// # Errors
/// What is wrong with the bundle or the machine, before anything is written; or what the file system said.
pub fn install(wanted: &Install) -> anyhow::Result<()> {
    let bundle = Bundle::unpack(&files::read(&wanted.bundle)?).map_err(|error| {
        anyhow!(
            "{} is not a usable bundle: {error:#}. Copy the file that config new-cluster or new-node wrote",
            wanted.bundle.display()
        )
    })?;
    let certificate = wanted
        .certificate
        .as_deref()
        .map(files::read_public)
        .transpose()?;
    let root = Root::new(&wanted.root)?;
    let owner = Account::below(&root.0)?;
    Plan::new(&root, &bundle, certificate.as_deref())?;

    // The lock needs the folder, which a refusal must not leave behind. So the plan is made again under the lock.
    let _lock = root.lock()?;
    let plan = Plan::new(&root, &bundle, certificate.as_deref())?;
    let written = plan.carry_out(&root, owner)?;
    say(&format!("{written}{}", plan.report(&root)?))
}

/// Installs a bundle under the caller's lock, and returns the warnings.
pub(super) fn place(
    root: &Root,
    bundle: &Bundle,
    owner: Option<Account>,
) -> anyhow::Result<Vec<String>> {
    let plan = Plan::new(root, bundle, None)?;
    plan.carry_out(root, owner)?;
    Ok(plan.warnings)
}

/// The absolute path that stands for `/`.
pub(super) struct Root(pub PathBuf);

impl Root {
    pub fn new(path: &Path) -> std::io::Result<Root> {
        path.canonicalize()
            .or_else(|_| std::path::absolute(path))
            .map(Root)
    }

    /// Creates the configuration's folder, and keeps other installations out until the result is dropped.
    pub fn lock(&self) -> anyhow::Result<File> {
        let folder = self.place(layout::CONFIG_FOLDER)?;
        files::create_folders(&folder)?;
        let lock = File::open(&folder)?;
        lock.try_lock()
            .context("another installation is running here: wait for it to finish")?;
        Ok(lock)
    }

    pub fn is_system(&self) -> bool {
        self.0 == Path::new("/")
    }

    /// Where an absolute path lies below the root, unless a link leads out of it.
    pub fn place(&self, path: impl AsRef<Path>) -> anyhow::Result<PathBuf> {
        let place = self.0.join(path.as_ref().strip_prefix("/")?);
        if let Ok(root) = self.0.canonicalize() {
            let real = place.ancestors().find_map(|it| it.canonicalize().ok());
            ensure!(
                real.is_some_and(|it| it.starts_with(&root)),
                "a link leads from {} out of {}: remove the link, or choose another --root",
                place.display(),
                root.display()
            );
        }
        Ok(place)
    }
}

/// What an installation will do.
struct Plan {
    /// The configuration that the node will run with, its paths resolved.
    config: Config,
    /// The bundle's data directory, unless an installed file has been changed to another.
    data_dir: Option<PathBuf>,
    was_installed: bool,
    writes: Parts,
    warnings: Vec<String>,
}

impl Plan {
    fn new(root: &Root, bundle: &Bundle, certificate: Option<&[u8]>) -> anyhow::Result<Plan> {
        let folder = root.place(layout::CONFIG_FOLDER)?;
        let mut writes = bundle.parts.clone();
        let mut fresh = bundle.config.clone();
        layout::name_certificates(&mut fresh, &folder);
        if !root.is_system() {
            // A relative path is right both in place and once the root is booted as a system.
            let relative = Path::new("../..").join(fresh.data_dir.strip_prefix("/")?);
            writes.insert(
                Part::Config,
                with_data_dir(&writes[&Part::Config], &relative)?,
            );
            fresh.data_dir = folder.join(relative);
        }
        let installed = installed(&root.place(layout::CONFIG)?, &fresh)?;
        let was_installed = installed.is_some();
        let config = installed.unwrap_or_else(|| fresh.clone());
        ensure!(
            prerequisites::certificates(&config) == prerequisites::certificates(&fresh),
            "{} is already installed, and its [tls] names other files than the bundle's: nothing was changed. Update those files directly",
            config.node
        );
        let mut warnings = Vec::new();
        if config != fresh {
            warnings.push(
                "the installed isthmusd.toml differs from the bundle's, and was kept".to_owned(),
            );
        }
        let data_dir = (config.data_dir == fresh.data_dir).then(|| bundle.config.data_dir.clone());
        if let Some(data_dir) = &data_dir {
            let is_its_own = was_installed || data_dir == Path::new(layout::DATA_DIR);
            let place = root.place(data_dir)?;
            check_data_dir(&place, &config, is_its_own)?;
            root.place(layout::DROP_IN)?;
            warnings.extend(isthmus_disk::platform::weaknesses(&place));
        }

        // What exists wins: the node may have renewed its certificate or rotated its authority since the bundle was made.
        let mut kept = Parts::new();
        for part in Part::ALL {
            let path =
                root.place(Path::new(layout::CONFIG_FOLDER).join(part.path(&config.node)))?;
            if files::exists(&path) {
                kept.insert(part, files::read(&path)?);
                writes.remove(&part);
            }
        }
        if was_installed && kept.contains_key(&Part::Authority) {
            // If this key is gone, the operator has taken it off the machine.
            writes.remove(&Part::AuthorityKey);
        }
        if let Some(new) =
            certificate.filter(|new| kept.get(&Part::Certificate).is_none_or(|old| old != new))
        {
            writes.insert(Part::Certificate, new.to_vec());
        }
        let refusal = match kept.is_empty() {
            true => format!("can't install {}", config.node),
            false => format!(
                "can't install {} beside the files in {}/tls",
                config.node,
                folder.display()
            ),
        };
        kept.extend(writes.clone());
        warnings.extend(fitness::check(&config, &kept).context(refusal)?);
        Ok(Plan {
            config,
            data_dir,
            was_installed,
            writes,
            warnings,
        })
    }

    /// Returns a line for each file that it wrote.
    fn carry_out(&self, root: &Root, owner: Option<Account>) -> anyhow::Result<String> {
        let mut written = String::new();
        let mut write = |path: &Path, bytes: &[u8], mode, owner| {
            written += &format!("wrote {}\n", path.display());
            files::place(path, bytes, mode, owner)
        };
        if let Some(data_dir) = &self.data_dir {
            files::hand_over(&root.place(data_dir)?, 0o700, owner)?;
            let path = root.place(layout::DROP_IN)?;
            // Without a configuration, a drop-in is left over from an earlier node and may name another directory.
            if data_dir != Path::new(layout::DATA_DIR)
                && !(self.was_installed && files::exists(&path))
            {
                files::create_folders(path.parent().unwrap_or(&path))?;
                write(
                    &path,
                    drop_in(Path::new(layout::CONFIG), data_dir).as_bytes(),
                    0o644,
                    None,
                )?;
            }
        }
        if let Ok(path) = root.place(layout::NEEDRESTART)
            && path.parent().is_some_and(Path::is_dir)
            && !files::exists(&path)
        {
            let text = include_bytes!("../../../deploy/systemd/needrestart.conf");
            write(&path, text, 0o644, None)?;
        }
        let folder = root.place(layout::CONFIG_FOLDER)?;
        files::hand_over(&folder.join("tls"), 0o755, owner)?;
        for (part, bytes) in &self.writes {
            // The node may renew its certificates, but not change its configuration.
            let owner = owner.filter(|_| *part != Part::Config);
            write(
                &folder.join(part.path(&self.config.node)),
                bytes,
                part.mode(),
                owner,
            )?;
        }
        Ok(written)
    }

    fn report(&self, root: &Root) -> anyhow::Result<String> {
        let Config {
            node,
            cluster,
            listen,
            ..
        } = &self.config;
        let mut text = String::new();
        for warning in &self.warnings {
            text += &format!("warning: {warning}\n");
        }
        let ip = listen.peer.ip();
        if root.is_system()
            && UdpSocket::bind((ip, 0)).is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable)
        {
            text += &format!(
                "warning: this machine does not have {node}'s address {ip}, so the node can't start. If this is the wrong bundle, delete {} before you start it. Behind NAT, change the addresses under [listen]\n",
                layout::CONFIG_FOLDER
            );
        }
        let state = if self.writes.is_empty() {
            "is already installed"
        } else {
            "is installed"
        };
        let start = match root.is_system() {
            true => "systemctl enable --now isthmusd".to_owned(),
            false => format!(
                "isthmusd run --config {}",
                root.place(layout::CONFIG)?.display()
            ),
        };
        let when = if self.was_installed {
            "If it is not running"
        } else {
            "Next"
        };
        Ok(format!(
            "{text}Node {node} of cluster {} {state}.\n{when}: {start}\n",
            cluster.name
        ))
    }
}

/// The configuration that is installed, which must be this node's.
fn installed(file: &Path, wanted: &Config) -> anyhow::Result<Option<Config>> {
    if !files::exists(file) {
        return Ok(None);
    }
    let found = Config::load(file)
        .context("can't tell which node is installed here; correct or remove its file")?;
    let identity = |it: &Config| (it.cluster.id, it.node_id(), it.node.clone());
    let words = |it: &Config| {
        format!(
            "node {} of cluster {} (id {})",
            it.node, it.cluster.name, it.cluster.id
        )
    };
    ensure!(
        identity(&found) == identity(wanted),
        "{} belongs to {}, and the bundle to {}: nothing was changed. Check that this is the right machine. To replace the node, remove it first (docs/operate/removing.md); to run both, use --root DIR",
        file.display(),
        words(&found),
        words(wanted)
    );
    Ok(Some(found))
}

/// Refuses another node's data, and a folder in other use: it is about to become private to the node.
fn check_data_dir(folder: &Path, config: &Config, is_its_own: bool) -> anyhow::Result<()> {
    let shown = folder.display();
    if let Some((cluster, node)) = store::owner(folder) {
        ensure!(
            (cluster, node) == (config.cluster.id.0, config.node_id()),
            "{shown} holds the data of another node (id {} in cluster {cluster:016x}): nothing was changed. Move it away, or use another data directory",
            node.0
        );
        return Ok(());
    }
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        listed => listed.with_context(|| format!("can't use {shown} as the data directory"))?,
    };
    ensure!(
        is_its_own || entries.flatten().all(|it| is_spare(&it.file_name())),
        "the data directory {shown} holds other files: empty it, or create the bundle again with another --data-dir"
    );
    Ok(())
}

/// Whether a data directory with only this in it counts as empty.
pub(super) fn is_spare(name: &std::ffi::OsStr) -> bool {
    name == "lost+found" || name == crate::founding::permission::FILE
}

/// Changes that one value, and keeps the comments.
fn with_data_dir(text: &[u8], data_dir: &Path) -> anyhow::Result<Vec<u8>> {
    #[derive(serde::Deserialize)]
    struct Found {
        data_dir: toml::Spanned<String>,
    }
    let mut text = String::from_utf8(text.to_vec())?;
    let span = toml::from_str::<Found>(&text)?.data_dir.span();
    text.replace_range(span, &format!("\"{}\"", data_dir.display()));
    Ok(text.into_bytes())
}

pub(super) fn drop_in(config: &Path, data_dir: &Path) -> String {
    format!(
        "# Must match data_dir in {0}.\n[Unit]\nRequiresMountsFor={1}\n\n[Service]\nReadWritePaths={1}\n",
        config.display(),
        data_dir.display()
    )
}
