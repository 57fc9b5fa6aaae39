//! What a forced generation does to kvdb's group.

use super::super::Simulation;
use super::replicated::Replicated;
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;

impl Replicated {
    pub fn is_of_earlier_generation(&self, member: usize) -> bool {
        self.group.lineage(member) != self.group.newest_lineage()
    }

    pub fn are_of_one_generation(&self, one: usize, other: usize) -> bool {
        self.group.lineage(one) == self.group.lineage(other)
    }
}

impl Simulation {
    /// Whether a node may go on alone once the others are off: it is of the newest generation, and not the only one that votes (then kvdb
    /// has a majority, and there is nothing to recover).
    pub(in super::super) fn may_be_forced_at(&self, member: usize) -> bool {
        let Some(replicated) = &self.kvdb.replicated else {
            return false;
        };
        let votes_alone = replicated.group.metrics(member).is_none_or(|metrics| {
            metrics
                .voters
                .iter()
                .all(|node| *node == NodeId(member as u32 + 1))
        });
        !votes_alone && !replicated.is_of_earlier_generation(member)
    }

    /// The member, which is stopped, goes on alone. Returns the catalog that it held.
    pub(in super::super) fn force_at(
        &mut self,
        member: usize,
        saved: Option<&Catalog>,
    ) -> Result<Catalog, String> {
        let forced = self.with_group(|replicated| {
            let held = replicated.group.force(member, saved)?;
            replicated.next_revision = replicated.group.newest().revision;
            // Whatever was asked for in the earlier generation is not done in this one.
            replicated.in_doubt.clear();
            replicated.leaders_catalog = None;
            replicated.leader_asked = None;
            Ok(held)
        });
        forced.unwrap_or_else(|| Err("kvdb is a stand-in".to_owned()))
    }

    /// The member, which is stopped, follows the newest generation.
    pub(in super::super) fn follow_newest(&mut self, member: usize) {
        self.with_group(|replicated| replicated.group.follow(member));
    }
}
