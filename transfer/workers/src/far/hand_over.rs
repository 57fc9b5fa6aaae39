//! Below level 4, the catalog would take the source's role with volumes that a loss or a rollback has set back. It must decide as version 0.3
//! does, so it does not hear of such a hand-over.

use isthmus_catalog::{Announcement, Catalog, Level, Role};
use isthmus_mutation::Mutation;

/// Replaces each hand-over that must wait by the state that was heard before. Returns the protections' names, each with the reason.
pub fn postpone(catalog: &Catalog, peer: u64, said: &mut Announcement) -> Vec<(String, String)> {
    let mut postponed = Vec::new();
    for (name, record) in catalog.far.shared_with(peer) {
        if catalog.level < Level::FOURTH
            && let Some(state) = said
                .protections
                .get_mut(name)
                .filter(|it| it.id == record.id)
            && let (Role::Receiver, Role::HandedOver { .. }) =
                (record.standing.role, state.standing.role)
            && let Some(heard) = &record.heard
            && let Some(id) = catalog.copy_set_back(record)
            && !Mutation::TrustLostPoints.is_on()
        {
            state.clone_from(heard);
            let why = format!(
                "the relocation waits, because volume {} may have gone back in time after its last point arrived: finish the receiver's upgrade, or fail over at the old source",
                catalog.volumes[&id].name
            );
            postponed.push((name.clone(), why));
        }
    }
    postponed
}
