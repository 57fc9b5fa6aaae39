//! Words the plan of a rebalancing.

use crate::facts::Facts;
use crate::observation::reports;
use crate::rejection::Rejection;
use crate::{evacuation, jobs};
use isthmus_api::{ApiError, ReplicaMove};
use isthmus_catalog::{Catalog, Command, UpkeepCommand};
use isthmus_control::jobs::evacuation::balance;

/// The moves, and the command that begins their job if there are any.
///
/// # Errors
/// Below level 3, or while another job moves replicas.
pub fn plan(facts: &Facts) -> Result<(Vec<ReplicaMove>, Option<Command>), Rejection> {
    let catalog = &facts.whole_catalog;
    jobs::check_level(catalog)?;
    catalog
        .check_no_job_moves()
        .map_err(|it| Rejection::conflict(ApiError::new(it.to_string())))?;
    let reports = reports(catalog, &facts.observations);
    let plan = balance::plan(catalog, &reports);
    let moves = Vec::from_iter(
        balance::waiting(catalog, &reports, &plan).map(|it| ReplicaMove {
            from: Some(facts.node_name(it.from)),
            ..evacuation::shown(facts, it.from, &it)
        }),
    );
    Ok((
        moves,
        (!plan.is_empty()).then(|| UpkeepCommand::Rebalance(plan).into()),
    ))
}

/// The ID of the newest rebalancing.
pub fn newest_job(catalog: &Catalog) -> Option<String> {
    let job = catalog
        .jobs
        .iter()
        .rfind(|(_, job)| job.evacuation().is_some_and(|it| it.purpose.is_rebalance()));
    job.map(|(id, _)| id.to_string())
}
