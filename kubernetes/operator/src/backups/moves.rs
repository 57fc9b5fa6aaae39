//! Backup schedules move with their applications.
//!
//! A migration schedule keeps a *follower* of each backup schedule at its destination. Only the cluster that runs the application takes
//! backups, and it takes the backup set over when the application arrives.

use super::sets;
use crate::far::standby;
use crate::schedules::followers::{key, may_move};
use crate::site::{Site, namespace_of, static_copy};
use isthmus_api::DomainState;
use isthmus_applications::archive;
use isthmus_resources::action::ActionStage;
use isthmus_resources::cluster::{edit, list};
use isthmus_resources::{
    Action, ApplicationBackupSchedule as Schedule, Cluster, Error, MigrationSchedule, marks,
};
use kube::ResourceExt;
use std::collections::BTreeSet;

/// On a follower: the failover for which it has taken the backup set over. It does so once, so that two clusters can't take turns.
pub const TAKEN_FOR: &str = "isthmus.dev/taken-for";
/// On a schedule after a failback: the destination's name as a writer. The schedule removes it once it may run.
pub const TAKES_BACK_FROM: &str = "isthmus.dev/takes-back-from";

/// Whether this cluster's copy of an application may act.
pub enum Activity {
    /// It runs here. If it has failed over to here, this names that failover.
    Active(Option<String>),
    /// It runs elsewhere, for this reason.
    Passive(String),
}

/// Whether the schedule's application runs in this cluster.
pub async fn activity(site: &Site, schedule: &Schedule) -> Result<Activity, Error> {
    if site.is_inactive() {
        let why = "no backup starts while this site's cluster domain is inactive";
        return Ok(Activity::Passive(why.to_owned()));
    }
    let (spec, moves) = (&schedule.spec.template.spec, Moves::read(site).await?);
    let followed = marks::get(schedule, marks::FOLLOWS);
    let is_followed = |it: &&MigrationSchedule| it.is_static_copy() && followed == Some(&key(it));
    if let Some(copy) = moves.schedules.iter().find(is_followed) {
        let has_arrived = spec
            .namespaces
            .iter()
            .all(|it| copy.status.failed_over.contains(it));
        return Ok(match has_arrived || is_started_by_hand(site, copy).await? {
            true => Activity::Active(Some(copy.status.action.clone())),
            false => Activity::Passive(
                "stands by until the application fails over to this cluster".to_owned(),
            ),
        });
    }
    if !moves.passive.is_empty() && spec.cluster_resources.is_none() {
        let namespaces = archive::namespaces(&site.cluster, spec).await?;
        if namespaces.iter().all(|it| moves.passive.contains(it)) {
            let why = "no backup starts while the application runs in another cluster (if that is lost for good, delete the migration schedule here)";
            return Ok(Activity::Passive(why.to_owned()));
        }
    }
    Ok(Activity::Active(None))
}

/// What this cluster's migration schedules say of its namespaces.
pub struct Moves {
    schedules: Vec<MigrationSchedule>,
    /// Those that run in another cluster: they have failed over to it, or they stand by for it.
    pub passive: BTreeSet<String>,
}

impl Moves {
    pub async fn read(site: &Site) -> Result<Moves, Error> {
        let mut schedules = list(&site.cluster.all::<MigrationSchedule>()).await?;
        // A tenant's schedule says nothing about other namespaces.
        schedules.retain(|it| {
            let named = [it.namespaces(), it.status.failed_over.clone()].concat();
            site.check_namespaces(&namespace_of(it), &named).is_ok()
        });
        let (copies, own): (Vec<_>, Vec<_>) = schedules.iter().partition(|it| it.is_static_copy());
        let failed_over = |all: &[&MigrationSchedule]| {
            BTreeSet::from_iter(all.iter().flat_map(|it| it.status.failed_over.clone()))
        };
        // A second schedule, in the other direction, may have brought them back.
        let departed = &failed_over(&own) - &failed_over(&copies);
        let is_started = |it: &MigrationSchedule| {
            it.status.application_activated || it.spec.template.spec.start_applications
        };
        let started = copies.iter().filter(|it| is_started(it));
        let sending = own.iter().filter(|it| !standby::is_passive(it));
        let running = BTreeSet::from_iter(started.chain(sending).flat_map(|it| it.namespaces()));
        let received = BTreeSet::from_iter(copies.iter().flat_map(|it| it.namespaces()));
        Ok(Moves {
            passive: &departed | &(&received - &running),
            schedules,
        })
    }

    /// Why a restore into these namespaces would start a second copy of an application.
    pub fn passive_refusal(&self, namespaces: &[String]) -> Option<String> {
        let name = namespaces.iter().find(|it| self.passive.contains(*it))?;
        let has_left =
            |it: &MigrationSchedule| !it.is_static_copy() && it.status.failed_over.contains(name);
        let if_lost = match self.schedules.iter().find(|it| has_left(it)) {
            Some(schedule) => format!("delete MigrationSchedule {} here", key(schedule)),
            None => "fail over".to_owned(),
        };
        Some(format!(
            "the application in namespace {name} runs in another cluster, and this restore would start a second copy; \
             restore there, or into another namespace. If that cluster is lost, {if_lost} first"
        ))
    }

    /// The name of a failover or failback that is moving one of these namespaces, as far as the clusters answer.
    pub async fn action_under_way(&self, site: &Site, namespaces: &[String]) -> Option<String> {
        let overlaps = |others: &[String]| others.iter().any(|it| namespaces.contains(it));
        for schedule in self
            .schedules
            .iter()
            .filter(|it| overlaps(&it.namespaces()))
        {
            let mut clusters = vec![site.cluster.clone()];
            if !schedule.is_static_copy() {
                clusters.extend(site.destination(schedule).await);
            }
            for cluster in clusters {
                let actions = list(&cluster.within::<Action>(&namespace_of(schedule))).await;
                let moving = actions.into_iter().flatten().find(|it| {
                    let progress = it.status.progress.as_ref();
                    it.status.stage != ActionStage::Final
                        && progress.is_some_and(|it| overlaps(&it.namespaces))
                });
                if let Some(action) = moving {
                    return Some(action.name_any());
                }
            }
        }
        None
    }
}

/// After a failback: lets the backup schedules of these namespaces take their sets back from the destination, even if that is lost next.
pub async fn allow_taking_back(
    site: &Site,
    moving: &MigrationSchedule,
    namespaces: &[String],
    destination: &Cluster,
) -> Result<(), Error> {
    let writer = sets::writer_of(destination).await?;
    for schedule in list(&site.cluster.all::<Schedule>()).await? {
        let own = namespace_of(&schedule);
        if may_move(site, moving, &own)
            && (own == namespace_of(moving) || namespaces.contains(&own))
        {
            let allow = |it: &mut Schedule| marks::set(it, TAKES_BACK_FROM, &writer);
            edit(&site.cluster.within(&own), &schedule.name_any(), allow).await?;
        }
    }
    Ok(())
}

/// Whether the schedule's follower writes its set, and the application has failed back from there. `writer` begins with the writer's name.
pub async fn has_failed_back(
    site: &Site,
    schedule: &Schedule,
    writer: &str,
) -> Result<bool, Error> {
    if marks::get(schedule, TAKES_BACK_FROM).is_some_and(|it| writer.starts_with(it)) {
        return Ok(true);
    }
    let own = namespace_of(schedule);
    for moving in Moves::read(site).await?.schedules {
        if moving.is_static_copy() || !may_move(site, &moving, &own) {
            continue;
        }
        let is_over = async {
            let there = site.destination(&moving).await?;
            let follower = there
                .within::<Schedule>(&own)
                .get(&schedule.name_any())
                .await?;
            let copy = static_copy(&there, &moving).await?;
            Ok::<_, Error>(
                marks::get(&follower, marks::FOLLOWS) == Some(&key(&moving))
                    && copy.is_some_and(|it| !it.status.application_activated)
                    && writer.starts_with(&sets::writer_of(&there).await?),
            )
        };
        // Without an answer, the application may still run there.
        if is_over.await.unwrap_or(false) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Copies that somebody has started are a failover only if their source is fenced. Otherwise they may be a trial.
async fn is_started_by_hand(site: &Site, copy: &MigrationSchedule) -> Result<bool, Error> {
    let is_started = copy.status.application_activated
        && copy.status.failed_over.is_empty()
        && copy.status.far.is_none();
    match marks::get(copy, marks::SOURCE_DOMAIN).filter(|_| is_started) {
        Some(source) => Ok(site.storage.domain(source).await?.state != DomainState::Active),
        None => Ok(false),
    }
}
