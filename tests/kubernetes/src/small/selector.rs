//! Which objects a list or a watch is about: by namespace, labels and fields.

use super::store::Key;
use crate::kinds::Kind;
use crate::refusal::Refusal;
use crate::request::Request;
use serde_json::Value;

pub struct Selector {
    resource: String,
    namespace: String,
    terms: Vec<Term>,
}

struct Term {
    /// A JSON pointer.
    place: String,
    /// If there are none, the place only has to exist.
    values: Vec<String>,
    is_negated: bool,
}

impl Selector {
    pub fn new(kind: &Kind, request: &Request) -> Result<Selector, Refusal> {
        let mut terms = parse(request.parameter("labelSelector"));
        for term in &mut terms {
            term.place = format!("/metadata/labels/{}", term.place.replace('/', "~1"));
        }
        for mut term in parse(request.parameter("fieldSelector")) {
            let is_known = match (kind.built_in_name(), term.place.as_str()) {
                (_, "metadata.name" | "metadata.namespace")
                | ("Pod" | "Namespace", "status.phase")
                | ("Pod", "spec.nodeName")
                | ("Secret" | "Event", "type")
                | ("Event", "reason") => true,
                (kind, field) => kind == "Event" && field.starts_with("involvedObject."),
            };
            if !is_known {
                return Err(Refusal::new(
                    400,
                    format!("field label not supported: {}", term.place),
                ));
            }
            term.place = format!("/{}", term.place.replace('.', "/"));
            terms.push(term);
        }
        Ok(Selector {
            resource: kind.resource(),
            namespace: request.namespace.clone(),
            terms,
        })
    }

    pub fn matches(&self, key: &Key, object: &Value) -> bool {
        let holds = |term: &Term| {
            let found = object.pointer(&term.place).and_then(Value::as_str);
            let is_met = found.is_some_and(|found| {
                term.values.is_empty() || term.values.iter().any(|value| value == found)
            });
            is_met != term.is_negated
        };
        key.resource == self.resource
            && (self.namespace.is_empty() || key.namespace == self.namespace)
            && self.terms.iter().all(holds)
    }
}

fn parse(selector: &str) -> Vec<Term> {
    let mut is_in_set = false;
    let terms = selector.split(|letter| {
        is_in_set = (is_in_set || letter == '(') && letter != ')';
        letter == ',' && !is_in_set
    });
    let term = |text: &str| {
        for (operator, is_negated) in [
            (" notin ", true),
            (" in ", false),
            ("!=", true),
            ("==", false),
            ("=", false),
        ] {
            if let Some((place, values)) = text.split_once(operator) {
                let values = values
                    .split(',')
                    .map(|value| value.trim_matches([' ', '(', ')']).to_owned());
                return Term {
                    place: place.trim().to_owned(),
                    values: values.collect(),
                    is_negated,
                };
            }
        }
        Term {
            place: text.trim_start_matches('!').to_owned(),
            values: Vec::new(),
            is_negated: text.starts_with('!'),
        }
    };
    terms
        .map(str::trim)
        .filter(|text| !text.is_empty())
        .map(term)
        .collect()
}
