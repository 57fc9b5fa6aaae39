//! The OpenAPI 3.1 document, generated from the table of [`endpoints`] and from the doc comments of the types.

use crate::endpoint::{Endpoint, Operation};
use crate::kubectl::KubernetesStatus;
use crate::{ApiError, CALLER_HEADER, OWNER_HEADER, REQUEST_ID_HEADER, endpoints};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;
use ureq::http::Method;

const JSON: &str = "application/json";

/// The document, built on first use.
pub static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let mut settings = SchemaSettings::draft2020_12();
    settings.definitions_path = "/components/schemas".into();
    let settings = settings.with_transform(RecursiveTransform(merge_variants));
    // A field with a default is optional in a request, and always present in a response.
    let mut requests = settings.clone().for_deserialize().into_generator();
    let mut responses = settings.for_serialize().into_generator();
    let mut paths = json!({});
    for it in endpoints::OPERATIONS {
        paths[it.path][it.method.as_str().to_lowercase()] =
            operation(it, &mut requests, &mut responses);
    }
    let mut schemas = responses.take_definitions(true);
    schemas.extend(requests.take_definitions(true));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Isthmus admin API",
            "version": "1",
            "description": "JSON over HTTP on loopback, or over HTTPS with a token or client certificate. Each operation's x-role is the \
                least role that may use it (viewer, operator, admin); accept_data_loss always needs admin. Any operation may answer 401 \
                (no valid credential) or 403 (not allowed). Any node answers, and forwards changes to kvdb's leader.",
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": "http://127.0.0.1:9440"}, {"url": "https://{node}:9443", "variables": {"node": {"default": "localhost"}}}],
        "security": [{"token": []}, {"certificate": []}, {}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}, "certificate": {"type": "mutualTLS"}},
            "parameters": {
                "requestId": {"name": REQUEST_ID_HEADER, "in": "header", "schema": {"type": "string"},
                    "description": "16 hex digits, '-' and a decimal number. A repeat with the same ID, at any node, is applied once. \
                        Add the header isthmus-retry to a repeat: from level 4, its refusal then also cancels the earlier attempts."},
                "owner": {"name": OWNER_HEADER, "in": "header", "schema": {"type": "string"},
                    "description": "The owner of the new job or hold: the fields of a WorkOwner, encoded as a query, such as \
                        kind=script&name=nightly. Stored from level 4."},
                "caller": {"name": CALLER_HEADER, "in": "header", "schema": {"type": "string"},
                    "description": "The caller's self-reported name, such as anna@desk-7, shown in the audit trail as operator (anna@desk-7). \
                        The first 64 characters are kept; any outside a-z A-Z 0-9 . _ @ : / + - becomes _. It affects no decision, and is \
                        ignored over HTTPS."},
            },
            "schemas": schemas,
        },
    })
});

fn operation(
    it: &Operation,
    requests: &mut SchemaGenerator,
    responses: &mut SchemaGenerator,
) -> Value {
    let is_kubectl = it.id.starts_with("kubectl_");
    let is_change = it.method != Method::GET;
    let takes_stream = it.id == endpoints::put_import_stream::OPERATION.id;
    let mut parameters = parameters(it, requests);
    if is_change && !is_kubectl {
        let header = |name| json!({"$ref": format!("#/components/parameters/{name}")});
        parameters.extend(["requestId", "caller"].map(header));
        parameters.extend(takes_owner(it).then(|| header("owner")));
    }
    let role = match it.is_for_peers {
        true => json!("peer"),
        false => it.role.map_or(json!("anyone"), |role| json!(role)),
    };
    let mut out = json!({"operationId": it.id, "summary": it.doc[0].trim(), "x-role": role, "parameters": parameters});
    if it.doc.len() > 1 {
        out["description"] = it.doc[1..].concat().trim().into();
    }
    if it.role.is_none() {
        out["security"] = json!([]);
    }
    if let Some(body) = it.body {
        let schema = json!({"schema": body(requests)});
        let content = match it.method {
            Method::PATCH => {
                json!({"application/merge-patch+json": {"schema": {"type": "object"}}, "application/apply-patch+yaml": schema})
            }
            _ if takes_stream => json!({crate::STREAM_CONTENT_TYPE: schema}),
            _ => json!({JSON: schema}),
        };
        out["requestBody"] = json!({"required": true, "content": content});
    }
    let mut respond = |status: &dyn ToString, text: &str, schema: Schema| {
        let is_text = schema.get("type").is_some_and(|it| it == "string");
        let kind = match schema.get("format") {
            Some(format) if format == "binary" => crate::STREAM_CONTENT_TYPE,
            _ if is_text => "text/plain",
            _ => JSON,
        };
        out["responses"][status.to_string()] =
            json!({"description": text, "content": {kind: {"schema": schema}}});
    };
    for (status, text) in it.successes {
        respond(status, text, (it.response)(responses));
    }
    if is_kubectl {
        let status = responses.subschema_for::<KubernetesStatus>();
        respond(&"default", "Refused or failed", status);
        return out;
    }
    #[rustfmt::skip]
    let usual = [
        (is_change || it.query.is_some(), 400, "The request is invalid; the error names the field"),
        (!it.parameters.is_empty(), 404, "Not found; the error names the missing object"),
        (is_change, 409, "Refused by a rule of the cluster; the error says why, and when to retry if waiting helps"),
        (it.body.is_some() && !takes_stream, 415, "The body is not declared as JSON"),
        (is_change, 503, "No majority of kvdb's voters answers; the error says what to do"),
    ];
    let usual = usual.into_iter().filter(|it| it.0).map(|it| (it.1, it.2));
    for (status, text) in usual.chain(it.failures.iter().copied()) {
        respond(&status, text, responses.subschema_for::<ApiError>());
    }
    if it.id == endpoints::list_events::OPERATION.id {
        out["responses"]["200"]["content"]["text/event-stream"]["schema"]["type"] = "string".into();
    }
    out
}

/// Whether the endpoint reads [`OWNER_HEADER`].
fn takes_owner(it: &Operation) -> bool {
    [
        endpoints::hold_snapshot::OPERATION.id,
        endpoints::create_backup::OPERATION.id,
        endpoints::delete_backup::OPERATION.id,
        endpoints::restore_backup::OPERATION.id,
        endpoints::check_repository::OPERATION.id,
        endpoints::prune_repository::OPERATION.id,
        endpoints::take_over_set::OPERATION.id,
    ]
    .contains(&it.id)
}

/// The parameters of the path and the query. In a path, an `id` is a number.
fn parameters(it: &Operation, requests: &mut SchemaGenerator) -> Vec<Value> {
    let mut all = Vec::from_iter(it.parameters.iter().map(|(name, description)| {
        let kind = if *name == "id" { "integer" } else { "string" };
        json!({"name": name, "in": "path", "required": true, "description": description, "schema": {"type": kind}})
    }));
    let query = json!(it.query.map(|query| query(requests)));
    for (name, field) in query["properties"].as_object().into_iter().flatten() {
        let required = query["required"].as_array();
        let required = required.is_some_and(|all| all.contains(&json!(name)));
        // An optional parameter is left out, never null.
        let kind = field["type"].get(0).unwrap_or(&field["type"]);
        all.push(json!({"name": name, "in": "query", "required": required, "description": field["description"], "schema": {"type": kind}}));
    }
    all
}

/// Replaces an enum's `oneOf` by the plain form that client generators handle well: a string `enum`, or for a tagged enum one object
/// with the fields of all variants. The variants' descriptions become a list.
fn merge_variants(schema: &mut Schema) {
    let Some(Value::Array(variants)) = schema.remove("oneOf") else {
        return;
    };
    let tag = variants[0]["required"][0].as_str();
    let (mut names, mut list, mut fields) = (Vec::new(), String::new(), Map::new());
    for variant in &variants {
        let name = &tag.map_or(variant, |tag| &variant["properties"][tag])["const"];
        let text = variant["description"].as_str().unwrap_or_default();
        list += &format!("\n- `{}`: {text}", name.as_str().unwrap_or_default());
        names.push(name);
        fields.extend(
            variant["properties"]
                .as_object()
                .cloned()
                .unwrap_or_default(),
        );
    }
    let mut merged = schema.as_value().clone();
    let target = match tag {
        None => &mut merged,
        Some(tag) => {
            let mut required = merged["required"].as_array().cloned().unwrap_or_default();
            required.push(tag.into());
            (merged["type"], merged["required"]) = ("object".into(), required.into());
            for (name, field) in fields.into_iter().filter(|(name, _)| name != tag) {
                merged["properties"][name] = field;
            }
            &mut merged["properties"][tag]
        }
    };
    let head = target["description"].as_str().unwrap_or("The state.");
    target["description"] = format!("{head}\n{list}").into();
    (target["type"], target["enum"]) = ("string".into(), json!(names));
    *schema = Schema::try_from(merged).expect("it is still an object");
}
