//! Finds a data node for a repository, and lists its backups there.

use crate::access::ClusterAccess;
use crate::errors::HttpError;
use isthmus_advice::backups::jobs::words;
use isthmus_advice::facts::Facts;
use isthmus_advice::observation::reports;
use isthmus_api::{ApiError, Backup, BackupList};
use isthmus_control::jobs::repository::able_nodes;
use isthmus_engine::NodeId;
use isthmusd_workers::repositories::messages::{RepositoryCall, RepositoryReply};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// No further node is asked after this time, because the request's own limit is near.
const RETRY_WITHIN: Duration = Duration::from_millis(1500);

/// Asks these nodes, this one first, until one succeeds. The error is the first node's.
pub async fn ask(
    cluster: &dyn ClusterAccess,
    facts: &Facts,
    mut nodes: Vec<NodeId>,
    call: RepositoryCall,
) -> Result<RepositoryReply, String> {
    nodes.sort_by_key(|node| *node != facts.this_node);
    // A second node could initialize a second folder.
    if matches!(call, RepositoryCall::Open { .. }) {
        nodes.truncate(1);
    }
    let (begun, mut first) = (Instant::now(), None);
    for node in nodes
        .into_iter()
        .take_while(|_| begun.elapsed() < RETRY_WITHIN)
    {
        let why = match cluster.about_repository(node, call.clone()).await {
            Some(RepositoryReply::Failed(why)) => why,
            Some(reply) => return Ok(reply),
            None => "the node does not answer".to_owned(),
        };
        first.get_or_insert(format!("at {}: {why}", facts.node_name(node)));
    }
    Err(first.unwrap_or_else(|| "no data node of an active domain answers".to_owned()))
}

/// The backups in one repository, or in all. `prefix` as in [`RepositoryCall::List`].
///
/// # Errors
/// If the one repository does not exist, or can't be listed. With all, the list has such problems.
pub async fn list(
    cluster: &Arc<dyn ClusterAccess>,
    facts: &Arc<Facts>,
    repository: Option<&str>,
    prefix: Option<&str>,
) -> Result<BackupList, HttpError> {
    if let Some(name) = repository {
        facts.catalog.repository(name)?;
    }
    let mut asked = JoinSet::new();
    let names = facts.catalog.repositories.keys();
    for name in names.filter(|it| repository.is_none_or(|name| name == *it)) {
        let (cluster, facts, name) = (Arc::clone(cluster), Arc::clone(facts), name.clone());
        let prefix = prefix.map(str::to_ascii_lowercase);
        asked.spawn(async move {
            (
                list_one(cluster.as_ref(), &facts, &name, prefix).await,
                name,
            )
        });
    }
    let mut all = BackupList::default();
    for (listed, name) in asked.join_all().await {
        match listed {
            Ok(list) => {
                all.items.extend(list.items);
                all.foreign += list.foreign;
                all.unreadable += list.unreadable;
            }
            Err(why) if repository.is_some() => return Err(unlisted(&name, &why)),
            Err(why) => _ = all.problems.insert(name, why),
        }
    }
    all.items.sort_by_key(|it| it.time_ms);
    Ok(all)
}

/// The error for a repository that can't be listed.
pub fn unlisted(name: &str, why: &str) -> HttpError {
    HttpError::conflict(ApiError::new(format!("repository {name} can't be listed")).because(why))
}

/// The nodes that can open the repository, or why there are none.
pub fn nodes_for(facts: &Facts, name: &str) -> Result<Vec<NodeId>, String> {
    let catalog = &facts.whole_catalog;
    able_nodes(catalog, &reports(catalog, &facts.observations), name).map_err(|it| {
        let (why, next) = words(facts, name, it);
        format!("{why}; {next}")
    })
}

async fn list_one(
    cluster: &dyn ClusterAccess,
    facts: &Facts,
    name: &str,
    prefix: Option<String>,
) -> Result<BackupList, String> {
    let catalog = &facts.whole_catalog;
    let record = catalog.repository(name).map_err(|it| it.to_string())?;
    let nodes = nodes_for(facts, name)?;
    let (mut list, mut seen, mut after) = (BackupList::default(), BTreeSet::new(), None);
    loop {
        let call = RepositoryCall::List {
            name: name.to_owned(),
            settings: Box::new(record.settings.clone()),
            prefix: prefix.clone(),
            shares_volumes: true,
            after,
        };
        let RepositoryReply::Backups {
            mut items,
            volumes,
            has_more,
            foreign,
            unreadable,
        } = ask(cluster, facts, nodes.clone(), call).await?
        else {
            return Err("a node gave an unexpected answer".to_owned());
        };
        volumes.add_to(&mut items);
        let is_last = !has_more || items.is_empty();
        after = cursor(&items);
        items.retain(|it| seen.insert(it.id.clone()));
        list.items.extend(items);
        (list.foreign, list.unreadable) = (foreign, unreadable);
        if is_last {
            return Ok(list);
        }
    }
}

/// Another node may send the next page, and version 0.3 orders the backups of one time differently. So it begins with the last time again,
/// unless that would repeat the whole page.
fn cursor(page: &[Backup]) -> Option<(u64, String)> {
    let (first, last) = page.first().zip(page.last())?;
    let id = (first.time_ms == last.time_ms).then(|| last.id.clone());
    Some((last.time_ms, id.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_orders_by_id_continues_a_listing_without_a_gap() {
        let page = [(1, "d"), (2, "c")].map(|(time_ms, id)| Backup {
            time_ms,
            id: id.to_owned(),
            ..Backup::default()
        });
        assert!(cursor(&page).unwrap() < (2, "a".to_owned()));
        assert_eq!(cursor(&page[1..]), Some((2, "c".to_owned())));
    }
}
