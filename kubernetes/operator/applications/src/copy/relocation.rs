//! Adapts a capture to another place: to another storage cluster, or to the namespaces and clones of a test.

use super::capture::Capture;
use super::hub;
use crate::collect::handle;
use crate::kinds::{CLAIM, VOLUME};
use crate::object::{Object, text};
use crate::passive::{self, Reach};
use crate::selection::is_skipped;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The fields of a Service that expose it outside its cluster.
const EXPOSURE: [&str; 7] = [
    "externalIPs",
    "externalTrafficPolicy",
    "healthCheckNodePort",
    "allocateLoadBalancerNodePorts",
    "loadBalancerClass",
    "loadBalancerIP",
    "loadBalancerSourceRanges",
];

impl Capture {
    /// Lets its volumes be used on every node of the driver: the other storage cluster has other domains.
    #[must_use]
    pub fn for_other_storage(mut self, driver: &str) -> Capture {
        self.origins.side.objects.rewrite(|mut object| {
            if object.id() == VOLUME
                && handle(&object, driver).is_some()
                && !object.at(&["spec", "nodeAffinity"]).is_null()
            {
                object.set(&["spec", "nodeAffinity"], any_domain(driver));
            }
            Some(object)
        });
        self
    }

    /// Moves it to other namespaces, which get this annotation, and onto other volumes. `volumes` has the new name of each
    /// PersistentVolume, which is also its handle. Nothing of the result is cluster-wide or reachable from outside.
    ///
    /// Also returns the objects that were left out although the application may need them.
    #[must_use]
    pub fn for_test(
        mut self,
        namespaces: &BTreeMap<String, String>,
        volumes: &BTreeMap<String, String>,
        (key, value): (&str, &str),
    ) -> (Capture, Vec<String>) {
        let mut left_out = Vec::new();
        self.origins.side.objects.rewrite(|mut object| {
            match object.id() {
                "Namespace" => {
                    object.set(
                        &["metadata", "name"],
                        namespaces.get(object.name())?.as_str(),
                    );
                    object.annotate(key, value);
                    return Some(object);
                }
                VOLUME => {
                    let name = volumes.get(object.name())?.as_str();
                    object.set(&["metadata", "name"], name);
                    object.set(&["spec", "csi", "volumeHandle"], name);
                    if let Some(Value::Object(claim)) = object.at_mut(&["spec", "claimRef"]) {
                        move_reference(claim, namespaces);
                    }
                    return Some(object);
                }
                CLAIM => {
                    let volume = volumes.get(object.text(&["spec", "volumeName"]));
                    object.set(&["spec", "volumeName"], volume.map_or("", String::as_str));
                }
                "RoleBinding" => object
                    .items_mut(&["subjects"])
                    .into_iter()
                    .for_each(|it| move_reference(it, namespaces)),
                "Service" => hide(&mut object),
                _ if Reach::of(&object).is_some() || hub::is_activation_data(&object) => {
                    return None;
                }
                _ if self.unstoppable.contains(object.uid()) => {
                    left_out.extend((!is_skipped(&object)).then(|| object.full_name().to_string()));
                    return None;
                }
                _ => passive::stop_backups(&mut object),
            }
            object.set(
                &["metadata", "namespace"],
                namespaces.get(object.namespace())?.as_str(),
            );
            Some(object)
        });
        (self, left_out)
    }
}

/// The node affinity of a volume that every node of the driver can use.
pub(super) fn any_domain(driver: &str) -> Value {
    let anywhere = json!({"key": format!("topology.{driver}/domain"), "operator": "Exists"});
    json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [anywhere]}]}})
}

pub(super) fn move_reference(
    reference: &mut Map<String, Value>,
    namespaces: &BTreeMap<String, String>,
) {
    if let Some(namespace) = reference
        .get("namespace")
        .and_then(|it| namespaces.get(text(it)))
    {
        reference.insert("namespace".to_owned(), json!(namespace));
    }
}

/// Keeps a Service's name out of the DNS outside its cluster.
pub(super) fn unpublish(service: &mut Object) {
    service.retain_keys(&["metadata", "annotations"], |key| {
        !key.starts_with("external-dns.")
    });
}

fn hide(service: &mut Object) {
    if matches!(service.text(&["spec", "type"]), "NodePort" | "LoadBalancer") {
        service.set(&["spec", "type"], "ClusterIP");
    }
    service.retain_keys(&["spec"], |key| !EXPOSURE.contains(&key));
    unpublish(service);
    for port in service.items_mut(&["spec", "ports"]) {
        port.remove("nodePort");
    }
}
