//! Prints the admin API's OpenAPI document, for `management/admin/openapi.json` and for the web page's types.

use serde_json::{Value, json};

fn main() {
    // One line for each operation and each schema: the file stays small, and changes to it merge.
    println!("{}", lines(&isthmus_api::openapi::DOCUMENT, 3));
}

/// JSON with a line for each field of the outer `depth` levels.
fn lines(value: &Value, depth: u8) -> String {
    let Some(fields) = value.as_object().filter(|_| depth > 0) else {
        return value.to_string();
    };
    let line = |(name, value)| format!("{}:{}", json!(name), lines(value, depth - 1));
    let fields = Vec::from_iter(fields.iter().map(line));
    format!("{{\n{}\n}}", fields.join(",\n"))
}
