//! The Kubernetes cluster and namespace that a command means, and kubectl's words for what goes wrong there.

use super::names;
use crate::arguments::Arguments;
use crate::failure::Failure;
use crate::output;
use isthmus_api::text::visible;
use isthmus_resources::{Cluster, Error, cluster};
use kube::config::{Kubeconfig, KubeconfigError};
use std::fmt::Display;
use std::path::PathBuf;

const NOT_INSTALLED: &str = "this Kubernetes cluster does not have the resources of application failover: \
    install the operator with `kubectl apply -k deploy/kubernetes` (see docs/kubernetes/kubernetes.md), \
    or only the definitions with `isthmus-operator crds | kubectl apply -f -`";

/// Where a command goes.
pub struct Place {
    /// `--kubeconfig`.
    pub kubeconfig: Option<PathBuf>,
    /// `--context`.
    pub context: Option<String>,
    /// A valid name of a namespace.
    pub namespace: String,
}

impl Place {
    /// That of the command line.
    pub fn new(arguments: &Arguments) -> Result<Place, Failure> {
        let namespace = arguments.namespace.as_deref().unwrap_or("default");
        names::check_namespace(namespace)?;
        Ok(Place {
            kubeconfig: arguments.kubeconfig.clone(),
            context: arguments.kubernetes_context.clone(),
            namespace: namespace.to_owned(),
        })
    }

    /// Reads the kubeconfig. Nothing is sent yet.
    pub async fn open(&self) -> Result<Cluster, Failure> {
        Ok(Cluster::open(self.kubeconfig.as_deref(), self.context.as_deref()).await?)
    }

    /// The whole kubeconfig, with absolute paths.
    pub fn read_kubeconfig(&self) -> Result<Kubeconfig, KubeconfigError> {
        cluster::read_kubeconfig(self.kubeconfig.as_deref())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match &error {
            Error::Api(status) if status.code == 404 && !is_missing(&error) => {
                refused(NOT_INSTALLED)
            }
            Error::Api(status) => Failure::Plain(format!(
                "Error from server ({}): {}",
                status.reason, status.message
            )),
            Error::Unreachable(_) => refused(format!("{error}; check --kubeconfig and --context")),
            Error::Passing(_) | Error::Refused(_) => refused(error),
        }
    }
}

impl From<kube::Error> for Failure {
    fn from(error: kube::Error) -> Failure {
        Error::from(error).into()
    }
}

/// Whether one object is missing. An unknown kind is a 404, too, but names no object.
fn is_missing(error: &Error) -> bool {
    error.code() == Some(404) && error.to_string().ends_with("\" not found")
}

/// The answer to a request for one object, which may be missing.
pub fn found<K>(answer: kube::Result<K>) -> Result<Option<K>, Error> {
    match answer.map_err(Error::from) {
        Err(error) if is_missing(&error) => Ok(None),
        answer => answer.map(Some),
    }
}

/// It can't be done.
pub fn refused(why: impl Display) -> Failure {
    Failure::Plain(format!("error: {why}"))
}

/// The command line makes no sense.
pub fn usage(why: impl Display) -> Failure {
    Failure::Usage(why.to_string())
}

/// Tells a person one line, which may hold anybody's text.
pub fn tell(line: &str) {
    output::tell(&(visible(line) + "\n"));
}
