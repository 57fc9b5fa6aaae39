//! `isthmusd attachments`.

use super::local::{self, Local};
use crate::standard_output::say;
use isthmus_api::text::visible;
use isthmus_attach::device::Device;
use isthmus_attach::route::Standing;
use serde::Serialize;
use std::path::PathBuf;

/// The command line of attachments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  isthmusd attachments -o json\nFor other machines, see domain-ctl describe volume."
)]
pub struct List {
    /// Output format
    #[arg(long, short, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

#[derive(Serialize)]
struct Item {
    volume: String,
    device: Option<PathBuf>,
    node: String,
    shared: bool,
    read_only: bool,
    since_ms: u64,
    state: &'static str,
    connected_to: Option<String>,
    reason: Option<String>,
}

/// Prints this machine's attachments. It asks no node.
///
/// # Errors
/// The machine does not tell.
pub fn list(wanted: &List) -> anyhow::Result<()> {
    local::check_root()?;
    let items: Vec<Item> = Local::all(None)?
        .iter()
        .map(item)
        .collect::<Result<_, _>>()?;
    match wanted.output {
        Output::Json => say(&format!("{:#}\n", serde_json::json!({ "items": items }))),
        Output::Table if items.is_empty() => say("No volumes are attached to this machine\n"),
        Output::Table => say(&table(&items)),
    }
}

fn item(local: &Local) -> anyhow::Result<Item> {
    let (state, connected_to, reason) = match local.standing()? {
        Standing::Connected(node) => ("Connected", Some(node), None),
        Standing::Waiting(reason) => ("Waiting", None, Some(reason)),
        Standing::Ended(reason) => ("Ended", None, Some(reason)),
    };
    let attachment = &local.record.attachment;
    Ok(Item {
        volume: local.record.volume.clone(),
        device: local.device()?.map(Device::path),
        node: attachment.node.clone(),
        shared: attachment.shared,
        read_only: attachment.read_only,
        since_ms: attachment.since_ms,
        state,
        connected_to,
        reason,
    })
}

fn table(items: &[Item]) -> String {
    let mut rows = vec![["VOLUME", "DEVICE", "NODE", "MODE", "STATE"].map(str::to_owned)];
    for item in items {
        let access = if item.read_only {
            "read-only"
        } else {
            "read-write"
        };
        let state = match (&item.connected_to, &item.reason) {
            (Some(node), _) => format!("{} to {node}", item.state),
            (None, reason) => format!("{}: {}", item.state, reason.as_deref().unwrap_or_default()),
        };
        rows.push([
            item.volume.clone(),
            item.device
                .as_ref()
                .map_or_else(|| "-".to_owned(), |path| path.display().to_string()),
            item.node.clone(),
            format!("{access}{}", if item.shared { ",shared" } else { "" }),
            visible(&state),
        ]);
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let mut text = String::new();
    for row in &rows {
        let cells = row
            .iter()
            .enumerate()
            .map(|(column, cell)| format!("{cell:0$}", width(column)));
        text += cells.collect::<Vec<_>>().join("   ").trim_end();
        text.push('\n');
    }
    text
}
