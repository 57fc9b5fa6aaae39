//! Which volumes a schedule means now.

use isthmus_catalog::{Catalog, Subjects};
use isthmus_engine::VolumeId;
use std::collections::{BTreeMap, BTreeSet};

/// What was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found<'a> {
    /// None of them is deleted.
    pub volumes: BTreeSet<VolumeId>,
    /// Names that no volume has.
    pub lacking: Vec<&'a str>,
}

/// Finds the volumes.
///
/// # Errors
/// How to write a selector, if this is none.
pub fn find<'a>(catalog: &Catalog, subjects: &'a Subjects) -> Result<Found<'a>, String> {
    let mut found = Found::default();
    match subjects {
        Subjects::Named(names) => {
            for name in names {
                match catalog.volumes.named(name) {
                    Some((id, _)) => found.volumes.extend([id]),
                    None => found.lacking.push(name),
                }
            }
        }
        Subjects::Selected(selector) => {
            let terms: Option<Vec<Term<'_>>> = selector.split(',').map(Term::parse).collect();
            let terms = terms.ok_or_else(|| {
                format!("{selector:?} is no selector: use KEY=VALUE, KEY!=VALUE, KEY or !KEY, with commas between them")
            })?;
            let volumes = catalog.volumes.live();
            let volumes =
                volumes.filter(|(_, it)| terms.iter().all(|term| term.is_met(&it.labels)));
            found.volumes.extend(volumes.map(|(id, _)| *id));
        }
    }
    Ok(found)
}

/// One part of a selector.
struct Term<'a> {
    key: &'a str,
    /// None: any.
    value: Option<&'a str>,
    is_negated: bool,
}

impl<'a> Term<'a> {
    fn parse(text: &'a str) -> Option<Term<'a>> {
        let mut operators = ["!=", "==", "="].into_iter();
        let pair = operators.find_map(|it| Some((text.split_once(it)?, it == "!=")));
        let (key, value, is_negated) = match (pair, text.trim().strip_prefix('!')) {
            (Some(((key, value), is_negated)), _) => (key, Some(value.trim()), is_negated),
            (None, Some(key)) => (key, None, true),
            (None, None) => (text, None, false),
        };
        // Text that no label can hold would select nothing, or everything, without a word.
        let is_word = |it: &str| {
            it.chars()
                .all(|it| it.is_ascii_alphanumeric() || "._-/".contains(it))
        };
        let key = key.trim();
        (!key.is_empty() && is_word(key) && value.is_none_or(is_word)).then_some(Term {
            key,
            value,
            is_negated,
        })
    }

    fn is_met(&self, labels: &BTreeMap<String, String>) -> bool {
        let label = labels.get(self.key);
        label.is_some_and(|it| self.value.is_none_or(|value| value == it)) != self.is_negated
    }
}
