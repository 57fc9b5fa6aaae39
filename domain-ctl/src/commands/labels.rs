//! Volumes' labels: changing them, and choosing by them.

use crate::arguments::Label;
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{LabelVolume, endpoints};
use isthmus_notation::Selector;
use std::collections::BTreeMap;

/// `label volume NAME KEY=VALUE… KEY-…`.
pub fn change(
    client: &Client,
    Label::Volume {
        name,
        changes,
        reason,
    }: Label,
) -> Result<(), Failure> {
    let wanted = LabelVolume {
        labels: changes.into_iter().collect(),
        reason,
    };
    let volume = client.call(&endpoints::label_volume(&name, &wanted).untyped())?;
    output::print(&volume, |_| format!("Volume {name} labeled successfully\n"))
}

/// Whether labels meet all requirements.
pub fn selects(selectors: &[Selector], labels: &BTreeMap<String, String>) -> bool {
    selectors.iter().all(|it| it.selects(labels))
}

/// `app=db, tier=gold`.
pub fn text(labels: &BTreeMap<String, String>) -> String {
    let each: Vec<String> = labels
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    each.join(", ")
}
