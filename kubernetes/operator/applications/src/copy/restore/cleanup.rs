//! Deletes the objects that the backup lacks: those that an earlier restore has written, or on request all that it would have selected.
//! Namespaces, definitions and classes stay.

use super::limits::beyond_tenant;
use super::plan::{Plan, Request, is_groundwork, outcome};
use crate::claims::{self, Claim};
use crate::collect::holder;
use crate::copy::archive::Archive;
use crate::copy::change::{Change, Failure, Verb};
use crate::copy::mapping::Mapping;
use crate::copy::removal;
use crate::inventory::{self, Inventory};
use crate::kinds::{CLAIM, Kind, Origin, VOLUME};
use crate::object::{Object, ObjectName, text};
use crate::portable::RESTORED;
use crate::selection::{is_skipped, read_namespaces};
use crate::store::{self, CONFLICTS_MAX};
use futures_util::FutureExt;
use isthmus_resources::Error;
use isthmus_resources::backup::{ObjectOutcome, Outcome};
use isthmus_resources::restore::{CLEANUP_ALL_CONFIRMED, Cleanup};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::iter::successors;

/// Owners may form a circle.
const OWNERS_DEEP_MAX: usize = 8;

/// Refuses a full clean-up that is not confirmed, or whose extent is not known.
pub(super) fn check(request: Request<'_>, mapping: &Mapping) -> Result<(), Error> {
    let why = if request.spec.cleanup_before_restore != Some(Cleanup::CleanupAll) {
        return Ok(());
    } else if !request.may_clean_all && !request.spec.dry_run {
        format!(
            "it also deletes what users have created; see a dry run, and then annotate the restore with {CLEANUP_ALL_CONFIRMED}=true"
        )
    } else if mapping.renames() || !request.spec.include_resources.is_empty() {
        "it works only for a whole backup under its own names; use CleanupRestored".to_owned()
    } else if request.archive.index.selection.is_none() {
        "this backup does not record what it has selected; take a new one, or use CleanupRestored"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(Error::Refused(format!("CleanupAll: {why}")))
}

impl Plan<'_> {
    pub(super) async fn clean_up(&self) -> Result<Vec<ObjectOutcome>, Error> {
        let spec = self.request.spec;
        let cleanup =
            spec.cleanup_before_restore
                .unwrap_or(match spec.sync_restore_with_new_backups {
                    true => Cleanup::CleanupRestored,
                    false => Cleanup::None,
                });
        let mut surplus = match cleanup {
            Cleanup::None => Inventory::default(),
            _ => self.restored().await?,
        };
        let mut outcomes = Vec::new();
        // A hub that takes over again still has the objects that were deleted while it was away.
        if cleanup == Cleanup::CleanupAll || spec.activate || spec.sync_restore_with_new_backups {
            for object in self.unrestored().boxed().await? {
                if cleanup == Cleanup::CleanupAll {
                    surplus.insert(object);
                } else if surplus.twin(&object).is_none() {
                    let why = "the backup lacks it, and it stays; CleanupAll would delete it";
                    outcomes.push(outcome(object.full_name(), Outcome::Initial, why));
                }
            }
        }
        surplus.rewrite(|it| (!self.holds_keys(&it)).then_some(it));
        for object in in_order(&surplus) {
            outcomes.push(self.purge(object).await?);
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

    /// Whether the clean-up may delete the object.
    fn is_surplus(&self, object: &Object) -> bool {
        let Request {
            archive, tenant, ..
        } = self.request;
        !is_groundwork(&object.kind)
            && object.id() != VOLUME
            && !is_skipped(object)
            && !object.is_being_deleted()
            && (tenant.is_none() || beyond_tenant(object, true).is_none())
            && !archive.may_have_had(&self.mapping.original(object.full_name()))
    }

    /// The surplus that restores of the same series have written.
    async fn restored(&self) -> Result<Inventory, Error> {
        let Request {
            cluster,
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
        let mut found =
            Inventory::read_labelled(cluster, tenant.unwrap_or_default(), &queries).await?;
        found.rewrite(|it| (owner.is_of_series(&it) && self.is_surplus(&it)).then_some(it));
        Ok(found)
    }

    /// The surplus that the same backup would select in this cluster. Owners look after their dependents.
    async fn unrestored(&self) -> Result<Vec<Object>, Error> {
        let Request {
            cluster,
            archive,
            spec,
            driver,
            tenant,
            ..
        } = self.request;
        let is_whole = !self.mapping.renames() && spec.include_resources.is_empty();
        let Some(mut selection) = archive.index.selection.clone().filter(|_| is_whole) else {
            return Ok(Vec::new());
        };
        selection.cluster_resources.take_if(|_| tenant.is_some());
        let present = read_namespaces(cluster, self.namespaces()).await?;
        let is_present = |name: &str| present.iter().flatten().any(|it| it.name() == name);
        selection.namespaces.retain(|it| is_present(it));
        let here = Archive::read(cluster, &selection, &selection.namespaces, driver, true).await?;
        let objects = here.bodies.into_values().filter_map(|body| {
            let name = ObjectName::of(&body);
            let kind = self.kinds.iter().find(|it| {
                (&it.name, &it.group, &it.version) == (&name.kind, &name.group, &name.version)
            })?;
            // A cluster-scoped object that a namespace only refers to may serve others, too.
            let is_covered = match kind.namespaced {
                true => {
                    spec.namespace_mapping.is_empty() || self.namespaces().contains(&name.namespace)
                }
                false => selection.cluster_resources.is_some() && kind.origin != Origin::BuiltIn,
            };
            is_covered.then(|| Object::new(kind, body))
        });
        // A hub's import Secrets exist only in its backups, and have no uid.
        Ok(objects
            .filter(|it| !it.uid().is_empty() && it.owners().is_empty() && self.is_surplus(it))
            .collect())
    }
}

/// Dependents come before their owners, or the garbage collector would run their finalizers. Claims come last, after the workloads that use them.
fn in_order(surplus: &Inventory) -> Vec<&Object> {
    let owners = BTreeMap::from_iter(
        surplus
            .all()
            .filter_map(|it| Some((it.uid(), text(&it.owners().first()?["uid"])))),
    );
    let depth = |it: &Object| {
        successors(owners.get(it.uid()), |uid| owners.get(*uid))
            .take(OWNERS_DEEP_MAX)
            .count()
    };
    let mut objects = Vec::from_iter(surplus.all());
    objects.sort_by_key(|it| (it.id() == CLAIM, Reverse(depth(it))));
    objects
}
