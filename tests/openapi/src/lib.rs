//! Whether JSON is what the API's description (OpenAPI 3.1) says. For tests of whoever answers, and of whoever prints answers.
//!
//! Stricter than a schema is: a field that is not described is a difference, too. Of a schema's words those are understood that the description
//! uses; another one is a difference, so that none is passed over.

use serde_json::Value;
use std::collections::BTreeMap;

/// Words that say nothing about a value, or that only requests have to keep to.
const PASSED_OVER: [&str; 7] = [
    "format",
    "description",
    "default",
    "pattern",
    "multipleOf",
    "exclusiveMinimum",
    "$ref",
];

/// An API's description.
pub struct Description(Value);

impl Description {
    /// The document that this version generates.
    #[must_use]
    pub fn generated() -> Description {
        Description(isthmus_api::openapi::DOCUMENT.clone())
    }

    /// The last hand-written document. It requires fewer fields, because it also covers the answers of older nodes.
    #[must_use]
    pub fn pinned() -> Description {
        let text = include_str!("../../released/openapi.json");
        Description(serde_json::from_str(text).expect("it is JSON"))
    }

    /// In what `value` is not what the schema of this name says: one line for each place.
    #[must_use]
    pub fn differences(&self, schema: &str, value: &Value) -> Vec<String> {
        let mut found = Vec::new();
        match self.0.pointer(&format!("/components/schemas/{schema}")) {
            Some(schema) => self.compare(schema, value, "", &mut found),
            None => found.push(format!("there is no schema {schema}")),
        }
        found
    }

    /// The same for the answer to a request. An error that is not described for the path is one all the same.
    #[must_use]
    pub fn answer_differences(
        &self,
        method: &str,
        path: &str,
        status: u16,
        answer: &Value,
    ) -> Vec<String> {
        let described = self
            .path(path)
            .and_then(|path| path.get(method.to_ascii_lowercase()));
        let answers = described.and_then(|described| described.get("responses"));
        let schema = answers
            .and_then(|answers| answers.get(status.to_string()))
            .and_then(|answer| answer.pointer("/content/application~1json/schema"));
        match schema {
            Some(schema) => {
                let mut found = Vec::new();
                self.compare(schema, answer, "", &mut found);
                found
            }
            None if status >= 400 => self.differences("ApiError", answer),
            None => vec![format!("{method} {path}: status {status} is not described")],
        }
    }

    fn path(&self, path: &str) -> Option<&Value> {
        let path = path.split('?').next().unwrap_or_default();
        let fits = |described: &str| {
            let mut parts = described.split('/').zip(path.split('/'));
            described.split('/').count() == path.split('/').count()
                && parts.all(|(described, part)| described.starts_with('{') || described == part)
        };
        let paths = self.0.get("paths")?.as_object()?;
        let exact = paths.get(path);
        exact.or_else(|| Some(paths.iter().find(|(described, _)| fits(described))?.1))
    }

    /// What a reference stands for.
    fn meant<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let reference = schema.get("$ref").and_then(Value::as_str);
        let pointer = reference.and_then(|reference| reference.strip_prefix('#'));
        pointer
            .and_then(|pointer| self.0.pointer(pointer))
            .unwrap_or(schema)
    }

    fn compare(&self, schema: &Value, value: &Value, at: &str, found: &mut Vec<String>) {
        let schema = self.meant(schema);
        let mut differ = |text: String| found.push(format!("{at}: {text}"));
        if schema == true {
            return;
        }
        let Some(words) = schema.as_object() else {
            return differ(format!("its schema is no object: {schema}"));
        };
        if let Some(choices) = schema.get("anyOf").and_then(Value::as_array) {
            let fits = |choice: &Value| {
                let mut found = Vec::new();
                self.compare(choice, value, at, &mut found);
                found.is_empty()
            };
            if !choices.iter().any(fits) {
                differ(format!("{value} is none of what it may be"));
            }
            return;
        }
        for (word, wanted) in words {
            let holds = match (word.as_str(), value) {
                ("type", value) => is_of_type(wanted, value),
                ("enum", value) => wanted.as_array().is_some_and(|all| all.contains(value)),
                ("minimum", Value::Number(number)) => number.as_f64() >= wanted.as_f64(),
                ("maximum", Value::Number(number)) => number.as_f64() <= wanted.as_f64(),
                ("minItems", Value::Array(items)) => Some(items.len() as u64) >= wanted.as_u64(),
                ("maxItems", Value::Array(items)) => Some(items.len() as u64) <= wanted.as_u64(),
                ("minimum" | "maximum" | "minItems" | "maxItems", _) => true,

                ("additionalProperties", _) => true,
                ("properties" | "required" | "allOf" | "items" | "prefixItems", _) => true,
                (word, _) => PASSED_OVER.contains(&word),
            };
            if !holds {
                differ(format!("{value} against {word}: {wanted}"));
            }
        }
        match value {
            Value::Object(fields) => {
                let (mut known, mut required) = (BTreeMap::new(), Vec::new());
                self.fields(schema, &mut known, &mut required);
                for name in required {
                    if !fields.contains_key(name) {
                        found.push(format!("{at}/{name}: it is missing"));
                    }
                }
                for (name, value) in fields {
                    let at = format!("{at}/{name}");
                    match known
                        .get(name.as_str())
                        .copied()
                        .or(schema.get("additionalProperties"))
                    {
                        Some(schema) => self.compare(schema, value, &at, found),
                        None if known.is_empty() => {}
                        None => found.push(format!("{at}: it is not described")),
                    }
                }
            }
            Value::Array(items) => {
                let places = schema.get("prefixItems").and_then(Value::as_array);
                for (index, item) in items.iter().enumerate() {
                    let place = places.and_then(|places| places.get(index));
                    if let Some(schema) = place.or_else(|| schema.get("items")) {
                        self.compare(schema, item, &format!("{at}/{index}"), found);
                    }
                }
            }
            _ => {}
        }
    }

    /// An object's fields, those of the schemas that it is made of included.
    fn fields<'a>(
        &'a self,
        schema: &'a Value,
        known: &mut BTreeMap<&'a str, &'a Value>,
        required: &mut Vec<&'a str>,
    ) {
        let schema = self.meant(schema);
        let properties = schema.get("properties").and_then(Value::as_object);
        known.extend(
            properties
                .into_iter()
                .flatten()
                .map(|(name, schema)| (name.as_str(), schema)),
        );
        let names = schema.get("required").and_then(Value::as_array);
        required.extend(names.into_iter().flatten().filter_map(Value::as_str));
        let parts = schema.get("allOf").and_then(Value::as_array);
        for part in parts.into_iter().flatten() {
            self.fields(part, known, required);
        }
    }
}

fn is_of_type(wanted: &Value, value: &Value) -> bool {
    if let Some(choices) = wanted.as_array() {
        return choices.iter().any(|wanted| is_of_type(wanted, value));
    }
    match wanted.as_str() {
        Some("object") => value.is_object(),
        Some("array") => value.is_array(),
        Some("string") => value.is_string(),
        Some("boolean") => value.is_boolean(),
        Some("integer") => value.is_i64() || value.is_u64(),
        Some("number") => value.is_number(),
        Some("null") => value.is_null(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn description() -> Description {
        Description(json!({
            "paths": {"/v1/things/{name}": {"get": {"responses": {"200": {"content": {"application/json": {"schema":
                {"$ref": "#/components/schemas/Thing"}}}}}}}},
            "components": {"schemas": {
                "ApiError": {"type": "object", "properties": {"error": {"type": "string"}}, "required": ["error"]},
                "Named": {"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]},
                "Thing": {"allOf": [{"$ref": "#/components/schemas/Named"},
                    {"properties": {"size": {"type": ["integer", "null"], "minimum": 1}, "kind": {"enum": ["a", "b"]}}}]}}}
        }))
    }

    #[test]
    fn what_is_described_is_no_difference_and_all_else_is_one() {
        let description = description();
        let differences = |value| description.differences("Thing", &value).len();
        assert_eq!(differences(json!({"name": "x", "size": 3, "kind": "a"})), 0);
        assert_eq!(differences(json!({"name": "x", "size": null})), 0);
        for wrong in [
            json!({"size": 3}),
            json!({"name": 3}),
            json!({"name": "x", "size": 0}),
            json!({"name": "x", "size": "3"}),
            json!({"name": "x", "kind": "c"}),
            json!({"name": "x", "colour": "red"}),
        ] {
            assert_eq!(differences(wrong.clone()), 1, "{wrong}");
        }
    }

    #[test]
    fn an_answer_is_compared_with_what_its_path_and_status_say() {
        let description = description();
        let answer = |path, status, value| {
            let found = description.answer_differences("GET", path, status, &value);
            found.is_empty()
        };
        assert!(answer("/v1/things/x?a=b", 200, json!({"name": "x"})));
        assert!(!answer("/v1/things/x", 200, json!({"error": "x"})));
        assert!(answer("/v1/things/x", 404, json!({"error": "x"})));
        assert!(!answer("/v1/things/x", 202, json!({"name": "x"})));
        assert!(!answer("/v1/others", 200, json!({"name": "x"})));
    }
}
