//! `isthmusd salvage`: lists the volumes in a stopped node's data directory, and copies one to a file (I18).
//!
//! It never writes to the directory, and needs neither a cluster nor kvdb. Reading order: `overlay` (the read-only disk), `listing`
//! (names), `copy`.

mod copy;
mod listing;
mod overlay;

use crate::standard_output::say;
use anyhow::{Context, ensure};
use isthmus_catalog::Catalog;
use isthmus_disk::DirectoryLock;
use isthmus_host::salvage::Salvage;
use listing::Listing;
use overlay::Overlay;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The exit code when the command did all that it could, and something is damaged or missing.
const INCOMPLETE: u8 = 3;

/// The command line of salvage.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  isthmusd salvage /var/lib/isthmus\n  isthmusd salvage /var/lib/isthmus db /mnt/rescue/db.raw\n  isthmusd salvage /var/lib/isthmus db@tonight /mnt/rescue/tonight.raw\nThe node must be stopped. Its data directory is only read.\nExit codes: 0 all is intact, 1 failed, 2 wrong usage, 3 done, but something is damaged or missing."
)]
pub struct Options {
    /// The node's data directory; alone, it lists the volumes and snapshots there
    data_dir: PathBuf,
    /// The volume or snapshot to read, by name or id; without FILE, it is only checked
    #[arg(value_name = "VOLUME[@SNAPSHOT]")]
    source: Option<String>,
    /// The sparse raw file to write; bad blocks become zeroes
    file: Option<PathBuf>,
    /// Replace FILE if it exists
    #[arg(long, requires = "file")]
    overwrite: bool,
    /// Output format
    #[arg(long, short, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

/// Does what the command line says.
///
/// # Errors
/// One line for the operator. No file was written then.
pub fn run(options: &Options) -> anyhow::Result<ExitCode> {
    let folder = options.data_dir.as_path();
    std::fs::read_dir(folder).with_context(|| format!("can't read {}", folder.display()))?;
    ensure!(
        ["store", "volumes"]
            .iter()
            .any(|it| folder.join(it).exists()),
        "{} is not a node's data directory: see data_dir in the node's configuration file",
        folder.display()
    );
    let _lock = DirectoryLock::acquire_for_reading(folder)?;
    let mut salvage = Salvage::open(Overlay::new(folder))
        .with_context(|| format!("can't list the volumes in {}", folder.display()))?;
    let node = crate::store::owner(folder).map(|(_, node)| node);
    let listing = Listing::new(&salvage, &catalog(folder), node);
    let (json, text, is_intact) = match &options.source {
        None => (
            serde_json::to_value(&listing)?,
            listing.text(),
            listing.is_intact(),
        ),
        Some(name) => {
            let report = copy::copy(&mut salvage, &listing.find(name)?, options)?;
            (serde_json::to_value(&report)?, report.text(), report.intact)
        }
    };
    say(&match options.output {
        Output::Table => text,
        Output::Json => format!("{json:#}\n"),
    })?;
    Ok(ExitCode::from(if is_intact { 0 } else { INCOMPLETE }))
}

/// The newest catalog that can be read from any generation's files; an empty one if there is none.
fn catalog(folder: &Path) -> Catalog {
    let names = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let catalogs = (names.filter(|name| name.starts_with("raft")))
        .filter_map(|name| isthmus_kvdb::remains(&mut Overlay::new(folder), &name).ok())
        .map(|remains| remains.catalog);
    let newest = catalogs.max_by_key(|catalog| (catalog.generation, catalog.revision));
    newest.unwrap_or_default()
}
