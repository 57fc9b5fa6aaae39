//! The chart's objects, by the names that its templates give them.

use crate::events::{self, Severity};
use isthmus_resources::cluster::list;
use isthmus_resources::{Cluster, Error};
use k8s_openapi::api::core::v1::{Namespace, Node, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::core::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// Marks a data machine, or a witness's. A kubelet may not set labels with this prefix, so a worker can't give itself the authority's key.
pub const DATA_LABEL: &str = "isthmus.node-restriction.kubernetes.io/data";
/// The DaemonSets, which are also the values of their pods' label `app`.
pub const NODES: &str = "isthmus-node";
pub const AGENTS: &str = "isthmus-agent";
pub const DEVICES: &str = "isthmus-devices";
/// The Secrets with a `token` and a `url`: the user's, that for the founder's other data machines, and that for workers.
pub const USERS_TOKEN: &str = "isthmus-join";
pub const DATA_TOKEN: &str = "isthmus-join-data";
pub const DISKLESS_TOKEN: &str = "isthmus-join-diskless";
/// Kubernetes drops an event after an hour.
const WARNING_REPEATED: Duration = Duration::from_secs(600);
/// Of a storage node's name.
const NAME_BYTES_MAX: usize = 63;

/// The flags of a pod that belongs to one machine.
#[derive(Debug, clap::Args)]
pub struct Placement {
    /// The release's namespace
    #[arg(long, env = "POD_NAMESPACE")]
    pub namespace: String,
    /// This machine's name in Kubernetes
    #[arg(long, env = "NODE_NAME")]
    pub machine: String,
    /// This Kubernetes cluster's site
    #[arg(long)]
    pub site: String,
    /// The role of this machine's node
    #[arg(long, value_parser = ["data", "witness", "diskless"])]
    pub role: String,
    /// The data machines that the values name, with or without the label
    #[arg(long, value_delimiter = ',')]
    pub machines: Vec<String>,
}

impl Placement {
    /// Whether this machine's node stores nothing.
    pub fn is_diskless(&self) -> bool {
        self.role == "diskless"
    }

    /// Whether a machine runs a data node or a witness.
    pub fn is_data_machine(&self, node: &Node) -> bool {
        node.labels().get(DATA_LABEL).is_some_and(|it| it == "true")
            || self.machines.contains(&node.name_any())
    }

    /// The name of a machine's storage node. Both Kubernetes clusters may have a `worker-1`, so it includes the site.
    pub fn node_name(&self, machine: &str) -> String {
        let whole = format!("{machine}.{}", self.site);
        match whole.len() > NAME_BYTES_MAX {
            true => format!("{whole:.54}-{:.8}", crate::names::hash(&[&whole])),
            false => whole,
        }
    }
}

/// The release's namespace in its Kubernetes cluster.
pub struct Release {
    pub cluster: Cluster,
    namespace: String,
}

impl Release {
    /// Sends nothing yet.
    pub async fn open(namespace: &str) -> Result<Release, Error> {
        Ok(Release {
            cluster: Cluster::open(None, None).await?,
            namespace: namespace.to_owned(),
        })
    }

    /// A kind in the namespace.
    pub fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        self.cluster.within(&self.namespace)
    }

    /// The UID of the namespace `kube-system`, which lasts as long as the Kubernetes cluster.
    pub async fn cluster_id(&self) -> Result<String, Error> {
        let namespace = self.cluster.all::<Namespace>().get("kube-system").await?;
        Ok(namespace.uid().unwrap_or_default())
    }

    /// All machines.
    pub async fn machines(&self) -> Result<Vec<Node>, Error> {
        list(&self.cluster.all()).await
    }

    /// The pods with this label `app`.
    pub async fn pods(&self, app: &str) -> Result<Vec<Pod>, Error> {
        let wanted = ListParams::default().labels(&format!("app={app}"));
        Ok(self.api().list(&wanted).await?.items)
    }

    /// Deletes this very object, unless it is gone or going.
    pub async fn delete<K>(&self, object: &K) -> Result<(), Error>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + Debug,
    {
        if object.meta().deletion_timestamp.is_some() {
            return Ok(());
        }
        let only = DeleteParams::default().preconditions(Preconditions {
            uid: object.uid(),
            resource_version: None,
        });
        match self
            .api::<K>()
            .delete(&object.name_any(), &only)
            .await
            .map_err(Error::from)
        {
            Err(error) if !matches!(error.code(), Some(404 | 409)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Merges labels or annotations into a machine's metadata.
    pub async fn mark(&self, machine: &str, metadata: serde_json::Value) -> Result<(), Error> {
        let patch = Patch::Merge(json!({"metadata": metadata}));
        self.cluster
            .all::<Node>()
            .patch(machine, &PatchParams::default(), &patch)
            .await?;
        Ok(())
    }
}

/// Puts a lasting trouble on a pod as an event: when it begins or changes, and now and then.
#[derive(Default)]
pub struct Warning(BTreeMap<&'static str, (String, Instant)>);

impl Warning {
    pub async fn show(&mut self, release: &Release, pod: &Pod, reason: &'static str, text: &str) {
        if self
            .0
            .get(reason)
            .is_none_or(|(last, at)| last != text || at.elapsed() > WARNING_REPEATED)
        {
            self.0.insert(reason, (text.to_owned(), Instant::now()));
            events::record(&release.cluster, pod, Severity::Warning, reason, text).await;
        }
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}

/// The machine of a pod.
pub fn machine_of(pod: &Pod) -> &str {
    (pod.spec.as_ref().and_then(|it| it.node_name.as_deref())).unwrap_or_default()
}

/// Owner references by which an object is deleted with this pod's DaemonSet.
pub fn owners_like(pod: &Pod) -> serde_json::Value {
    let owners = pod.owner_references().iter();
    owners.map(|it| json!({"apiVersion": it.api_version, "kind": it.kind, "name": it.name, "uid": it.uid})).collect()
}

/// Whether a pod passes its readiness probe, and is not being deleted.
pub fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|it| &it.conditions).flatten();
    pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}

/// Whether a machine is cordoned, as `kubectl drain` does first.
pub fn is_cordoned(node: &Node) -> bool {
    node.spec.as_ref().and_then(|it| it.unschedulable) == Some(true)
}

/// Runs the work until it ends, or else until SIGTERM, which a container's first process must handle itself.
pub fn until_terminated<T>(
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<Option<T>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let outcome = runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            outcome = work => outcome.map(Some),
            _ = terminate.recv() => Ok(None),
        }
    });
    runtime.shutdown_background();
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Placement {
        /// The data machine a2 at site-a.
        pub fn example() -> Placement {
            Placement {
                namespace: String::new(),
                machine: "a2".to_owned(),
                site: "site-a".to_owned(),
                role: "data".to_owned(),
                machines: Vec::new(),
            }
        }
    }

    #[test]
    fn long_machine_names_give_different_node_names_that_fit() {
        let placement = Placement::example();
        assert_eq!(placement.node_name("worker-1"), "worker-1.site-a");
        let [one, other] = ["1", "2"].map(|it| placement.node_name(&("w".repeat(70) + it)));
        assert_ne!(one, other);
        assert_eq!(one.len(), NAME_BYTES_MAX);
    }
}
