//! The API's description.

/// The API's description, written by hand; a test compares it with the routes.
pub const OPENAPI: &str = include_str!("openapi.json");
