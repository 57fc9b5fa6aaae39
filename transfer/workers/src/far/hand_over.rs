//! Below level 4, the catalog must decide as version 0.3 does. The poller withholds what would make it take the source's role wrongly.

use isthmus_catalog::{Announcement, Catalog, Level, Role};
use isthmus_mutation::Mutation;

/// After a rollback, a failover may run again although the peer has taken the role back since. The catalog would then take the peer's
/// later turns for earlier ones, so it hears of them only once that failover has ended.
pub fn withhold_later_turns(catalog: &Catalog, peer: u64, said: &mut Announcement) {
    for (name, record) in catalog.far.shared_with(peer) {
        if catalog.level < Level::FOURTH
            && let Role::FailingOver { turn, .. } = record.standing.role
            && let Some(state) = said.protections.get_mut(name)
            && !Mutation::RepeatOvertakenFailover.is_on()
        {
            let direction = &mut state.standing.direction;
            let kept = direction.0.len() - direction.after(turn).len();
            direction.0.truncate(kept);
        }
    }
}

/// Replaces each hand-over to volumes that a loss or a rollback has set back by the state that was heard before. Returns the protections'
/// names, each with the reason.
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
