//! Which of the receiver's volumes gets a volume's data (I21, decision 88).

use super::wire::VolumeDetails;
use isthmus_catalog::{Catalog, Level, ProtectionRecord, Provenance};
use isthmus_control::time::SKEW_MS;
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use isthmus_transfer::stream::Header;

/// The result of comparing a copy with an offered volume of the same name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Likeness {
    Same,
    Different,
    /// Only the name speaks for it: the first transfer after the roles have changed, from a source without identities.
    Unknown,
}

/// None if a new volume is needed. The catalog then sets a copy with that name aside.
pub(super) fn destination(
    catalog: &Catalog,
    record: &ProtectionRecord,
    offered: &Header,
    details: Option<&VolumeDetails>,
) -> Option<VolumeId> {
    let (name, is_newest_level) = (&offered.volume.name, catalog.level >= Level::FOURTH);
    // A volume can't shrink, so a copy that has grown stays larger. A worker of version 0.3 would not zero its end.
    let fits = |id: VolumeId, may_be_larger: bool| {
        let may_be_larger = may_be_larger && is_newest_level && !Mutation::CopyGrownVolumes.is_on();
        catalog.volumes.get(&id).is_some_and(|it| {
            !catalog.is_stranded_copy(id)
                && it.block_bytes == offered.volume.block_bytes
                && (it.bytes <= offered.volume.bytes || may_be_larger)
        })
    };
    let namesake = catalog.volumes.named(name).map(|it| it.0);
    let namesake = namesake.filter(|it| !catalog.yields_name(*it, record));
    // The catalog accepts a volume from outside the protection only if it is a seed, or rejoins.
    if namesake.is_some_and(|it| !record.members.contains_key(&it))
        || Mutation::MatchCopiesByName.is_on()
    {
        // A deleted protection may have left the copy of another volume under this name.
        let is_same = |id| {
            is_seed_for(catalog, id, (offered, details)) || Mutation::MatchCopiesByName.is_on()
        };
        return namesake.filter(|it| fits(*it, catalog.may_rejoin(*it, record)) && is_same(*it));
    }
    // The source may have undeleted a volume whose copy was set aside.
    let set_aside = record
        .renamed
        .iter()
        .rev()
        .filter(|it| is_newest_level && it.1 == name);
    let mut candidates = namesake.into_iter().chain(set_aside.map(|it| *it.0));
    candidates.find(
        |&id| match likeness(catalog, record, id, (offered, details)) {
            Likeness::Same => fits(id, true),
            // A reverse has kept the content as a snapshot.
            Likeness::Unknown => Some(id) == namesake && fits(id, record.has_own_writes),
            Likeness::Different => false,
        },
    )
}

/// Whether a volume outside the protection was copied from the offered one.
fn is_seed_for(
    catalog: &Catalog,
    id: VolumeId,
    (offered, details): (&Header, Option<&VolumeDetails>),
) -> bool {
    if let Some((ours, theirs)) = catalog.volumes[&id].identity.zip(details) {
        return ours == theirs.identity;
    }
    let cluster_id = offered.snapshot.identity.cluster_id;
    let mut copied = catalog
        .snapshots
        .of(id)
        .filter_map(|(_, it)| Some((it, it.provenances.get(&id)?)));
    let Some((snapshot, origin)) = copied.rfind(|it| it.1.cluster_id == cluster_id) else {
        return false;
    };
    // A reinstalled peer's numbers may have caught up, but its volume is younger than the copied data.
    let taken_ms = snapshot
        .original_ms
        .unwrap_or(snapshot.created_ms.saturating_add(SKEW_MS));
    let is_younger = details.is_some_and(|it| {
        it.identity.cluster_id == cluster_id && it.identity.created_ms > taken_ms
    });
    precedes(origin, offered) && !is_younger
}

/// Whether an image from the peer is of the offered volume. A reinstalled peer uses its volumes' numbers again, but then its snapshots'
/// numbers have gone back too.
fn precedes(copied: &Provenance, offered: &Header) -> bool {
    copied.volume_id == offered.snapshot.volume_id
        && copied.snapshot_id <= offered.snapshot.identity.snapshot_id
}

fn likeness(
    catalog: &Catalog,
    record: &ProtectionRecord,
    copy: VolumeId,
    (offered, details): (&Header, Option<&VolumeDetails>),
) -> Likeness {
    if details.is_some_and(|it| Some(it.identity) == catalog.identity(copy)) {
        return Likeness::Same;
    }
    let knows_theirs = details.is_some_and(|it| it.is_identity_known);
    if knows_theirs
        && catalog
            .volumes
            .get(&copy)
            .is_some_and(|it| it.identity.is_some())
    {
        return Likeness::Different;
    }
    // Without identities, the points tell which of the peer's volumes the copy came from.
    let image = &offered.snapshot;
    let points = catalog
        .points(record)
        .filter(|it| catalog.covers(*it, copy));
    let last = points
        .map(|it| catalog.provenance(it.snapshot, copy))
        .rfind(|it| it.cluster_id == image.identity.cluster_id);
    match last {
        Some(it) if precedes(&it, offered) => Likeness::Same,
        Some(_) => Likeness::Different,
        None if knows_theirs && record.received.is_none() => Likeness::Different,
        None => Likeness::Unknown,
    }
}
