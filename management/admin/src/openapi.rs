//! The OpenAPI document, as generated from the table of endpoints. A test in `tests/openapi` keeps the file current.

use serde_json::Value;
use std::sync::LazyLock;

/// The document, parsed on first use.
pub static DOCUMENT: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("../openapi.json")).expect("it is JSON"));
