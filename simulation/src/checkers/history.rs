//! kvdb is one register with one history: each member applies a prefix of the same sequence of catalogs, and everything that is answered
//! fits into that sequence in real time.
//!
//! Why it must hold: kvdb is the protocol's configuration master (design, section 3). Two histories would be two primaries of one
//! epoch; a proposal that is answered and then missing would be a shrink that a primary relied on (I2); a confirmed read that misses
//! what was committed before it began would let a deposed primary renew its right to serve.
//!
//! How it is checked: every applied entry of every member is seen ([`History::applied`]), so all revisions are known, each with its
//! catalog. An operation's place in the one order is its revision. Linearizability of a register whose versions are totally ordered and
//! known is then this: an operation's place is not before that of any operation which had ended when it began (and for a change:
//! strictly after). Whatever was neither answered nor refused may have happened or not.

use isthmus_catalog::{Answer, Catalog, Level, RequestId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The one history, as far as it is known.
#[derive(Debug)]
pub struct History {
    /// The revision that it begins with.
    first: u64,
    /// By revision, from the first one.
    versions: Vec<Arc<Catalog>>,
    /// What followed them before all members went back: a member's snapshot may bring it back.
    undone: Vec<Arc<Catalog>>,
    /// The revision after each log index.
    revisions: BTreeMap<u64, u64>,
    /// Where each request has changed something.
    changes: BTreeMap<RequestId, u64>,
    /// The last index that each process has applied, by member and life.
    applied: BTreeMap<(usize, u64), u64>,
    /// The newest revision that an ended operation has shown.
    shown: u64,
    /// Requests whose refusal was reported as final.
    refused: BTreeSet<RequestId>,
    broken: Option<String>,
}

/// An operation that has begun: its place may not be before what had been shown then.
#[derive(Clone, Copy, Debug)]
pub struct Begun {
    shown: u64,
}

impl Default for History {
    fn default() -> History {
        History::from(Arc::default())
    }
}

impl From<Arc<Catalog>> for History {
    /// The history of a generation that begins with this catalog.
    fn from(catalog: Arc<Catalog>) -> History {
        History {
            first: catalog.revision,
            shown: catalog.revision,
            versions: vec![catalog],
            undone: Vec::new(),
            revisions: BTreeMap::new(),
            changes: BTreeMap::new(),
            applied: BTreeMap::new(),
            refused: BTreeSet::new(),
            broken: None,
        }
    }
}

impl History {
    /// The first broken rule, if any.
    #[must_use]
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// The versions that any member has applied, from this revision on.
    #[must_use]
    pub fn versions_from(&self, revision: u64) -> &[Arc<Catalog>] {
        let place = self.place(revision).unwrap_or_default();
        self.versions.get(place..).unwrap_or_default()
    }

    /// All members went back: what was committed after this revision may be there or not.
    pub fn rewind(&mut self, revision: u64) {
        let kept = self.place(revision).map_or(1, |place| place + 1);
        self.undone = self.versions.split_off(kept.min(self.versions.len()));
        self.revisions.retain(|_, of| *of < revision);
        self.changes.retain(|_, of| *of <= revision);
        self.refused.clear();
        self.shown = revision;
    }

    fn place(&self, revision: u64) -> Option<usize> {
        usize::try_from(revision.checked_sub(self.first)?).ok()
    }

    fn version(&self, revision: u64) -> Option<&Arc<Catalog>> {
        self.versions.get(self.place(revision)?)
    }

    fn breaks(&mut self, what: String) {
        self.broken.get_or_insert(what);
    }

    /// The highest index that any process has applied.
    #[must_use]
    pub fn last_index(&self) -> Option<u64> {
        self.revisions.keys().max().copied()
    }

    /// A process has applied the log up to `index`, and has this catalog now.
    pub fn applied(&mut self, member: usize, life: u64, index: u64, catalog: &Catalog) {
        let revision = catalog.revision;
        if let Some(before) = self.applied.insert((member, life), index)
            && before >= index
        {
            self.breaks(format!(
                "member {member} (life {life}) applies index {index} after {before}"
            ));
        }
        if let Some(known) = self.revisions.insert(index, revision)
            && known != revision
        {
            self.breaks(format!(
                "index {index} comes to revision {known} at one member, to {revision} at member {member}"
            ));
        }
        if self.undone.iter().any(|undone| **undone == *catalog) {
            let missing = self.first + self.versions.len() as u64..revision;
            let back = self
                .undone
                .iter()
                .filter(|it| missing.contains(&it.revision));
            self.versions.extend(back.cloned());
        }
        match (self.place(revision), self.version(revision)) {
            (_, Some(known)) if **known == *catalog => {}
            (_, Some(known)) => {
                let theirs = known.answers.back().cloned();
                self.breaks(format!(
                    "revision {revision} of member {member} (life {life}, index {index}) is another one than that of the others: by {:?}, not by {theirs:?}; indexes {:?}",
                    catalog.answers.back(),
                    self.revisions.iter().rev().take(5).collect::<Vec<_>>()
                ));
            }
            (Some(place), None) if place == self.versions.len() => {
                if let Some(rule) = catalog.broken_rules().first() {
                    self.breaks(format!("the catalog breaks a rule: {rule}"));
                }
                let changed_by = catalog.answers.back().map(|(id, _)| *id);
                if let Some(id) = changed_by
                    && let Some(twice) = self.changes.insert(id, revision)
                {
                    self.breaks(format!(
                        "request {id:?} has changed revision {twice}, and {revision} again"
                    ));
                }
                if let Some(id) = changed_by.filter(|id| self.refused.contains(id)) {
                    self.breaks(format!("request {id:?} takes effect after its refusal"));
                }
                self.versions.push(Arc::new(catalog.clone()));
            }
            (_, None) => self.breaks(format!(
                "member {member} applies revision {revision}, and nobody has applied the one before"
            )),
        }
    }

    /// An operation begins.
    #[must_use]
    pub fn begin(&self) -> Begun {
        Begun { shown: self.shown }
    }

    /// A proposal was answered.
    pub fn answered(&mut self, begun: Begun, id: RequestId, answer: &Answer) {
        let is_refused = matches!(answer, Answer::Refused(_));
        let is_final = self
            .version(begun.shown)
            .is_some_and(|it| it.level >= Level::FOURTH);
        self.refused.extend((is_refused && is_final).then_some(id));
        let Some(place) = self.changes.get(&id).copied() else {
            // It was refused, or found its wish fulfilled: it has changed nothing, and its place is not told.
            return;
        };
        if place <= begun.shown {
            self.breaks(format!(
                "a proposal ({id:?}) takes place at revision {place}, but {} was shown before it began",
                begun.shown
            ));
        }
        let recorded = self
            .version(place)
            .and_then(|version| version.answers.back().map(|(_, answer)| answer.clone()));
        // Below level 4, one copy of a request may be refused while another takes effect.
        let may_be_refused = !is_final || matches!(recorded, Some(Answer::Refused(_)));
        if recorded.as_ref() != Some(answer) && !(is_refused && may_be_refused) {
            self.breaks(format!(
                "a proposal ({id:?}) was answered {answer:?}, and the catalog has {recorded:?}"
            ));
        }
        self.shown = self.shown.max(place);
    }

    /// A linearizable read has seen this catalog.
    pub fn confirmed(&mut self, begun: Begun, catalog: &Catalog) {
        let revision = catalog.revision;
        if revision < begun.shown {
            self.breaks(format!(
                "a confirmed read sees revision {revision}, but {} was shown before it began",
                begun.shown
            ));
        }
        if self
            .version(revision)
            .is_none_or(|known| **known != *catalog)
        {
            self.breaks(format!(
                "a confirmed read sees a revision {revision} that nobody has applied"
            ));
        }
        self.shown = self.shown.max(revision);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(revision: u64) -> Catalog {
        Catalog {
            revision,
            cluster_id: 1,
            ..Catalog::default()
        }
    }

    fn id(number: u64) -> RequestId {
        RequestId { client: 1, number }
    }

    /// Member 0 has applied revisions 1 and 2, by requests 1 and 2.
    fn history() -> History {
        let mut history = History::default();
        for number in 1..=2 {
            let mut catalog = version(number);
            catalog.answers.push_back((id(number), Answer::Done));
            history.applied(0, 1, number, &catalog);
        }
        assert_eq!(history.broken(), None);
        history
    }

    #[test]
    fn another_catalog_at_the_same_place_is_found() {
        let mut history = history();
        let mut other = version(2);
        other.cluster_id = 2;
        history.applied(1, 1, 2, &other);
        assert!(history.broken().is_some());
    }

    #[test]
    fn a_read_that_misses_what_was_shown_before_it_began_is_found() {
        let mut history = history();
        history.answered(history.begin(), id(2), &Answer::Done);
        let begun = history.begin();
        let old = Catalog::clone(&history.versions_from(1)[0]);
        history.confirmed(begun, &old);
        assert!(history.broken().is_some());
    }

    #[test]
    fn a_request_that_takes_effect_after_its_refusal_is_found_from_level_4_on() {
        for level in [Level::THIRD, Level::FOURTH] {
            let at = |revision| Catalog {
                level,
                ..version(revision)
            };
            let mut history = History::from(Arc::new(at(1)));
            let refusal = Answer::Refused(isthmus_catalog::Refusal::NotFormed);
            history.answered(history.begin(), id(1), &refusal);
            let mut changed = at(2);
            changed.answers.push_back((id(1), Answer::Done));
            history.applied(0, 1, 2, &changed);
            assert_eq!(history.broken().is_some(), level == Level::FOURTH);
        }
    }

    #[test]
    fn a_read_beside_a_change_may_miss_it() {
        let mut history = history();
        let begun = history.begin();
        history.answered(begun, id(2), &Answer::Done);
        let old = Catalog::clone(&history.versions_from(1)[0]);
        history.confirmed(begun, &old);
        assert_eq!(history.broken(), None);
    }

    #[test]
    fn a_change_that_takes_place_before_it_was_asked_for_is_found() {
        let mut history = history();
        history.answered(history.begin(), id(2), &Answer::Done);
        history.answered(history.begin(), id(1), &Answer::Done);
        assert!(history.broken().is_some());
    }
}
