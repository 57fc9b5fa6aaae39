//! What disks that go back do to kvdb's group.

use super::super::Simulation;
use super::Kvdb;
use crate::group::Group;
use crate::schedule::SECOND;
use isthmus_catalog::Catalog;
use isthmus_kvdb::Admission;
use std::sync::Arc;

impl Kvdb {
    /// Whether a node believes that no other one has outlived its last process. The stand-in outlives all.
    pub fn started_with_all(&self, member: usize) -> bool {
        (self.replicated.as_ref()).is_some_and(|kvdb| kvdb.group.started_with_all(member))
    }

    /// How its members are, for people.
    pub fn describe_members(&self) -> String {
        let groups = self.replicated.iter().map(|kvdb| &kvdb.group);
        let lines = groups.flat_map(|group| {
            (0..group.members()).map(move |index| {
                format!(
                    "\n  member {index}: {:?} {:?}",
                    group.admission(index),
                    group.metrics(index)
                )
            })
        });
        lines.collect()
    }
}

impl Simulation {
    /// Does something with the group, unless kvdb is the stand-in.
    pub(in super::super) fn at_members<T>(
        &mut self,
        act: impl FnOnce(&mut Group) -> T,
    ) -> Option<T> {
        self.with_group(|replicated| act(&mut replicated.group))
    }

    /// All members went back, none further than to this catalog.
    pub(in super::super) fn rewind_kvdb(&mut self, catalog: &Arc<Catalog>) {
        self.kvdb.versions.push(Arc::clone(catalog));
        self.with_group(|replicated| {
            replicated.group.rewind(catalog.revision);
            replicated.next_revision = catalog.revision + 1;
            replicated.leaders_catalog = None;
            replicated.leader_asked = None;
        });
    }

    /// kvdb has lost what it had committed, within its bound. The run ends with the one thing that is still promised: once all is well,
    /// all follow one leader, or the operator is asked.
    pub(in super::super) fn end_after_fork(&mut self) {
        let Some(kvdb) = (self.kvdb.replicated.as_mut()).filter(|kvdb| kvdb.has_forked) else {
            return;
        };
        let group = &mut kvdb.group;
        // Each side goes its own way for a while.
        group.advance(group.now() + SECOND);
        group.heal_all();
        for index in 0..group.members() {
            group.set_slowness(index, 1);
            group.resume(index);
            if !group.has_process(index) {
                let node = self.nodes.get(index);
                let mut store = node.map_or(&self.witness_store, |node| &node.store).clone();
                store.begin_life();
                group.start_on(index, store, None);
            }
        }
        group.advance(group.now() + 5 * SECOND);
        let led = group.until("all follow one leader again", |group| {
            let agree = (1..group.members()).all(|index| group.catalog(index) == group.catalog(0));
            group.needs_operator() || agree && group.leader().is_some()
        });
        let outvoted = Vec::from_iter(
            (0..group.members()).filter(|it| group.admission(*it) == Some(Admission::Outvoted)),
        );
        self.note("kvdb", || {
            format!("has lost what it had committed; outvoted members: {outvoted:?}")
        });
        self.summary.forked += 1;
        self.finished = true;
        if let Err(what) = led {
            self.fail("liveness", what);
        }
    }
}
