//! Events as lines of the log. Operators search their logs for these words: keep them.

use super::{Event, Place};
use isthmus_catalog::Catalog;
use isthmus_engine::{NodeId, VolumeId};
use std::fmt;

impl Event {
    /// The line for people, with the names that the catalog has.
    #[must_use]
    pub fn words(&self, volume: VolumeId, catalog: &Catalog) -> String {
        let volume = catalog.volumes.get(&volume).map_or("NAME", |it| &it.name);
        let name = |node: &NodeId| catalog.node_name(*node);
        let names = |nodes: &[NodeId]| nodes.iter().map(name).collect::<Vec<_>>().join(", ");
        match self {
            Event::Serving { epoch } => format!("primary, serving under epoch {epoch}"),
            Event::Demoted => "primary no more".into(),
            Event::SetChanged { left, came, protected } => set_changed(&names(left), &names(came), *protected),
            Event::TooSlow { node, probation } => format!(
                "too slow: writes no longer wait for the replica on {} (its disk, its process or the link to it is lagging); it rejoins the in-sync set once it has kept pace for {} s",
                name(node), probation.as_secs().max(1)
            ),
            Event::Frozen { why, .. } => format!("FROZEN: requests wait: {}", why.words(|node| name(&node))),
            Event::Thawed { waited } => format!("I/O resumed after {} ms", waited.as_millis()),
            Event::ResyncBegun { source, bytes } => format!("resync from {}: {bytes} bytes to compare", name(source)),
            Event::Overwritten { primary, acknowledged, in_doubt } => format!(
                "OVERWRITTEN: {acknowledged} writes that this site had acknowledged alone, and {in_doubt} that it may have, never reached the primary on {}: they are replaced with the primary's data",
                name(primary)
            ),
            Event::OlderCopyGivenUp => "the disk is full, so the copy from before the resync is dropped: until the resync is over, this replica can't serve, not even with --accept-data-loss".into(),
            Event::FellBack { lacks_bytes } => format!(
                "LOSS: as an operator requested, this replica goes on from the copy that it held before its resync, which lacks up to {lacks_bytes} bytes"
            ),
            Event::Compared { differing_bytes } => format!(
                "compared with the other replicas after its resync: {differing_bytes} bytes differ now"
            ),
            Event::Different { place, others } => format!(
                "DIFFERENT: {place} differ from the replica on {}, and no write explains it; see domain-ctl explain volume {volume}",
                names(others)
            ),
            Event::DifferentFromSource { place, source } => format!(
                "DIFFERENT: {place} differed from the replica on {0} after a resync from there, and no write explains it; they are being repaired from {0}; keep the logs of both nodes",
                name(source)
            ),
            Event::MendedByRuling { place, source } => format!(
                "mended: {place}, from the replica on {}, as an operator requested",
                name(source)
            ),
            Event::EqualAgain => "equal again: all in-sync replicas now match".into(),
            Event::BadBlocks { count, first } => format!(
                "bad blocks: {count} don't match their checksums or can't be read, starting at block {first}"
            ),
            Event::Repaired { count, first, source } => format!(
                "repaired: {count} blocks starting at block {first}, from the replica on {}",
                name(source)
            ),
            Event::RepairedByComparison { place, source } => format!(
                "repaired: {place}, from the replica on {}",
                name(source)
            ),
            Event::NoSpace { wanted_mib, error } => format!(
                "no space: {wanted_mib} MiB can't be reserved for current and future writes: {error}"
            ),
            Event::SpaceBack => "space is back: accepting writes again".into(),
            Event::CheckpointFailed { error } => format!("checkpoint failed, will retry: {error}"),
            Event::Unable { reason } => format!("UNABLE: {reason}"),
            Event::Able => "ABLE: the disk has recovered and this replica is available again".into(),
            Event::RecordsGivenUp => "its records were dropped to free journal space: the whole replica will be compared".into(),
            Event::RecordsOfClosedGivenUp => "its records were dropped to free journal space: the whole replica will be compared once it can be opened".into(),
            Event::JournalLost { error } => format!("JOURNAL LOST: {error}"),
            Event::Stopped { reason } => format!("STOPPED: {}", reason.words(|node| name(&node))),
            Event::NotMade { reason } => format!(
                "could not create the replica, will retry: {reason}"
            ),
            Event::MadeAnew { reason } => format!("recreating the replica: {reason}"),
            Event::NotRemoved { error } => format!("its files could not be removed: {error}"),
        }
    }
}

fn set_changed(left: &str, came: &str, protected: bool) -> String {
    let protected = match protected {
        true => "each site holds every acknowledged write",
        false => "UNPROTECTED: a site may be missing acknowledged writes",
    };
    match (left, came) {
        (left, "") => format!("left the in-sync set: {left}; {protected}"),
        ("", came) => format!("in sync again: {came}; {protected}"),
        (left, came) => format!("in sync now: {came}, no longer in sync: {left}; {protected}"),
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{} blocks in bytes {} to {}",
            self.blocks, self.first_byte, self.last_byte
        )
    }
}
