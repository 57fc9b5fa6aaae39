//! Deletes the objects that an earlier restore has written and the backup lacks. Namespaces, definitions and classes stay.

use super::plan::{Plan, Request, is_groundwork, outcome};
use crate::claims::{self, Claim};
use crate::collect::holder;
use crate::copy::change::{Change, Failure, Verb};
use crate::copy::removal;
use crate::inventory::{self, Inventory};
use crate::kinds::{CLAIM, Kind, VOLUME};
use crate::object::{Object, text};
use crate::portable::RESTORED;
use crate::selection::is_skipped;
use crate::store::{self, CONFLICTS_MAX};
use isthmus_resources::Error;
use isthmus_resources::backup::{ObjectOutcome, Outcome};
use isthmus_resources::restore::Cleanup;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::iter::successors;

/// Owners may form a circle.
const OWNERS_DEEP_MAX: usize = 8;

impl Plan<'_> {
    pub(super) async fn clean_up(&self) -> Result<Vec<ObjectOutcome>, Error> {
        let spec = self.request.spec;
        let mut outcomes = Vec::new();
        if spec
            .cleanup_before_restore
            .map_or(spec.sync_restore_with_new_backups, |it| {
                it == Cleanup::CleanupRestored
            })
        {
            for object in self.surplus().await? {
                outcomes.push(self.purge(&object).await?);
            }
        }
        for volume in self.existing.of(VOLUME) {
            let is_needed = self
                .volumes
                .iter()
                .any(|it| it.target.persistent_volume == volume.name());
            if self.request.owner.owns(volume) && !is_needed {
                let (namespace, name) = holder(volume);
                let claim =
                    store::get(self.request.cluster, &Kind::claim(), namespace, name).await?;
                if claim.is_none_or(|it| it.text(&["spec", "volumeName"]) != volume.name()) {
                    outcomes.push(self.purge(volume).await?);
                }
            }
        }
        Ok(outcomes)
    }

    /// Deletes an object. A claim's volume stays, and a custom kind's finalizers do not run: the active hub has the same infrastructure.
    pub(super) async fn delete(&self, object: &Object) -> Result<(), Failure> {
        let mut conflicts = 0;
        loop {
            match self.try_delete(object).await {
                Err(failure) if failure.code() == Some(409) && conflicts < CONFLICTS_MAX => {
                    conflicts += 1
                }
                outcome => return outcome,
            }
        }
    }

    async fn try_delete(&self, chosen: &Object) -> Result<(), Failure> {
        let cluster = self.request.cluster;
        let Some(object) = store::refresh(cluster, chosen)
            .await?
            .filter(|it| it.uid() == chosen.uid())
        else {
            return Ok(());
        };
        // A user can write any volume's name into a claim.
        let volume = self
            .existing
            .get(VOLUME, "", object.text(&["spec", "volumeName"]));
        if let Some(volume) = volume.filter(|it| {
            object.id() == CLAIM
                && [(object.namespace(), object.name()), ("", "")].contains(&holder(it))
        }) {
            claims::retain(
                cluster,
                &[Claim {
                    persistent_volume: volume.name().to_owned(),
                    ..Claim::default()
                }],
            )
            .await?;
        }

        removal::remove(self.task(), &object).await
    }

    async fn purge(&self, object: &Object) -> Result<ObjectOutcome, Error> {
        if !self.request.spec.dry_run
            && let Err(failure) = self.delete(object).await
        {
            let why = Change::failed(object, Verb::Purge, failure)?
                .error
                .unwrap_or_default();
            return Ok(outcome(
                object.full_name(),
                Outcome::Failed,
                &format!("the clean-up can't delete it: {why}"),
            ));
        }
        Ok(outcome(
            object.full_name(),
            Outcome::Purged,
            "delete: the backup lacks it",
        ))
    }

    /// Dependents come before their owners, or the garbage collector would run their finalizers. Claims come last, after the workloads that use them.
    async fn surplus(&self) -> Result<Vec<Object>, Error> {
        let Request {
            cluster,
            archive,
            owner,
            tenant,
            ..
        } = self.request;
        let selector = format!("{RESTORED}={}", owner.series);
        let mut kinds = inventory::preferred(&self.kinds);
        kinds.retain(|it| {
            (it.namespaced || tenant.is_none()) && !is_groundwork(it) && it.id != VOLUME
        });
        let queries = Vec::from_iter(kinds.into_iter().map(|it| (it, selector.as_str())));
        let found = Inventory::read_labelled(cluster, tenant.unwrap_or_default(), &queries).await?;
        let surplus = found.all().filter(|it| {
            owner.is_of_series(it)
                && !is_skipped(it)
                && !it.is_being_deleted()
                && !archive.may_have_had(&self.mapping.original(it.full_name()))
        });
        let mut surplus = Vec::from_iter(surplus.cloned());
        let owners = BTreeMap::from_iter(
            found
                .all()
                .filter_map(|it| Some((it.uid(), text(&it.owners().first()?["uid"])))),
        );
        let depth = |it: &Object| {
            successors(owners.get(it.uid()), |uid| owners.get(*uid))
                .take(OWNERS_DEEP_MAX)
                .count()
        };
        surplus.sort_by_key(|it| (it.id() == CLAIM, Reverse(depth(it))));
        Ok(surplus)
    }
}
