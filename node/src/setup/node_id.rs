//! The id of a node that joins a running cluster.

use anyhow::Context;
use isthmus_config::Member;
use isthmusd_admin::joining::PICKED_IDS;
use isthmusd_data_path::random;

/// Picks an id at random. Counting up would not do: no file lists the nodes that were added later, and not even the cluster knows of
/// bundles that were not started yet. The cluster refuses the rare collision.
pub fn free(members: &[Member]) -> anyhow::Result<u32> {
    let first = PICKED_IDS.start + u32::try_from(random::number()? % PICKED_IDS.len() as u64)?;
    let free = (first..u32::MAX).find(|id| members.iter().all(|member| member.id != *id));
    free.context("no node id is free")
}
