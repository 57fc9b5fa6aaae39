//! Which volumes a schedule means now.

use isthmus_catalog::{Catalog, Subjects};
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
                // A far copy has them too, and is being written most of the time.
                catalog.volumes[id].is_standby
                    || intake.is_some_and(|(_, it)| it.volumes.get(id).is_some_and(|it| it.is_new))
            };
            found
                .volumes
                .extend(volumes.map(|(id, _)| *id).filter(|id| !is_incomplete(id)));
        }
    }
    Ok(found)
}
