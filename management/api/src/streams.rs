//! Exporting a snapshot as a difference stream, and importing one.

#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
#[cfg(feature = "schema")]
use std::borrow::Cow;

/// The content type of a difference stream.
pub const STREAM_CONTENT_TYPE: &str = "application/octet-stream";

/// Exports one volume's part of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ExportSnapshot {
    /// The volume's name; needed if the snapshot has several.
    pub volume: Option<String>,
    /// An older snapshot of that volume. Only the changes since then are sent.
    pub from: Option<String>,
    /// Do not compress the data.
    pub uncompressed: bool,
    /// To continue a broken stream: the offset in the volume at which its last whole frame ends.
    pub offset: u64,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Begins an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ImportVolume {
    /// The JSON in the stream's header, as text.
    pub header: String,
    /// Overwrite an existing volume with a full stream. Its present content is kept as a snapshot.
    #[serde(default)]
    pub in_place: bool,
    /// Disconnect an existing volume's clients, and end its attachments and its publication.
    #[serde(default)]
    pub force: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// An import has begun, and waits for its stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ImportBegun {
    /// The volume's name.
    pub volume: String,
    /// The import's job.
    pub job: String,
    /// The snapshot that keeps the volume's previous content; null if none is kept.
    pub before: Option<String>,
    /// The settings of the exported volume that this cluster can't apply.
    pub notes: Vec<String>,
}

/// Stands for a body that is a difference stream, and not JSON.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DifferenceStream;

#[cfg(feature = "schema")]
impl JsonSchema for DifferenceStream {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "DifferenceStream".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "binary", "description": "A difference stream."})
    }
}
