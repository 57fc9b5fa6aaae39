//! The types of the routes for `kubectl`. Kubernetes defines their shapes, so their schemas are written out in `kubectl.json`.

#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
#[cfg(feature = "schema")]
use std::borrow::Cow;

/// Any JSON object.
pub type Object = serde_json::Map<String, serde_json::Value>;

macro_rules! objects {
    ($($name:ident),+) => {$(
        #[doc = concat!("An object with the schema `", stringify!($name), "` of `kubectl.json`.")]
        #[derive(Serialize, Deserialize)]
        pub struct $name(pub Object);

        #[cfg(feature = "schema")]
        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                schema(stringify!($name))
            }
        }
    )+};
}

objects! { KubernetesClusterDomainsStatus, KubernetesClusterDomainUpdate, KubernetesStatus, KubernetesListQuery, KubernetesChangeQuery }

#[cfg(feature = "schema")]
fn schema(name: &str) -> Schema {
    let all: Object = serde_json::from_str(include_str!("kubectl.json")).expect("it is JSON");
    Schema::try_from(all[name].clone()).expect("it holds schemas")
}
