//! The labels by which people choose volumes and nodes.

use super::{Outcome, cut};
use crate::answer::{Answer, Refusal};
use crate::record::Catalog;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeMap;

/// Bytes of all keys and values of one volume: the catalog of the largest cluster must still fit into a snapshot file.
const ALL_BYTES_MAX: usize = 640;
/// Bytes of a key, prefix included, and of a value.
const KEY_BYTES_MAX: usize = 127;
const VALUE_BYTES_MAX: usize = 63;

impl Catalog {
    pub(super) fn label_volume(
        &mut self,
        id: VolumeId,
        changes: &BTreeMap<String, Option<String>>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let labels = changed(&volume.labels, changes)?;
        if labels == volume.labels {
            return Ok(Outcome::Unchanged(Answer::Done));
        }

        let what = format!("labelled volume {}: {}", volume.name, words(changes));
        self.volume_mut(id)?.labels = labels;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn label_node(
        &mut self,
        id: NodeId,
        changes: &BTreeMap<String, Option<String>>,
    ) -> Result<Outcome, Refusal> {
        let node = self.node_mut(id)?;
        let labels = changed(&node.labels, changes)?;
        if labels == node.labels {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        node.labels = labels;
        let what = format!("labelled node {}: {}", node.name, words(changes));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Refuses too many, and those that are not spelled as Kubernetes wants it.
    pub(super) fn check_labels(labels: &BTreeMap<String, String>) -> Result<(), Refusal> {
        let bytes: usize = labels
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        if labels.len() > Catalog::LABELS_MAX || bytes > ALL_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "a node or a volume has at most {} labels, with {ALL_BYTES_MAX} characters in all: remove or shorten some",
                Catalog::LABELS_MAX
            )));
        }
        for (key, value) in labels {
            if key.len() > KEY_BYTES_MAX || !key.splitn(2, '/').all(is_word) {
                return Err(Refusal::Invalid(format!(
                    "label key {:?}: use 1 to {KEY_BYTES_MAX} of A-Z a-z 0-9 . _ - and at most one /, and begin and end with a letter or digit",
                    cut(key)
                )));
            }
            if value.len() > VALUE_BYTES_MAX || !(value.is_empty() || is_word(value)) {
                return Err(Refusal::Invalid(format!(
                    "value {:?} of label {key}: use up to {VALUE_BYTES_MAX} of A-Z a-z 0-9 . _ - and begin and end with a letter or digit",
                    cut(value)
                )));
            }
        }
        Ok(())
    }
}

fn changed(
    labels: &BTreeMap<String, String>,
    changes: &BTreeMap<String, Option<String>>,
) -> Result<BTreeMap<String, String>, Refusal> {
    let mut labels = labels.clone();
    for (key, value) in changes {
        match value {
            Some(value) => labels.insert(key.clone(), value.clone()),
            None => labels.remove(key),
        };
    }
    Catalog::check_labels(&labels)?;
    Ok(labels)
}

fn words(changes: &BTreeMap<String, Option<String>>) -> String {
    let each = changes.iter().map(|(key, value)| match value {
        Some(value) => format!("{key}={value}"),
        None => format!("{key}-"),
    });
    Vec::from_iter(each).join(" ")
}

fn is_word(text: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|it| is_plain(it) || "._-".contains(it))
}
