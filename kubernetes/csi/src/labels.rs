//! The labels in which the driver keeps its state. They are in the cluster, so that every controller sees them.

/// The beginning of all their keys.
pub const PREFIX: &str = "csi.isthmus.dev/";
/// A hash of the ID that the volume was created from. It is set last, when the volume is as requested.
pub const SOURCE: &str = "csi.isthmus.dev/source";
/// The ID of its volume group.
pub const GROUP: &str = "csi.isthmus.dev/group";
/// A volume that its group is to have, but that this cluster can't replicate. One member of the group has the label.
pub const MISSING: &str = "csi.isthmus.dev/missing";
/// The ID of a group that no longer lists this standby volume. It leaves the group when this cluster is promoted.
pub const LEAVING: &str = "csi.isthmus.dev/leaving";
/// The ID of a group that lists this volume, which arrived in another protection. It joins the group once it has left that one.
pub const JOINING: &str = "csi.isthmus.dev/joining";
/// `true` if the volume begins with a LUKS header, which does not count towards its capacity.
pub const ENCRYPTED: &str = "csi.isthmus.dev/encrypted";
/// A hash of the orchestrator's name, if a deleted volume still had that name as its handle.
pub const SUCCESSOR: &str = "csi.isthmus.dev/successor";
/// A controller's request to freeze its file system: a token.
pub const FREEZE: &str = "csi.isthmus.dev/freeze";
/// The node's answer: the same token, for as long as the file system is frozen.
pub const FROZEN: &str = "csi.isthmus.dev/frozen";
