//! A failover or a failback, as the operator and `--dry-run` both plan it.
//!
//! This file reads from the destination which namespaces move. [`plan`] adds the storage's state, and [`course`] has the stages.

pub mod course;
pub mod plan;

use crate::scale::{self, Scope, Wish};
use crate::selection::Selection;
use crate::{claims, hypershift};
use isthmus_resources::action::ActionType;
use isthmus_resources::{Cluster, Error, MigrationSchedule, marks};
use kube::ResourceExt;
use std::collections::BTreeSet;

const START: Wish = Wish::Start { stopped_by: None };

/// The decision.
#[derive(Clone, Debug, Default)]
pub struct Move {
    /// The namespaces that move.
    pub namespaces: Vec<String>,
    /// All the schedule's namespaces that run at the destination.
    pub running: Vec<String>,
    /// Applications have run at the destination. Its objects may be the newer ones, so no last migration replaces them.
    pub keeps_copies: bool,
    /// Some copies still count as started, so even an operator that does not know `keeps_copies` can't overwrite them.
    pub has_started_copies: bool,
    /// Warnings for the user.
    pub warnings: Vec<String>,
}

impl Move {
    /// Whether a failover only fences the source. One that serves is stopped first, also if nothing is to be copied from it.
    fn leaves_out_source(&self, is_source_down: bool) -> bool {
        self.keeps_copies && (is_source_down || !self.has_started_copies)
    }
}

/// What an action moves of the selected namespaces. `copy` is the destination's static copy of the schedule.
///
/// # Errors
/// Why there is nothing to move, or a failed read.
pub async fn decide(
    action: ActionType,
    destination: &Cluster,
    copy: &MigrationSchedule,
    selection: &Selection,
) -> Result<Move, Error> {
    match action {
        ActionType::Failback => failback(destination, copy, selection).await,
        _ => failover(destination, copy, selection).await,
    }
}

async fn failover(
    destination: &Cluster,
    copy: &MigrationSchedule,
    selection: &Selection,
) -> Result<Move, Error> {
    let running = running_at(destination, copy, selection).await?;
    let is_plain = !copy.status.application_activated && marks::get(copy, marks::COPIED).is_some();
    let stopped = match scale::plan(destination, selection, &START, Scope::All).await {
        // It is then needed only for the warnings.
        Err(_) if is_plain => Vec::new(),
        stopped => stopped?,
    };
    let mut namespaces = selection.namespaces.clone();
    if !is_plain {
        let has_stopped = |name: &String| stopped.iter().any(|step| step.object.namespace == *name);
        namespaces.retain(|name| !copy.status.failed_over.contains(name) || has_stopped(name));
        if namespaces.is_empty() {
            return refuse("the applications have already failed over to this cluster");
        }
        if running.is_empty()
            && stopped.is_empty()
            && claims::list(destination, selection).await?.is_empty()
        {
            return refuse(
                "no migration of this schedule has succeeded, so there is nothing to start; see `domain-ctl get migrations` at the source",
            );
        }
    }
    for step in stopped.iter().filter(|it| it.is_hosted_cluster()) {
        let own = hypershift::control_plane_namespace(&step.object.namespace, &step.object.name);
        if !namespaces.contains(&own) && !running.contains(&own) {
            return refuse(&format!(
                "{} would start with an empty control plane, because namespace {own} does not move with it; \
                 move both, or annotate it with {}=true in both clusters",
                step.object,
                marks::SKIP
            ));
        }
    }
    let mut tools = BTreeSet::new();
    let managed = stopped
        .iter()
        .filter_map(|step| Some((step.manager?, &step.object)));
    let warnings = managed.filter(|it| tools.insert(it.0)).map(|(tool, object)| {
        format!("{tool} manages {object}: suspend it at the source, or it starts the application there again")
    });
    let keeps_copies = namespaces.iter().any(|name| running.contains(name));
    let stop = Wish::Stop { by: None };
    Ok(Move {
        warnings: warnings.collect(),
        keeps_copies,
        has_started_copies: keeps_copies
            && !scale::plan(destination, selection, &stop, Scope::Copies)
                .await?
                .is_empty(),
        namespaces,
        running,
    })
}

/// A failback of those selected namespaces that run at the destination.
async fn failback(
    destination: &Cluster,
    copy: &MigrationSchedule,
    selection: &Selection,
) -> Result<Move, Error> {
    let running = running_at(destination, copy, selection).await?;
    let mut namespaces = selection.namespaces.clone();
    namespaces.retain(|name| running.contains(name));
    if namespaces.is_empty() {
        return refuse(&format!(
            "the applications of MigrationSchedule {} have not failed over",
            copy.name_any()
        ));
    }
    Ok(Move {
        namespaces,
        running,
        ..Move::default()
    })
}

/// The namespaces of a static copy that have failed over, or whose copies `activate migrations` has started.
///
/// # Errors
/// If the workloads can't be listed.
pub async fn running_at(
    destination: &Cluster,
    copy: &MigrationSchedule,
    selection: &Selection,
) -> Result<Vec<String>, Error> {
    if !copy.status.application_activated {
        return Ok(Vec::new());
    }
    let mut running = copy.status.failed_over.clone();
    let mut others = Selection {
        namespaces: copy.namespaces(),
        ..selection.clone()
    };
    others.namespaces.retain(|name| !running.contains(name));
    if !others.namespaces.is_empty() {
        let steps = scale::plan(
            destination,
            &others,
            &Wish::Stop { by: None },
            Scope::Copies,
        )
        .await?;
        running.extend(steps.into_iter().map(|step| step.object.namespace));
    }
    running.sort();
    running.dedup();
    Ok(running)
}

fn refuse<T>(why: &str) -> Result<T, Error> {
    Err(Error::Refused(why.to_owned()))
}
