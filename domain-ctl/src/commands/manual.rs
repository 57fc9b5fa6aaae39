//! What is generated from the grammar: shell completions and manual pages.

use super::CommandLine;
use crate::failure::Failure;
use crate::output;
use isthmus_manual::Shell;
use std::path::Path;

/// `completion SHELL`.
pub fn completion(shell: Shell) {
    output::say(&isthmus_manual::completion(CommandLine::grammar(), shell));
}

/// `manual --all FOLDER`.
pub fn all(folder: &Path) -> Result<(), Failure> {
    isthmus_manual::write_all(CommandLine::grammar(), folder).map_err(|error| {
        Failure::Plain(format!(
            "error: can't write manual pages into {}: {error}",
            folder.display()
        ))
    })
}

/// `manual [WORD...]`.
pub fn page(words: &[String]) -> Result<(), Failure> {
    let page = isthmus_manual::page(CommandLine::grammar(), words);
    output::say(&page.map_err(Failure::Usage)?);
    Ok(())
}
