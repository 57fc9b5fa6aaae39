//! At which revisions each domain update began and ended. These are its resource versions, so they are the same at every node.
//!
//! An update does not record them, but the audit trail does. The trail's words are fixed, since its digests cover them.

use isthmus_catalog::{AuditRecord, Catalog, DomainUpdate, UpdateStatus};
use std::collections::BTreeMap;

/// Stands for a revision that has left the audit trail. To Kubernetes, 0 means "any".
const LONG_AGO: u64 = 1;

/// One update and its revisions.
pub struct Life<'a> {
    /// The update.
    pub update: &'a DomainUpdate,
    /// Who asked for it and why, while the trail has that.
    pub request: Option<&'a AuditRecord>,
    /// When it was created.
    pub begun: u64,
    /// When it succeeded or failed.
    pub ended: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Begin,
    End,
    /// An operator takes over a deactivation from the failover policy.
    Whole,
}

/// All updates that the catalog keeps, oldest first.
pub fn lives(catalog: &Catalog) -> Vec<Life<'_>> {
    let mut steps: BTreeMap<&str, Vec<(Step, &AuditRecord)>> = BTreeMap::new();
    for record in &catalog.audit {
        if let Some((domain, step)) = step(&record.what) {
            steps.entry(domain).or_default().push((step, record));
        }
    }
    let mut lives = Vec::new();
    for update in catalog.updates.iter().rev() {
        let domain = catalog.domains.get(&update.domain);
        let steps = steps.entry(domain.map_or("", |it| &it.name)).or_default();
        // After a restore, the trail also has steps of updates that the catalog lacks.
        let begin = steps
            .iter()
            .rposition(|(step, record)| *step != Step::End && record.at_ms == update.created_ms);
        let own = steps.split_off(begin.unwrap_or(0));
        let request = begin.and(own.first()).map(|(_, record)| *record);
        let begun = request.map_or(LONG_AGO, |record| record.revision);
        let end = own.iter().find(|(step, _)| *step != Step::Begin);
        let ended = match update.status {
            UpdateStatus::Pending | UpdateStatus::InProgress => None,
            UpdateStatus::Successful | UpdateStatus::Failed(_) => {
                Some(end.map_or(begun, |(_, record)| record.revision))
            }
        };
        lives.push(Life {
            update,
            request,
            begun,
            ended,
        });
    }
    lives.reverse();
    lives
}

/// Whether the catalog still tells all that happened to updates after this revision.
pub fn reaches_back_to(catalog: &Catalog, revision: u64) -> bool {
    let trail_is_cut = catalog.audit.len() >= Catalog::AUDIT_MAX
        && (catalog.audit.front()).is_some_and(|first| first.revision > revision.saturating_add(1));
    // Each new one has pushed out an old one, whose name is gone.
    let some_are_gone = catalog.updates.len() >= Catalog::UPDATES_MAX
        && lives(catalog).iter().any(|life| life.begun > revision);
    !trail_is_cut && !some_are_gone
}

/// Which domain a record of the trail is about, if it is a step of an update.
fn step(what: &str) -> Option<(&str, Step)> {
    let (before, after) = what.split_once("cluster domain ")?;
    let (domain, rest) = after.split_at(after.find([' ', ',', ';']).unwrap_or(after.len()));
    let step = match before {
        "activates " | "deactivates " => Step::Begin,
        "the update of " => Step::End,
        "" if rest == " is active" || rest.starts_with(" is inactive: ") => Step::End,
        "" if rest.starts_with(" stays inactive ") => Step::Whole,
        _ => return None,
    };
    Some((domain, step))
}
