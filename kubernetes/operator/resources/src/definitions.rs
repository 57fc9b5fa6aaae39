//! The custom resource definitions, generated from the types. Only the operator compiles them.

use crate::kind::{GROUP, Kind, VERSION};
use crate::{
    Action, ApplicationBackup, ApplicationBackupSchedule, ApplicationRegistration,
    ApplicationRestore, BackupLocation, ClusterDomainUpdate, ClusterDomainsStatus, ClusterPair,
    Migration, MigrationSchedule, NamespacedSchedulePolicy, Rule, SchedulePolicy,
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube_core::schema::{OptionalEnum, StructuralSchemaRewriter};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

/// The definitions of all kinds.
#[must_use]
pub fn definitions() -> Vec<CustomResourceDefinition> {
    let mut all = backup_definitions();
    all.extend([
        definition::<ClusterPair>(),
        definition::<SchedulePolicy>(),
        definition::<NamespacedSchedulePolicy>(),
        definition::<MigrationSchedule>(),
        definition::<Migration>(),
        definition::<Action>(),
        definition::<ClusterDomainsStatus>(),
        definition::<ClusterDomainUpdate>(),
        definition::<ApplicationRegistration>(),
        definition::<Rule>(),
    ]);
    all
}

/// The definitions for application backups. The operator does its other work without them.
#[must_use]
pub fn backup_definitions() -> Vec<CustomResourceDefinition> {
    vec![
        definition::<BackupLocation>(),
        definition::<ApplicationBackup>(),
        definition::<ApplicationBackupSchedule>(),
        definition::<ApplicationRestore>(),
    ]
}

/// The definition of a kind, with the schema of its Rust type.
fn definition<K: Kind + JsonSchema>() -> CustomResourceDefinition {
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
