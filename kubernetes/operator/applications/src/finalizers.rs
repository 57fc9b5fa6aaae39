//! Deleting objects without running their finalizers.
//!
//! A controller cleans up when it sees a deletion timestamp. An object without finalizers never gets one. So the
//! finalizers are removed, and exactly that version is deleted: if a controller puts one back, the deletion fails.

use crate::kinds::Kind;
use crate::object::Object;
use crate::store;
use isthmus_resources::{Cluster, Error};
use kube::api::PropagationPolicy;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const FINALIZERS: &[&str] = &["metadata", "finalizers"];
/// The label of the objects that a [`Ban`] applies to. Its value is the ban's name.
const BANNED: &str = "isthmus.dev/no-finalizers";
const RETRY_AFTER: Duration = Duration::from_millis(250);
/// An admission policy takes a few seconds to reach every API server.
const ATTEMPTS_MAX: usize = 120;

/// Deletes this version of an object, and skips its finalizers. A concurrent change makes it fail with 409.
pub(crate) async fn delete_without(cluster: &Cluster, object: &Object) -> Result<(), Error> {
    let mut bare = object.clone();
    if bare.remove(FINALIZERS).is_some() {
        bare = match store::replace(cluster, &bare).await {
            Err(error) if error.code() == Some(404) => return Ok(()),
            written => written?,
        };
    }
    if !bare.items(FINALIZERS).is_empty() {
        return Err(Error::Refused(
            "a webhook puts its finalizers back, so it was not deleted; turn that webhook off and try again".to_owned(),
        ));
    }
    store::delete(cluster, &bare, PropagationPolicy::Background).await
}

/// An admission policy that keeps controllers from putting finalizers back. They would win most races against a remote client.
///
/// Only progress depends on it, not safety.
pub(crate) struct Ban<'a> {
    pub cluster: &'a Cluster,
    /// A valid label value.
    pub name: &'a str,
}

impl Ban<'_> {
    /// Creates the policy, if the cluster has the kind and the user the right.
    pub async fn impose(&self) -> Result<(), Error> {
        for object in self.objects() {
            match store::create(self.cluster, &object).await {
                Err(error) if !matches!(error.code(), Some(403 | 404 | 409)) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    pub async fn lift(&self) -> Result<(), Error> {
        for object in self.objects().iter().rev() {
            match self.delete_newest(object, |_| true).await {
                Err(error) if error.code() != Some(403) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Deletes the newest version of an object without its finalizers, provided that it is still `expected`.
    pub async fn delete_newest(
        &self,
        object: &Object,
        expected: impl Fn(&Object) -> bool,
    ) -> Result<(), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(mut now) = store::refresh(self.cluster, object).await? else {
                return Ok(());
            };
            if !expected(&now) {
                return Err(Error::Refused(
                    "it was started or replaced meanwhile, so it was not deleted; find out who uses it".to_owned(),
                ));
            }
            now.set(&["metadata", "labels", BANNED], self.name);
            match delete_without(self.cluster, &now).await {
                Err(error) if error.code() == Some(409) => tokio::time::sleep(RETRY_AFTER).await,
                outcome => return outcome,
            }
        }
        Err(Error::Refused(
            "its controller keeps changing it, so it was not deleted; stop that controller and try again".to_owned(),
        ))
    }

    fn objects(&self) -> [Object; 2] {
        let name = format!("isthmus-no-finalizers-{}", self.name);
        let object = |kind: Arc<Kind>, spec: Value| {
            Object::new(&kind, json!({"metadata": {"name": name}, "spec": spec}))
        };
        let policy = json!({
            "matchConstraints": {
                "objectSelector": {"matchLabels": {BANNED: self.name}},
                "resourceRules": [{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "operations": ["UPDATE"]}],
            },
            "validations": [{
                "expression": "!has(object.metadata.finalizers)",
                "message": "domain-ctl is deleting this object without its finalizers",
            }],
        });
        let binding = json!({"policyName": name, "validationActions": ["Deny"]});
        let [policies, bindings] = Kind::admission_policy_and_binding();
        [object(policies, policy), object(bindings, binding)]
    }
}
