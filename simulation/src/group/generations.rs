//! Going on without quorum, as it ships: a survivor makes a new generation's store out of what it holds (`isthmus_kvdb::force`), and others
//! follow with an empty one (decision 23). What `isthmusd` does around it is here: which folder, which command, and that there is no session
//! between two generations.

use super::{Group, History};
use isthmus_catalog::{
    Answer, Catalog, ClusterCommand, Command, Lineage, Refusal, Request, RequestId,
};
use isthmus_engine::Incarnation;
use isthmus_kvdb::KvdbError;
use parking_lot::Mutex;
use std::sync::Arc;

/// As `node/src/store.rs` has it.
pub(super) fn folder(lineage: &Lineage) -> String {
    match lineage.number() {
        0 => "raft".to_owned(),
        _ => format!("raft-{lineage}"),
    }
}

impl Group {
    /// The generation that a member's store belongs to.
    #[must_use]
    pub fn lineage(&self, member: usize) -> &Lineage {
        &self.members[member].lineage
    }

    /// The newest generation.
    #[must_use]
    pub fn newest_lineage(&self) -> &Lineage {
        let newest = self.histories.last();
        &newest.expect("there is a first generation").0
    }

    /// What names a member beside its node: another one in each generation.
    pub(super) fn name_of(&self, index: usize) -> Incarnation {
        let store = self.members[index].formatted.as_ref();
        store.map_or(Incarnation(0), |(incarnation, lineage)| {
            Incarnation(incarnation.0 ^ lineage.id())
        })
    }

    pub(super) fn are_of_one_generation(&self, one: usize, other: usize) -> bool {
        self.members[one].lineage == self.members[other].lineage
    }

    /// A member of the newest generation goes on alone in a new one, while no process of it runs. Returns the catalog that it held.
    ///
    /// # Errors
    /// What `isthmusd` would say: then nothing has changed.
    pub fn force(&mut self, index: usize, saved: Option<&Catalog>) -> Result<Catalog, String> {
        let cluster_id = self.newest().cluster_id;
        let identity = self.random.next_u64();
        let before = self.members[index].lineage.clone();
        assert!(before == *self.newest_lineage(), "nobody forks a cluster");
        let lineage = before.forced(self.random.next_u64() | 1);
        let member = &mut self.members[index];
        assert!(
            member.process.is_none(),
            "a store is changed while nobody uses it"
        );
        let Some((incarnation, _)) = member.formatted else {
            return Err("the member holds nothing".to_owned());
        };
        let request = Request {
            id: RequestId {
                client: lineage.id(),
                number: 0,
            },
            cause: super::process::cause(),
            command: Command::Cluster(ClusterCommand::ForceGeneration { id: lineage.id() }),
        };
        let (mut begins_with, mut was_held) = (None, Catalog::default());
        let refused = |refusal: Refusal| KvdbError::Store(refusal.to_string());
        let change = |held: Catalog| {
            let restored = saved.map(|it| it.clone().restored_over(&held, cluster_id, &before));
            let restored = restored.transpose().map_err(refused)?;
            let mut catalog = restored.map_or_else(|| held.clone(), |(catalog, _)| catalog);
            if let Answer::Refused(refusal) = catalog.apply(&request) {
                return Err(refused(refusal));
            }
            (begins_with, was_held) = (Some(Arc::new(catalog.clone())), held);
            Ok(catalog)
        };
        let made = isthmus_kvdb::force(
            member.disk.clone(),
            &folder(&before),
            &folder(&lineage),
            member.node,
            incarnation,
            identity,
            change,
        );
        made.map_err(|error| error.to_string())?;
        member.lineage = lineage.clone();
        member.formatted = Some((incarnation, lineage.clone()));
        let history = History::from(begins_with.unwrap_or_default());
        self.histories
            .push((lineage, Arc::new(Mutex::new(history))));
        Ok(was_held)
    }

    /// A member follows the newest generation, while no process of it runs: as an empty member.
    pub fn follow(&mut self, index: usize) {
        let newest = self.newest_lineage().clone();
        let member = &mut self.members[index];
        assert!(
            member.process.is_none(),
            "a store is changed while nobody uses it"
        );
        assert!(
            newest.descends_from(&member.lineage),
            "only a descendant is followed"
        );
        member.lineage = newest;
    }
}
