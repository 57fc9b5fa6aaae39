//! What makes a type a custom resource: its names and its scope.
//!
//! kube's own derive needs a `spec`, which four of stork's kinds do not have.

use serde::Serialize;
use serde::de::DeserializeOwned;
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
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        pub struct $kind {
            /// `apiVersion` and `kind`.
            #[serde(flatten)]
            #[cfg_attr(feature = "schema", schemars(skip))]
            pub types: kube::core::TypeMeta,
            /// Name, namespace, labels and annotations.
            #[cfg_attr(feature = "schema", schemars(skip))]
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

/// The schema of an object whose content the API server leaves alone.
#[cfg(feature = "schema")]
pub(crate) fn any_object(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}
