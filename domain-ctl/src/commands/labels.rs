//! Volumes' labels: changing them, and choosing by them.

use crate::arguments::Label;
use crate::client::{Client, segment};
use crate::failure::Failure;
use crate::output;
use isthmus_api::LabelVolume;
use isthmus_api::client::Method;
use isthmus_notation::Selector;
use serde_json::Value;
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
    let path = format!("/v1/volumes/{}/labels", segment(&name));
    let volume: Value = client.change(Method::POST, &path, Some(&wanted))?;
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
