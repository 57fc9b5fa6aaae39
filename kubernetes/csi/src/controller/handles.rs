//! A new volume's handle is its name in the cluster (decision 91).
//!
//! Kubernetes' names contain the claim's random UID, but any orchestrator may repeat a name after a deletion. A late call with the old
//! handle must not reach the new volume (I21). So while the cluster has a deleted volume of that name, its successor gets another one.

use crate::cluster::{Cluster, Trouble, optional};
use crate::{labels, names};
use isthmus_api::{DeletedVolume, LabelQuery, Volume, endpoints};

/// The volume that the orchestrator asks for.
pub struct Handle {
    /// Its name in the cluster.
    pub name: String,
    /// The value of [`labels::SUCCESSOR`], by which it is found once its predecessors are erased.
    pub successor: Option<String>,
    /// The volume, if it exists.
    pub existing: Option<Volume>,
}

/// The existing volume for this name, or else a name that no known volume has had.
pub fn choose(cluster: &Cluster, wanted: String) -> Result<Handle, Trouble> {
    let (mark, existing) = (names::hash(&wanted), optional(cluster.volume(&wanted))?);
    let successor = match existing {
        Some(_) => None,
        None => successor_name(cluster, &wanted, &mark)?,
    };
    Ok(match successor {
        Some(name) => Handle {
            existing: optional(cluster.volume(&name))?,
            name,
            successor: Some(mark),
        },
        None => Handle {
            name: wanted,
            successor: None,
            existing,
        },
    })
}

/// None if the name has had no volume that the cluster still knows.
fn successor_name(
    cluster: &Cluster,
    wanted: &str,
    mark: &String,
) -> Result<Option<String>, Trouble> {
    let query = LabelQuery {
        key: labels::SUCCESSOR.to_owned(),
    };
    // A volume that was restored from a successor's backup has its label, but not such a name.
    let mut successors = cluster
        .call(&endpoints::list_labels(&query))?
        .values
        .into_iter();
    if let Some((name, _)) = successors.find(|it| it.1 == *mark && names::looks_mapped(&it.0)) {
        return Ok(Some(name));
    }
    let deleted = cluster.call(&endpoints::list_deleted_volumes())?.items;
    let is_predecessor =
        |it: &&DeletedVolume| it.name == wanted || it.labels.get(labels::SUCCESSOR) == Some(mark);
    let last = deleted.iter().filter(is_predecessor).map(|it| it.id).max();
    Ok(last.map(|id| names::successor_name(wanted, id)))
}
