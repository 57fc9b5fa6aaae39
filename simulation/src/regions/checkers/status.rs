//! An operator decides by `status` whether to fail over. So it must not call a point younger than it is (I20), and must not be silent while
//! both ends take writes.

use super::Rule;
use crate::regions::world::{ENDS, Handle, PROTECTION, World};
use isthmus_advice::far::view;
use isthmus_api::{Protection, ProtectionRole};
use isthmus_runtime::sleep;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);
/// Longer than a poller needs to try every address of its peer.
const TWO_SOURCES_LOOKS_MAX: u32 = 25;
/// The same, and then for another node to do so.
const UNHEARD_LOOKS_MAX: u32 = 30;

/// Runs `status` at both ends, for as long as the run lasts.
pub async fn watch(world: Handle) {
    let (mut unnoticed, mut unheard) = (0, [0; 2]);
    loop {
        sleep(PERIOD).await;
        for (end, looks) in unheard.iter_mut().enumerate() {
            *looks = if world.with(move |it| it.misses_a_route(end)).await {
                *looks + 1
            } else {
                0
            };
            if *looks == UNHEARD_LOOKS_MAX {
                let what = format!(
                    "{} has called its peer unreachable for {looks} s, with a route to it",
                    ENDS[end]
                );
                world.violate(Rule::Link, what).await;
            }
        }
        let is_unnoticed = world.with(|world| {
            let shown = [0, 1].map(|end| world.check_rpo(end));
            world.serve_unnoticed(&shown)
        });
        unnoticed = if is_unnoticed.await { unnoticed + 1 } else { 0 };
        if unnoticed == TWO_SOURCES_LOOKS_MAX {
            let what = format!(
                "both ends have served for {unnoticed} s with a route between them, and neither says so"
            );
            world.violate(Rule::TwoSources, what).await;
        }
    }
}

impl World {
    /// The protection as a node with a majority shows it.
    pub fn shown_protection(&self, end: usize) -> Option<Protection> {
        let record = self.protection(end)?;
        let facts = self.ends[end].cluster.facts(*self.able_nodes(end).first()?);
        Some(view::protection(&facts, PROTECTION, record))
    }

    fn check_rpo(&mut self, end: usize) -> Option<Protection> {
        let shown = self.shown_protection(end)?;
        let arrived_ms = shown
            .points
            .iter()
            .rfind(|it| it.flaw.is_none())
            .and_then(|it| it.received_ms);
        if let Some((rpo_ms, arrived_ms)) = shown.rpo_ms.zip(arrived_ms)
            && shown.role == ProtectionRole::Receiver
            && let age_ms = self.ends[end].cluster.wall_ms() - arrived_ms
            && rpo_ms + PERIOD.as_millis() as u64 <= age_ms
        {
            let what = format!(
                "{} shows an RPO of {rpo_ms} ms for a point that arrived {age_ms} ms ago",
                ENDS[end]
            );
            self.violate(Rule::Rpo, what);
        }
        Some(shown)
    }

    fn misses_a_route(&self, end: usize) -> bool {
        let is_unreachable = self
            .catalog(end)
            .far
            .peers
            .values()
            .any(|it| it.unreachable.is_some());
        let has_route = |from| {
            self.able_nodes(1 - end).into_iter().any(|to| {
                self.has_route((end, from), (1 - end, to))
                    || self.has_route((1 - end, to), (end, from))
            })
        };
        is_unreachable
            && !self.may_need_pairing()
            && self.able_nodes(end).into_iter().any(has_route)
    }

    fn serve_unnoticed(&self, shown: &[Option<Protection>; 2]) -> bool {
        let is_silent = |it: &Protection| it.serves && !it.problems.iter().any(|it| it.critical);
        let ids = [0, 1].map(|end| self.protection(end).map(|it| it.id));
        let [east, west] = [0, 1].map(|end| self.able_nodes(end));
        let mut pairs = east
            .iter()
            .flat_map(|one| west.iter().map(|other| ((0, *one), (1, *other))));
        let hears_nothing = |end| {
            self.catalog(end)
                .far
                .peers
                .values()
                .all(|it| it.unreachable.is_some())
        };
        let is_unpaired = self.may_need_pairing() && (0..2).all(hears_nothing);
        !is_unpaired
            && shown.iter().all(|it| it.as_ref().is_some_and(is_silent))
            && ids[0] == ids[1]
            && pairs.any(|(one, other)| self.has_route(one, other) || self.has_route(other, one))
    }
}
