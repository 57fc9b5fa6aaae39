//! Stops the workloads that a restore replaces, and starts those that it has written.

use super::plan::Plan;
use crate::claims::{self, Claim};
use crate::copy::ownership::Owner;
use crate::kinds::{CLAIM, Kind};
use crate::object::Object;
use crate::passive::Reach;
use crate::portable::RECLAIM_POLICY;
use crate::scale::{self, Scope, Step, Wish};
use crate::selection::Selection;
use crate::{cron, references, store, users, webhooks, workload};
use isthmus_resources::{Cluster, Error};
use std::collections::BTreeSet;

impl Plan<'_> {
    /// Stops the workloads that will be replaced, and returns the pods that still use a claim that will be. Repeat it until there is none.
    ///
    /// # Errors
    /// If the cluster can't be read or written.
    pub async fn stop(&self) -> Result<Vec<String>, Error> {
        let cluster = self.request.cluster;
        let mut affected = scale::workloads(cluster, &self.selection).await?;
        let displaced = self.wanted.of(CLAIM).into_iter();
        let displaced = Vec::from_iter(displaced.filter_map(|it| self.displaced(it)));
        displaced
            .iter()
            .for_each(|it| affected.insert((*it).clone()));
        // Also the workloads that are not restored, but whose claims are.
        let others = affected.all().filter(|it| {
            let used = references::used_by(it, &affected);
            it.owners().is_empty() && used.iter().any(|it| it.id() == CLAIM)
        });
        let others = BTreeSet::from_iter(others.map(Object::full_name));
        let displaced = BTreeSet::from_iter(displaced.iter().map(|it| (it.namespace(), it.name())));
        let by = Some(self.request.owner.uid.clone());
        let mut steps =
            scale::plan(cluster, &self.selection, &Wish::Stop { by }, Scope::All).await?;
        steps.retain(|it| self.writes(it) || others.contains(&it.object));
        if !steps.is_empty() {
            webhooks::relax(cluster, &self.selection).await?;
        }
        // A custom kind's controller may be among the other workloads, and must end its pods first.
        let (first, rest) =
            steps.split_at(steps.partition_point(|it| it.is_cron_job() || it.is_custom()));
        for step in first {
            step.apply(cluster).await?;
        }
        let pods = claims::users(cluster, &displaced).await?;
        if !pods.is_empty() && !rest.is_empty() {
            let custom = users::of_custom_kinds(cluster, &self.selection).await?;
            if pods.iter().any(|it| custom.contains(&format!("pod {it}"))) {
                return Ok(pods);
            }
        }
        for step in rest {
            step.apply(cluster).await?;
        }
        Ok(pods)
    }

    /// The pods on the restore's own claims, and its workloads beside those claims that somebody has started.
    ///
    /// # Errors
    /// If pods can't be listed.
    pub async fn writers(&self) -> Result<Vec<String>, Error> {
        let own = Vec::from_iter(self.existing.all().filter(|it| self.request.owner.owns(it)));
        let claims = BTreeSet::from_iter(
            own.iter()
                .filter(|it| it.id() == CLAIM)
                .map(|it| (it.namespace(), it.name())),
        );
        let pods = claims::users(self.request.cluster, &claims).await?;
        let started = own.iter().filter(|it| {
            workload::runs(it)
                && Reach::of(it) != Some(Reach::Repository)
                && claims.iter().any(|claim| claim.0 == it.namespace())
        });
        Ok(started
            .map(|it| it.full_name().to_string())
            .chain(pods.iter().map(|it| format!("pod {it}")))
            .collect())
    }

    /// Starts the restore's workloads, and returns why some did not start.
    ///
    /// # Errors
    /// If the cluster can't be read or written for now.
    pub async fn start(&self) -> Result<Vec<String>, Error> {
        let cluster = self.request.cluster;
        cron::skip_missed_runs(cluster, &self.selection).await?;
        webhooks::expect_servers(cluster, &self.selection).await?;
        let mut failures = Vec::new();
        let steps = async |stopped_by| {
            scale::plan(
                cluster,
                &self.selection,
                &Wish::Start { stopped_by },
                Scope::All,
            )
            .await
        };
        let (mut own, mut others) = (
            steps(None).await?,
            steps(Some(self.request.owner.uid.clone())).await?,
        );
        own.retain(|it| self.writes(it));
        others.retain(|it| !self.writes(it));
        for step in own.into_iter().chain(others) {
            match step.apply(cluster).await {
                Err(error) if !error.is_passing() => {
                    failures.push(format!("{} did not start: {error}", step.object))
                }
                started => drop(started?),
            }
        }
        Ok(failures)
    }

    fn writes(&self, step: &Step) -> bool {
        let name = &step.object;
        (self.wanted.get(step.id(), &name.namespace, &name.name)).is_some()
    }
}

/// Starts the workloads again that the restore with this uid has stopped. Call it only if that restore has written no object.
///
/// # Errors
/// If the cluster can't be read or written.
pub async fn undo_stop(cluster: &Cluster, uid: &str, tenant: Option<&str>) -> Result<(), Error> {
    let mut namespaces = Vec::from_iter(tenant.map(str::to_owned));
    if namespaces.is_empty() {
        namespaces.extend(
            store::list(cluster, &Kind::namespace(), &[])
                .await?
                .iter()
                .map(|it| it.name().to_owned()),
        );
    }
    let mut selection = Selection::everything(namespaces);
    selection.spec.ignore_owner_references_check = true;
    selection.spec.include_custom_resources = true;
    let steps = scale::plan(
        cluster,
        &selection,
        &Wish::Start {
            stopped_by: Some(uid.to_owned()),
        },
        Scope::All,
    )
    .await?;
    selection
        .namespaces
        .retain(|name| steps.iter().any(|it| it.object.namespace == *name));
    webhooks::expect_servers(cluster, &selection).await?;
    for step in steps {
        step.apply(cluster).await?;
    }
    Ok(())
}

/// Gives the PersistentVolumes of the restore with this uid the reclaim policies that they had in the backup.
///
/// # Errors
/// If a volume can't be read or written.
pub async fn release_volumes(cluster: &Cluster, uid: &str, driver: &str) -> Result<(), Error> {
    let mut volumes = store::list(cluster, &Kind::volume(), &[]).await?;
    let prefix = Owner::volume_prefix(uid);
    volumes.retain(|it| {
        it.name().starts_with(&prefix) && it.annotation(RECLAIM_POLICY) == Some("Delete")
    });
    let claims = Vec::from_iter(volumes.iter().map(|it| Claim {
        persistent_volume: it.name().to_owned(),
        ..Claim::default()
    }));
    claims::make_disposable(cluster, &claims, driver).await
}
