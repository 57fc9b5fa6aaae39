//! `context` and `logout`. They ask no cluster, and print no token.

use crate::arguments::{API_DEFAULT, ContextAction};
use crate::contexts::{Contexts, LOCAL};
use crate::failure::Failure;
use crate::{output, table};
use serde::Serialize;

#[derive(Serialize)]
struct List<'a> {
    current: &'a str,
    items: Vec<Item<'a>>,
}

#[derive(Serialize)]
struct Item<'a> {
    name: &'a str,
    addresses: Vec<String>,
}

/// `context [list|use|delete]`.
pub fn run(action: Option<&ContextAction>) -> Result<(), Failure> {
    match action {
        None | Some(ContextAction::List) => show(rows),
        Some(ContextAction::Delete { name }) => logout(Some(name)),
        Some(ContextAction::Use { name }) => {
            Contexts::update(|contexts| {
                contexts.current = match name.as_str() {
                    LOCAL => None,
                    name => Some(contexts.named(name).map(|_| name.to_owned())?),
                };
                Ok(())
            })?;
            show(|_| format!("Using context {name}\n"))
        }
    }
}

/// Forgets the context of this name, or the current one.
pub fn logout(name: Option<&str>) -> Result<(), Failure> {
    let current = Contexts::load()?.current;
    let Some(name) = name.or(current.as_deref()) else {
        return show(|_| "No saved context is in use\n".to_owned());
    };
    Contexts::update(|contexts| {
        contexts.named(name)?;
        contexts.all.remove(name);
        contexts.current.take_if(|it| it.as_str() == name);
        Ok(())
    })?;
    show(|List { current, .. }| {
        format!(
            "Deleted context {name}. Its credential stays valid until it expires or is revoked.\nUsing context {current}\n"
        )
    })
}

fn show(text: impl FnOnce(&List<'_>) -> String) -> Result<(), Failure> {
    let contexts = Contexts::load()?;
    let local = Item {
        name: LOCAL,
        addresses: API_DEFAULT.split(',').map(str::to_owned).collect(),
    };
    let saved = contexts.all.iter().map(|(name, it)| Item {
        name,
        addresses: it.addresses(),
    });
    let list = List {
        current: contexts.current.as_deref().unwrap_or(LOCAL),
        items: saved.chain([local]).collect(),
    };
    output::print(&list, text)
}

fn rows(list: &List<'_>) -> String {
    let rows = list.items.iter().map(|it| {
        let mark = if it.name == list.current { "*" } else { "" };
        vec![mark.to_owned(), it.name.to_owned(), it.addresses.join(",")]
    });
    table::render(&["CURRENT", "NAME", "ADDRESSES"], &rows.collect::<Vec<_>>())
}
