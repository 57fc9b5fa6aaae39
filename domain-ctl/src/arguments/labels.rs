//! Labels and selectors, written as kubectl takes them.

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
}

/// One part of a selector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// `KEY=VALUE`.
    Is(String, String),
    /// `KEY!=VALUE`; also met without that label.
    IsNot(String, String),
    /// `KEY`.
    Has(String),
    /// `!KEY`.
    Lacks(String),
}

/// Reads one part of a selector.
pub(super) fn requirement(text: &str) -> Result<Requirement, &'static str> {
    // Text that no label can hold would select nothing, or everything, without a word.
    let word = |text: &str| {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-/".contains(letter);
        text.trim()
            .chars()
            .all(is_plain)
            .then(|| text.trim().to_owned())
    };
    let key = |text: &str| word(text).filter(|key| !key.is_empty());
    let read = || {
        Some(if let Some((name, value)) = text.split_once("!=") {
            Requirement::IsNot(key(name)?, word(value)?)
        } else if let Some((name, value)) = text.split_once("==").or(text.split_once('=')) {
            Requirement::Is(key(name)?, word(value)?)
        } else if let Some(name) = text.trim().strip_prefix('!') {
            Requirement::Lacks(key(name)?)
        } else {
            Requirement::Has(key(text)?)
        })
    };
    read().ok_or("use KEY=VALUE, KEY!=VALUE, KEY or !KEY, with commas between them")
}

fn change(text: &str) -> Result<(String, Option<String>), &'static str> {
    match (text.split_once('='), text.strip_suffix('-')) {
        (Some((key, value)), _) => Ok((key.to_owned(), Some(value.to_owned()))),
        (None, Some(key)) => Ok((key.to_owned(), None)),
        (None, None) => Err("use KEY=VALUE to set a label, or KEY- to remove it"),
    }
}
