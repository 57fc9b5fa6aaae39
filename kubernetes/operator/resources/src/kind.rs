//! What makes a type a custom resource: its names, its scope and its definition.
//!
//! kube's own derive needs a `spec`, which four of stork's kinds do not have.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube_core::schema::{OptionalEnum, StructuralSchemaRewriter};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::fmt::Debug;

/// The API group of all kinds.
pub const GROUP: &str = "stork.libopenstorage.org";
/// Their version.
pub const VERSION: &str = "v1alpha1";

/// One of our kinds. Make a new object with [`Kind::named`], which fills in `apiVersion` and `kind`.
pub trait Kind:
    kube::Resource<DynamicType = ()>
    + Clone
    + Debug
    + PartialEq
    + Serialize
    + DeserializeOwned
    + JsonSchema
    + Send
    + Sync
    + 'static
{
    /// `Namespaced` or `Cluster`.
    const SCOPE: &'static str;
    /// Abbreviations for kubectl.
    const SHORT_NAMES: &'static [&'static str];
    /// kubectl's columns: name, type and JSON path.
    const COLUMNS: &'static [(&'static str, &'static str, &'static str)];

    /// An object with all defaults. The caller sets the namespace.
    fn named(name: &str) -> Self;
}

/// Declares a kind: a struct with `types` and `metadata`, followed by the given fields.
macro_rules! kind {
    (
        $(#[$about:meta])*
        $kind:ident { $($(#[$field_about:meta])* $field:ident: $type:ty,)* }
        plural: $plural:literal, scope: $scope:ident, short: [$($short:literal),*],
        columns: [$($column:expr,)*]
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        pub struct $kind {
            /// `apiVersion` and `kind`.
            #[serde(flatten)]
            #[schemars(skip)]
            pub types: kube::core::TypeMeta,
            /// Name, namespace, labels and annotations.
            #[schemars(skip)]
            pub metadata: kube::core::ObjectMeta,
            $($(#[$field_about])* #[serde(default)] pub $field: $type,)*
        }

        impl kube::Resource for $kind {
            type DynamicType = ();
            type Scope = $crate::kind::scope::$scope;

            fn kind((): &()) -> std::borrow::Cow<'_, str> {
                stringify!($kind).into()
            }
            fn group((): &()) -> std::borrow::Cow<'_, str> {
                $crate::kind::GROUP.into()
            }
            fn version((): &()) -> std::borrow::Cow<'_, str> {
                $crate::kind::VERSION.into()
            }
            fn plural((): &()) -> std::borrow::Cow<'_, str> {
                $plural.into()
            }
            fn meta(&self) -> &kube::core::ObjectMeta {
                &self.metadata
            }
            fn meta_mut(&mut self) -> &mut kube::core::ObjectMeta {
                &mut self.metadata
            }
        }

        impl $crate::kind::Kind for $kind {
            const SCOPE: &'static str = stringify!($scope);
            const SHORT_NAMES: &'static [&'static str] = &[$($short),*];
            const COLUMNS: &'static [(&'static str, &'static str, &'static str)] = &[$($column),*];

            fn named(name: &str) -> $kind {
                $kind {
                    types: kube::core::TypeMeta::resource::<$kind>(),
                    metadata: kube::core::ObjectMeta {
                        name: Some(name.to_owned()),
                        ..Default::default()
                    },
                    $($field: Default::default(),)*
                }
            }
        }
    };
}
pub(crate) use kind;

/// The scopes, under the names that a definition uses.
pub(crate) mod scope {
    pub use kube::core::{ClusterResourceScope as Cluster, NamespaceResourceScope as Namespaced};
}

/// The definition of a kind, with the schema of its Rust type.
pub(crate) fn definition<K: Kind>() -> CustomResourceDefinition {
    let mut schema = SchemaSettings::openapi3()
        .with(|settings| {
            settings.inline_subschemas = true;
            settings.meta_schema = None;
        })
        .with_transform(StructuralSchemaRewriter)
        .with_transform(OptionalEnum)
        .into_generator()
        .into_root_schema_for::<K>()
        .to_value();
    keep_plain_defaults(&mut schema);
    let has_status = schema["properties"].get("status").is_some();
    let columns: Vec<Value> = (K::COLUMNS.iter())
        .chain(&[("Age", "date", ".metadata.creationTimestamp")])
        .map(|(name, kind, path)| json!({"name": name, "type": kind, "jsonPath": path}))
        .collect();
    let definition = json!({
        "metadata": {"name": format!("{}.{GROUP}", K::plural(&()))},
        "spec": {
            "group": GROUP,
            "scope": K::SCOPE,
            "names": {
                "kind": K::kind(&()),
                "plural": K::plural(&()),
                "singular": K::kind(&()).to_lowercase(),
                "shortNames": (!K::SHORT_NAMES.is_empty()).then_some(K::SHORT_NAMES),
            },
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                "schema": {"openAPIV3Schema": schema},
                "subresources": has_status.then(|| json!({"status": {}})),
                "additionalPrinterColumns": columns,
            }],
        },
    });
    serde_json::from_value(definition).expect("this is a definition")
}

/// Leaves only defaults that are `true` or `false`: the API server would write all the empty ones into users' objects.
fn keep_plain_defaults(schema: &mut Value) {
    let Some(fields) = schema.as_object_mut() else {
        return;
    };
    if !fields.get("default").is_some_and(Value::is_boolean) {
        fields.remove("default");
    }
    for (key, inner) in fields {
        match (key.as_str(), inner) {
            ("properties", Value::Object(each)) => each.values_mut().for_each(keep_plain_defaults),
            ("items" | "additionalProperties", inner) => keep_plain_defaults(inner),
            _ => {}
        }
    }
}

/// The schema of an object whose content the API server leaves alone.
pub(crate) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}
