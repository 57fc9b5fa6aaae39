//! Carries out a plan. An object that fails has its error in its outcome, and the others go on.

use super::plan::{Plan, is_groundwork, outcome};
use crate::copy::change::{Change, Failure, Verb};
use crate::copy::order::{WORKERS, rank};
use crate::copy::volumes::{self, Bound};
use crate::copy::write::{Done, put};
use crate::copy::{groundwork, hub, removal};
use crate::inventory::Inventory;
use crate::kinds::{CLAIM, Kind, VOLUME};
use crate::object::{Object, ObjectName, text};
use crate::store::together;
use futures_util::FutureExt;
use isthmus_resources::Error;
use isthmus_resources::backup::{ObjectOutcome, Outcome};
use std::time::Duration;

/// Seconds between the retries of failed objects. The first retry is for all: an object may need another one, or a port that the
/// clean-up has freed. The others are for errors that may pass, such as a webhook that is restarting.
const RETRY_PAUSES: [u64; 7] = [1, 2, 4, 8, 15, 15, 15];

impl Plan<'_> {
    /// Writes the objects, with stopped workloads; in a dry run it writes nothing. The volumes must be complete.
    ///
    /// # Errors
    /// If the cluster stops answering.
    pub async fn write(&self) -> Result<Vec<ObjectOutcome>, Error> {
        let groundwork = self.lay_groundwork().boxed().await?;
        let mut outcomes = match groundwork.iter().all(|it| it.object.kind == "Namespace") {
            true => self.write_objects().boxed().await?,
            // The cluster has new kinds now, or new ways to stop them.
            false => {
                Plan::make(self.request)
                    .boxed()
                    .await?
                    .write_objects()
                    .boxed()
                    .await?
            }
        };
        outcomes.extend(groundwork.into_iter().map(described));
        Ok(outcomes)
    }

    async fn lay_groundwork(&self) -> Result<Vec<Change>, Error> {
        let (task, mut changes, mut defined) = (self.task(), Vec::new(), Vec::new());
        for source in self.wanted.all() {
            if source.id() == "Namespace" {
                changes.extend(groundwork::namespace(task, source).await?);
            } else if is_groundwork(&source.kind) && self.existing.twin(source).is_none() {
                match groundwork::create(task, source).await {
                    Ok(change) => {
                        changes.extend(change);
                        defined.extend(self.unserved.iter().find(|it| defines(source, it)));
                    }
                    Err(failure) => changes.push(Change::failed(source, Verb::Create, failure)?),
                }
            }
        }
        for name in defined {
            let kind = Kind {
                group: name.group.clone(),
                version: name.version.clone(),
                name: name.kind.clone(),
                plural: String::new(),
                namespaced: !name.namespace.is_empty(),
                ..Kind::clone(&Kind::definition())
            };
            groundwork::await_served(task, &kind).await?;
        }
        Ok(changes)
    }

    async fn write_objects(&self) -> Result<Vec<ObjectOutcome>, Error> {
        let mut objects = Vec::from_iter(
            self.wanted
                .all()
                .filter(|it| !is_groundwork(&it.kind) && it.id() != VOLUME),
        );
        let turn = |it: &Object| (it.id() != CLAIM, rank(it), hub::comes_last(it));
        objects.sort_by_key(|it| turn(it));
        let mut results = Vec::new();
        for batch in Vec::from_iter(objects.chunk_by(|one, other| turn(one) == turn(other))) {
            let mut jobs = Vec::new();
            for source in batch {
                jobs.push(self.write_one(source).boxed());
            }
            results.extend(together(WORKERS, jobs).await?);
            // An object that can't be stopped would start without its claim.
            if batch[0].id() == CLAIM
                && !self.request.is_passive
                && !self.retry(batch, &mut results).await?
            {
                return Ok(results
                    .into_iter()
                    .flatten()
                    .map(|it| described(it.change))
                    .collect());
            }
        }
        let mut outcomes = self.clean_up().await?;
        self.retry(&objects, &mut results).await?;
        let mut written = Inventory::default();
        for Done { change, object } in results.into_iter().flatten() {
            outcomes.push(described(change));
            object.into_iter().for_each(|it| written.insert(it));
        }
        for object in &objects {
            if let Err(error) = volumes::link_owners(self.task(), object, &objects, &written).await
            {
                let why = Change::failed(object, Verb::Update, error.into())?.error;
                let why = format!("its owners can't be set: {}", why.unwrap_or_default());
                outcomes.push(outcome(object.full_name(), Outcome::Failed, &why));
            }
        }
        outcomes.extend(self.unserved.iter().map(|it| self.without_kind(it)));
        outcomes.extend_from_slice(&self.settled);
        Ok(outcomes)
    }

    /// Writes the failed objects again, and returns whether all have succeeded. A standby soon tries again anyway.
    async fn retry(&self, objects: &[&Object], results: &mut [Vec<Done>]) -> Result<bool, Error> {
        for (round, seconds) in RETRY_PAUSES.into_iter().enumerate() {
            let is_due = |it: &Done| {
                it.change.error.is_some()
                    && (round == 0 || (it.change.is_passing && !self.request.is_passive))
            };
            if !results.iter().flatten().any(is_due) {
                break;
            }
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            for (source, done) in objects.iter().zip(&mut *results) {
                if done.iter().any(is_due) {
                    *done = self.write_one(source).await?;
                }
            }
        }
        Ok(results.iter().flatten().all(|it| it.change.error.is_none()))
    }

    async fn write_one(&self, source: &Object) -> Result<Vec<Done>, Error> {
        let existing = self.existing.twin(source);
        match self
            .wanted
            .get(VOLUME, "", source.text(&["spec", "volumeName"]))
        {
            Some(volume) if source.id() == CLAIM => match self
                .write_claim(Bound {
                    claim: source,
                    volume,
                })
                .await
            {
                Ok(done) => Ok(done),
                Err(failure) => Ok(vec![Done::failed(source, existing, failure)?]),
            },
            _ => Ok(vec![put(self.task(), source, existing).await?]),
        }
    }

    async fn write_claim(&self, bound: Bound<'_>) -> Result<Vec<Done>, Failure> {
        let task = self.task();
        let Some(old) = self.displaced(bound.claim) else {
            return Ok(volumes::copy(task, bound, &[], &self.existing).await?);
        };
        if !task.is_plan() {
            self.delete(old).await?;
            removal::await_gone(task, old).await?;
        }
        let mut done = volumes::copy(task, bound, &[], &Inventory::default()).await?;
        let volume = old.text(&["spec", "volumeName"]);
        if let Some(Done { change, .. }) = done
            .last_mut()
            .filter(|_| !volume.is_empty() && !self.request.owner.owns(old))
        {
            change.notes.push(format!(
                "replaces a claim whose data stays in persistentvolume {volume}"
            ));
        }
        Ok(done)
    }

    fn without_kind(&self, name: &ObjectName) -> ObjectOutcome {
        let mut definitions = self.wanted.of(&Kind::definition().id).into_iter();
        if self.request.spec.dry_run
            && definitions.any(|it| defines(it, name) && self.existing.twin(it).is_none())
        {
            return outcome(
                name.clone(),
                Outcome::Successful,
                "create, after its definition",
            );
        }
        let why = format!(
            "this cluster does not serve {} in {}/{}; install its definition or its operator",
            name.kind, name.group, name.version
        );
        outcome(name.clone(), Outcome::Failed, &why)
    }
}

fn defines(definition: &Object, name: &ObjectName) -> bool {
    let spec = definition.at(&["spec"]);
    (text(&spec["group"]), text(&spec["names"]["kind"])) == (&name.group, &name.kind)
}

fn described(mut change: Change) -> ObjectOutcome {
    // Stopped switches and the policy Retain last only until the workloads start.
    change.notes.retain(|it| !it.contains(" -> "));
    let notes = change.notes.join("; ");
    match (change.error, change.verb) {
        (Some(error), _) => outcome(change.object, Outcome::Failed, &error),
        (None, Verb::Skip) => outcome(change.object, Outcome::Retained, &notes),
        (None, verb) => outcome(
            change.object,
            Outcome::Successful,
            format!("{verb}: {notes}").trim_end_matches([':', ' ']),
        ),
    }
}
