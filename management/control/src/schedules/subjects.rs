//! Which volumes a schedule means now.

use isthmus_catalog::{Catalog, Membership, Subjects};
use isthmus_engine::VolumeId;
use isthmus_notation::Selector;
use std::collections::BTreeSet;

/// What was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found<'a> {
    /// None of them is deleted.
    pub volumes: BTreeSet<VolumeId>,
    /// Names that no volume has.
    pub lacking: Vec<&'a str>,
    /// The far copies that a selector matches, but that are left out.
    pub skipped_copies: BTreeSet<VolumeId>,
}

impl Found<'_> {
    /// Why this selector has given no volume.
    #[must_use]
    pub fn why_none(&self, selector: &str) -> String {
        match self.skipped_copies.is_empty() {
            true => format!("no volume has the labels {selector:.200}"),
            false => format!(
                "only standby volumes have the labels {selector:.200}, and they need a usable point and level 4: see domain-ctl get protections"
            ),
        }
    }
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
            let parsed: Selector = (selector.parse())
                .map_err(|usage| format!("{selector:?} is not a selector: {usage}"))?;
            let volumes = catalog
                .volumes
                .live()
                .filter(|(_, it)| parsed.selects(&it.labels));
            // A copy has its original's labels while it is being restored, and can't be snapshotted until then.
            let is_incomplete = |id: &VolumeId| {
                let intake = catalog.intake_of(*id);
                intake.is_some_and(|(_, it)| it.volumes.get(id).is_some_and(|it| it.is_new))
            };
            let is_current_copy = |id: VolumeId| {
                catalog.point_of_copy(id).is_some()
                    && catalog
                        .protection_of(id)
                        .is_some_and(|it| it.1.members[&id] == Membership::Current)
            };
            for (id, volume) in volumes {
                if volume.is_standby && !is_current_copy(*id) {
                    found.skipped_copies.insert(*id);
                } else if !is_incomplete(id) {
                    found.volumes.insert(*id);
                }
            }
        }
    }
    Ok(found)
}
