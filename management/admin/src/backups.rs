//! Handlers of repositories and backups. Only data nodes can open a repository, so the handlers ask one of them.
//!
//! Reading order: `asking`, `listing`, `repositories`, `files`, `taking`, `restoring`.

mod asking;
mod files;
mod listing;
mod repositories;
mod restoring;
mod taking;
