//! Which volumes a schedule means now.

use isthmus_catalog::{Catalog, DrillTarget, Membership, Subjects};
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

/// Finds the volumes of a drill. A selector leaves out those that have no such copy yet, and an empty one matches all others.
///
/// # Errors
/// How to write a selector, if this is none.
pub fn find_for_drill<'a>(
    catalog: &Catalog,
    subjects: &'a Subjects,
    target: &DrillTarget,
) -> Result<Found<'a>, String> {
    let mut found = match subjects {
        Subjects::Named(_) => return find(catalog, subjects),
        Subjects::Selected(selector) if selector.is_empty() => Found {
            volumes: catalog.volumes.live().map(|(id, _)| *id).collect(),
            ..Found::default()
        },
        Subjects::Selected(_) => find(catalog, subjects)?,
    };
    found.volumes.retain(|&id| {
        let (volume, has_point) = (&catalog.volumes[&id], catalog.point_of_copy(id).is_some());
        let is_ready = match target {
            DrillTarget::Site(_) => has_point || !(volume.is_standby || volume.restore.is_some()),
            DrillTarget::Protection(_) => has_point,
            DrillTarget::Repository(_) => true,
        };
        is_ready && has_copy(catalog, id, target)
    });
    Ok(found)
}

/// Whether the volume has this copy. A drill of a missing one would leave a failure that no later drill clears.
pub fn has_copy(catalog: &Catalog, id: VolumeId, target: &DrillTarget) -> bool {
    match target {
        DrillTarget::Site(_) => true,
        DrillTarget::Protection(name) => {
            let record = catalog.far.protections.get(name);
            record.and_then(|it| it.members.get(&id)) == Some(&Membership::Current)
        }
        DrillTarget::Repository(name) => {
            let backups = (catalog.repositories.get(name)).and_then(|it| it.volumes.get(&id));
            backups.is_some_and(|it| it.newest.is_some())
        }
    }
}

/// Whether the target is a protection that this cluster does not receive at present. Its schedule rests meanwhile.
pub fn is_drilled_by_peer(catalog: &Catalog, target: &DrillTarget) -> bool {
    matches!(target, DrillTarget::Protection(name)
        if catalog.far.protections.contains_key(name) && catalog.check_drill_target(target).is_err())
}

/// The volumes to drill now.
///
/// # Errors
/// Why there are none, or which named ones do not exist.
pub fn to_drill(
    catalog: &Catalog,
    subjects: &Subjects,
    target: &DrillTarget,
) -> Result<BTreeSet<VolumeId>, String> {
    (catalog.check_drill_target(target)).map_err(|it| it.to_string())?;
    let found = find_for_drill(catalog, subjects, target)?;
    if !found.lacking.is_empty() {
        let names = found.lacking.join(", ");
        return Err(format!("these volumes do not exist: {names:.300}"));
    }
    let place = catalog.drill_target_in_words(target);
    if let Some(id) = (found.volumes.iter()).find(|id| !has_copy(catalog, **id, target)) {
        return Err(format!(
            "volume {} is not in {place}",
            catalog.volumes[id].name
        ));
    }
    if found.volumes.is_empty() {
        return Err(format!("there is no matching volume in {place} yet"));
    }
    Ok(found.volumes)
}
