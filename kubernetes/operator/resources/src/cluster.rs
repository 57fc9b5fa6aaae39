//! A connection to one Kubernetes cluster. Every request has a deadline.

use crate::error::Error;
use crate::kind::Kind;
use crate::pair::ClusterPair;
use kube::api::{ListParams, PostParams};
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Config, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// The longest silence on a connection. A watch must end sooner, or it counts as failed.
pub const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Objects in one answer to a list.
const PAGE_OBJECTS: u32 = 500;
/// How often a change is tried while others change the same object.
const CONFLICTS_MAX: usize = 8;

/// In place of the parser's message, which quotes lines that may hold credentials.
pub const INVALID: &str = "the kubeconfig is not valid: check it with `kubectl config view`";

/// Whether there is a kubeconfig, but one that can't be understood.
#[must_use]
pub fn is_invalid(error: &KubeconfigError) -> bool {
    !matches!(
        error,
        KubeconfigError::ReadConfig(..) | KubeconfigError::FindPath
    )
}

/// This file, or else the files in `KUBECONFIG`, or else `~/.kube/config`. Like kubectl, it skips missing files in that list.
///
/// # Errors
/// If no file exists, or one is not valid.
pub fn read_kubeconfig(file: Option<&Path>) -> Result<Kubeconfig, KubeconfigError> {
    if let Some(file) = file {
        return Kubeconfig::read_from(file);
    }
    let list = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let existing = std::env::split_paths(&list).filter(|it| it.exists());
    let merged = existing
        .map(Kubeconfig::read_from)
        .reduce(|all, next| all?.merge(next?));
    merged.unwrap_or_else(Kubeconfig::read)
}

/// One Kubernetes cluster. Clones share connections. It needs a Tokio runtime.
#[derive(Clone)]
pub struct Cluster {
    client: Client,
    server: String,
    config: Arc<Config>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.server)
    }
}

impl Cluster {
    /// The cluster of a kubeconfig file; without one, that of `KUBECONFIG`, of `~/.kube/config` or of this pod.
    ///
    /// # Errors
    /// If there is no usable configuration. Nothing is sent yet.
    pub async fn open(file: Option<&Path>, context: Option<&str>) -> Result<Cluster, Error> {
        match (read_kubeconfig(file), Config::incluster()) {
            (Ok(kubeconfig), _) => Cluster::of_kubeconfig(kubeconfig, context).await,
            (Err(_), Ok(config)) if file.is_none() && context.is_none() => {
                Cluster::of_config(config)
            }
            (Err(error), _) if is_invalid(&error) => Err(Error::Refused(INVALID.to_owned())),
            (Err(error), _) => Err(Error::Refused(format!(
                "no Kubernetes cluster is configured: {error}; use --kubeconfig FILE or set KUBECONFIG"
            ))),
        }
    }

    /// The cluster at the other end of a pair.
    ///
    /// # Errors
    /// If the pair's configuration is unusable. Nothing is sent yet.
    pub async fn of_pair(pair: &ClusterPair) -> Result<Cluster, Error> {
        Cluster::of_kubeconfig(pair.spec.config.kubeconfig()?, None).await
    }

    /// The cluster at the other end of the pair with this name.
    ///
    /// # Errors
    /// If there is no such pair, or its configuration is unusable.
    pub async fn paired(&self, namespace: &str, pair: &str) -> Result<Cluster, Error> {
        if pair.is_empty() {
            return Err(Error::Refused(
                "clusterPair to migrate to cannot be empty".to_owned(),
            ));
        }
        Cluster::of_pair(&self.within(namespace).get(pair).await?).await
    }

    async fn of_kubeconfig(
        kubeconfig: Kubeconfig,
        context: Option<&str>,
    ) -> Result<Cluster, Error> {
        let options = KubeConfigOptions {
            context: context.map(str::to_owned),
            ..KubeConfigOptions::default()
        };
        let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
        Cluster::of_config(
            config
                .map_err(|error| Error::Refused(format!("the kubeconfig is unusable: {error}")))?,
        )
    }

    fn of_config(mut config: Config) -> Result<Cluster, Error> {
        config.connect_timeout = Some(CONNECT_WITHIN);
        config.read_timeout = Some(SILENCE_MAX);
        config.write_timeout = Some(SILENCE_MAX);
        config.reset_reader_on_write = true;
        // kube's own retries take minutes; callers decide how long to go on.
        config.default_retry = false;
        let server = config
            .cluster_url
            .to_string()
            .trim_end_matches('/')
            .to_owned();
        Ok(Cluster {
            client: Client::try_from(config.clone())?,
            server,
            config: Arc::new(config),
        })
    }

    /// The same cluster over connections that may be silent for any time, as that of a command in a pod is. The caller sets
    /// the deadlines.
    ///
    /// # Errors
    /// If the configuration has become unusable.
    pub fn without_read_timeout(&self) -> Result<Cluster, Error> {
        let mut config = Config::clone(&self.config);
        config.read_timeout = None;
        Ok(Cluster {
            client: Client::try_from(config)?,
            ..self.clone()
        })
    }

    /// The API server's URL.
    #[must_use]
    pub fn server(&self) -> &str {
        &self.server
    }

    /// The client, for kinds that are only known at run time.
    #[must_use]
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// A cluster-scoped kind, or a namespaced one across all namespaces.
    #[must_use]
    pub fn all<K: Resource<DynamicType = ()>>(&self) -> Api<K> {
        Api::all(self.client())
    }

    /// A kind within one namespace.
    #[must_use]
    pub fn within<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(
        &self,
        namespace: &str,
    ) -> Api<K> {
        Api::namespaced(self.client(), namespace)
    }
}

/// All objects, fetched page by page.
///
/// # Errors
/// If a page can't be fetched.
pub async fn list<K: Clone + DeserializeOwned + fmt::Debug>(api: &Api<K>) -> Result<Vec<K>, Error> {
    let mut objects = Vec::new();
    let mut wanted = ListParams::default().limit(PAGE_OBJECTS);
    loop {
        let page = api.list(&wanted).await?;
        objects.extend(page.items);
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => wanted.continue_token = Some(token),
            None => return Ok(objects),
        }
    }
}

/// Edits the newest version of an object, and returns the result. An edit that changes nothing is not sent.
///
/// # Errors
/// If the object is missing, or can't be written.
pub async fn edit<K>(api: &Api<K>, name: &str, edit: impl FnMut(&mut K)) -> Result<K, Error>
where
    K: Clone + PartialEq + Serialize + DeserializeOwned + fmt::Debug,
{
    edit_part(api, name, Part::Object, edit).await
}

/// The same for an object's status.
///
/// # Errors
/// If the object is missing, or can't be written.
pub async fn edit_status<K: Kind>(
    api: &Api<K>,
    name: &str,
    edit: impl FnMut(&mut K),
) -> Result<K, Error> {
    edit_part(api, name, Part::Status, edit).await
}

enum Part {
    Object,
    Status,
}

async fn edit_part<K>(
    api: &Api<K>,
    name: &str,
    part: Part,
    mut edit: impl FnMut(&mut K),
) -> Result<K, Error>
where
    K: Clone + PartialEq + Serialize + DeserializeOwned + fmt::Debug,
{
    let mut conflicts = 0;
    loop {
        let before = api.get(name).await?;
        let mut after = before.clone();
        edit(&mut after);
        if after == before {
            return Ok(before);
        }
        let written = match part {
            Part::Object => api.replace(name, &PostParams::default(), &after).await,
            Part::Status => {
                api.replace_status(name, &PostParams::default(), &after)
                    .await
            }
        };
        match written.map_err(Error::from) {
            Err(error) if error.code() == Some(409) && conflicts < CONFLICTS_MAX => conflicts += 1,
            outcome => return outcome,
        }
    }
}

/// The word that Kubernetes shows for a value of one of our enums.
pub fn word(value: impl Serialize) -> String {
    let value = serde_json::to_value(value).unwrap_or_default();
    value.as_str().unwrap_or_default().to_owned()
}
