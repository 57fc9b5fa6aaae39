//! What a restore must not write: for a tenant, whatever grants rights; for a second copy, whatever reaches the original's world;
//! and for all, the keys of backup locations.

use super::plan::Plan;
use crate::object::Object;
use crate::passive::Reach;
use crate::store;
use isthmus_resources::cluster::list;
use isthmus_resources::{BackupLocation, Cluster, Error};
use std::collections::BTreeSet;

/// Why only the administrator may write or delete this object. Kubernetes' role `edit` can't either.
pub(super) fn beyond_tenant(object: &Object, exists: bool) -> Option<&'static str> {
    // By name, because OpenShift serves the roles in a second group.
    match object.kind.name.as_str() {
        _ if !object.kind.namespaced => {
            Some("only a restore in the admin namespace writes cluster-scoped objects")
        }
        "Role" | "RoleBinding" | "RoleBindingRestriction" | "OperatorGroup" => {
            Some("it grants rights, so only a restore in the admin namespace writes it")
        }
        "Endpoints" | "EndpointSlice" => Some(
            "it can lead to other namespaces' pods, so only a restore in the admin namespace writes it",
        ),
        "ResourceQuota" | "LimitRange" if exists => {
            Some("it limits the namespace, so only a restore in the admin namespace changes it")
        }
        _ => None,
    }
}

/// The namespace and name of each BackupLocation's Secret. With older keys, or none, backups would stop.
pub(super) async fn location_secrets(
    cluster: &Cluster,
) -> Result<BTreeSet<(String, String)>, Error> {
    let locations = match list(&cluster.all::<BackupLocation>()).await {
        Err(error) if error.code() == Some(404) => Vec::new(),
        listed => listed?,
    };
    let secret = |it: BackupLocation| Some((it.metadata.namespace?, it.location.secret_config));
    Ok(locations.into_iter().filter_map(secret).collect())
}

impl Plan<'_> {
    /// Whether it is a BackupLocation's Secret.
    pub(super) fn holds_keys(&self, object: &Object) -> bool {
        let name = (object.namespace().to_owned(), object.name().to_owned());
        object.id() == "Secret" && self.location_secrets.contains(&name)
    }

    /// Why a restore under other names leaves this object out.
    pub(super) async fn danger(
        &self,
        path: &str,
        object: &Object,
    ) -> Result<Option<String>, Error> {
        let (request, original) = (self.request, self.mapping.original(object.full_name()));
        let is_renamed = match object.kind.namespaced {
            true => original.namespace != object.namespace(),
            false => self.mapping.renames() && self.existing.twin(object).is_none(),
        };
        if !is_renamed || !self.mapping.is_second_copy {
            return Ok(None);
        }
        let is_activation_data = request.archive.index.activation.contains(path);
        let reach = match Reach::of(object).or(is_activation_data.then_some(Reach::Machines)) {
            Some(Reach::Traffic) => {
                let (namespace, name) = (&original.namespace, &original.name);
                let found = store::get(request.cluster, &object.kind, namespace, name).await?;
                found.map(|_| Reach::Traffic)
            }
            reach => reach,
        };
        Ok(reach.map(|it| {
            format!(
                "left out, because {}; if the original is gone, set activate",
                it.danger()
            )
        }))
    }
}
