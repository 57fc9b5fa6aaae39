//! Names in the storage cluster. Each holds a hash of its owner, so that no choice of names reaches another namespace's things.

pub use crate::names::hash;
use jiff::Timestamp;

/// The beginning of them all.
pub const PREFIX: &str = "volsync-";

/// The possible protections of the ReplicationSource with this namespace and name. Both clusters compute them. The second one is for
/// the way back, from a cluster that has received the first.
pub fn protections(namespace: &str, source: &str) -> [String; 2] {
    let first = format!("{PREFIX}{:.32}", hash(&["protection", namespace, source]));
    [first.clone(), first + "-back"]
}

/// The beginning of the names of a namespace's repositories.
pub fn repositories_of(namespace: &str) -> String {
    format!("{PREFIX}{:.32}-", hash(&["repositories", namespace]))
}

/// A namespace's repository at this place.
pub fn repository(namespace: &str, server: &str, url: &str) -> String {
    format!("{}{:.16}", repositories_of(namespace), hash(&[server, url]))
}

/// The beginning of the names of a ReplicationSource's snapshots. Backups record those names, so this tells a repository's series apart.
pub fn series(namespace: &str, source: &str) -> String {
    format!("{PREFIX}{:.20}-", hash(&["series", namespace, source]))
}

/// The series of a backup that was made from this snapshot, if a ReplicationSource made it.
pub fn series_of(snapshot: &str) -> Option<&str> {
    let end = snapshot.strip_prefix(PREFIX)?.find('-')?;
    Some(&snapshot[..=PREFIX.len() + end])
}

/// The same as [`series`], for only the object with this UID.
pub fn snapshots_of(namespace: &str, source: &str, uid: &str) -> String {
    format!("{}{:.16}-", series(namespace, source), hash(&[uid]))
}

/// The beginning of the names of the volumes that a ReplicationDestination restores to.
pub fn volumes_of(uid: &str) -> String {
    format!("{PREFIX}{:.32}-", hash(&["volumes", uid]))
}

/// The VolumeSnapshotContent of a destination's image, which is also the tag of its hold.
pub fn content(uid: &str, image: &str, handle: &str) -> String {
    format!("{PREFIX}{:.32}", hash(&[uid, image, handle]))
}

/// `YYYYMMDDhhmmss`, in UTC.
pub fn stamp(time: Timestamp) -> String {
    time.strftime("%Y%m%d%H%M%S").to_string()
}
