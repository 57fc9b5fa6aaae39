//! Labels, written as kubectl takes them.

use clap::Subcommand;

/// What to label.
#[derive(Debug, Subcommand)]
pub enum Label {
    /// A volume
    #[command(
        alias = "volumes",
        after_help = "Examples:\n  domain-ctl label volume db app=shop tier=gold\n  domain-ctl label volume db tier-"
    )]
    Volume {
        /// The volume's name
        name: String,
        /// KEY=VALUE sets a label, and KEY- removes it
        #[arg(required = true, value_name = "KEY=VALUE|KEY-", value_parser = change)]
        changes: Vec<(String, Option<String>)>,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// A node, for disk selectors
    #[command(
        alias = "nodes",
        after_help = "Example:\n  domain-ctl label node a1-nvme3 tier=nvme"
    )]
    Node {
        /// The node's name
        name: String,
        /// KEY=VALUE sets a label, and KEY- removes it
        #[arg(required = true, value_name = "KEY=VALUE|KEY-", value_parser = change)]
        changes: Vec<(String, Option<String>)>,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

fn change(text: &str) -> Result<(String, Option<String>), &'static str> {
    match (text.split_once('='), text.strip_suffix('-')) {
        (Some((key, value)), _) => Ok((key.to_owned(), Some(value.to_owned()))),
        (None, Some(key)) => Ok((key.to_owned(), None)),
        (None, None) => Err("use KEY=VALUE to set a label, or KEY- to remove it"),
    }
}

/// A new object's label. A misspelled one is refused before the object is made.
pub(super) fn label(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("use KEY=VALUE")?;
    let label = (key.to_owned(), value.to_owned());
    let selector = text.parse::<isthmus_notation::Selector>();
    let is_plain = !text.contains(['!', ' ', '(']) && !value.contains(['=', '/']);
    match selector {
        Ok(_) if is_plain => Ok(label),
        _ => Err("use KEY=VALUE, with A-Z a-z 0-9 . _ - and at most one / in the key".to_owned()),
    }
}
