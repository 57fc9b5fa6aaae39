//! The labels in which the driver keeps its state. They are in the cluster, so that every controller sees them.

/// The beginning of all their keys.
pub const PREFIX: &str = "csi.isthmus.dev/";
/// A hash of the ID that the volume was created from. It is set last, when the volume is as requested.
pub const SOURCE: &str = "csi.isthmus.dev/source";
/// The ID of its volume group.
pub const GROUP: &str = "csi.isthmus.dev/group";
/// A controller's request to freeze its file system: a token.
pub const FREEZE: &str = "csi.isthmus.dev/freeze";
/// The node's answer: the same token, for as long as the file system is frozen.
pub const FROZEN: &str = "csi.isthmus.dev/frozen";
