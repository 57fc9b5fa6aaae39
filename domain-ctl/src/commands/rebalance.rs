//! `rebalance`: shows the plan, or begins its job and follows it.

use super::jobs;
use crate::arguments::cluster;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table};
use isthmus_api::{BeginRebalance, JobState, Rebalance, endpoints, size};

/// `rebalance [--dry-run]`.
pub fn run(client: &Client, wanted: cluster::Rebalance) -> Result<(), Failure> {
    let (dry_run, reason) = (wanted.dry_run, wanted.reason);
    let mut plan = client.call(&endpoints::rebalance(&BeginRebalance { dry_run, reason }))?;
    let Some(id) = &plan.job else {
        return output::print(&plan, table_of);
    };
    output::tell(&table_of(&plan));
    if wanted.no_wait {
        return output::print(&plan, |_| jobs::going_on(id) + "\n");
    }
    let end = jobs::follow(client, id, None, wanted.timeout)?;
    jobs::check_end(&end.job, JobState::Succeeded)?;
    (plan.moves, plan.observed) = (end.job.moves, end.observed);
    output::print(&plan, |it| {
        format!("Moved {}\n", jobs::replicas(it.moves.len()))
    })
}

fn table_of(plan: &Rebalance) -> String {
    if plan.moves.is_empty() {
        return "No move of a healthy volume would even out the disks\n".to_owned();
    }
    let rows = plan.moves.iter().map(|it| {
        let [from, to] = [&it.from, &it.to].map(|node| node.clone().unwrap_or_default());
        vec![it.volume.clone(), size::format(it.bytes), from, to]
    });
    table::render(&["VOLUME", "DATA", "FROM", "TO"], &Vec::from_iter(rows))
}
