//! The objects of an application backup. `content` is the format, and `collection` fills it from a cluster.

mod collection;
mod content;

pub use collection::namespaces;
pub use content::Archive;
pub(super) use content::path;
