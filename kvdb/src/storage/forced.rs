//! The store with which a forced generation begins: what one survivor holds of the catalog, changed, and this survivor as the only member.

use futures_util::FutureExt;
use isthmus_catalog::{Catalog, Lineage, codec};
use isthmus_engine::{Incarnation, NodeId};
use isthmus_journal::Disk;
use openraft::EmptyNode;
use openraft::impls::leader_id_adv::LeaderId;
use std::collections::{BTreeMap, BTreeSet};

use super::blocking::Blocking;
use super::snapshots::StoredSnapshot;
use super::writer::{Flushed, Work, Writer};
use super::{Record, format, remains};
use crate::error::KvdbError;
use crate::group::{LogId, MemberId, Membership, SnapshotMeta, Vote, kind};
use crate::runtime::{self, Tokio};

/// Makes the store in `to` from the one in `from`, which stays as it is: its catalog is what `change` makes of the entries that the
/// survivor knows to be committed. Later commits are lost, which is why
/// `change` has to make a new generation of it. The lineage of what `change` returns names the new group. `identity` is as for
/// [`super::format()`].
///
/// Of a damaged store, the part before the damage counts.
///
/// To be called while nobody runs on either store. What is in `to` is removed first.
///
/// # Errors
/// `Store`, when the old store can't be read, or the new one can't be written; what `change` says.
pub fn force<D: Disk>(
    disk: D,
    from: &str,
    to: &str,
    node: NodeId,
    incarnation: Incarnation,
    identity: u64,
    change: impl FnOnce(Catalog) -> Result<Catalog, KvdbError>,
) -> Result<Lineage, KvdbError> {
    let store = |error: &dyn std::fmt::Display| KvdbError::Store(error.to_string());
    let mut disk = Blocking::new(disk);
    let catalog = change(remains(&mut disk, from)?.catalog)?;
    let lineage = catalog.lineage.clone();
    let member = MemberId::of(node, incarnation, &lineage);

    disk.remove(to).map_err(|error| store(&error))?;
    format(&mut disk, to, identity)?;
    let leader = LeaderId {
        term: 1,
        node_id: member,
    };
    let last = LogId::new(leader, 1);
    let voters = vec![BTreeSet::from([member])];
    let nodes = BTreeMap::from([(member, EmptyNode::new())]);
    let membership = openraft::Membership::new(voters, nodes).map_err(|error| store(&error))?;
    let snapshot = StoredSnapshot {
        meta: SnapshotMeta {
            last_log_id: Some(last),
            last_membership: Membership::new(Some(last), membership),
        },
        catalog: catalog.encode().map_err(|error| store(&error))?.into(),
    };
    let seal = |error: codec::CodecError| store(&error);
    let vote = Vote {
        leader_id: leader,
        committed: false,
    };
    let records = vec![
        Record::Vote(codec::seal(kind::VOTE, &vote).map_err(seal)?.into()),
        Record::Purge {
            index: last.index,
            log_id: codec::seal(kind::LOG_ID, &last).map_err(seal)?.into(),
        },
    ];
    // The log says that it was purged only once the snapshot is there.
    let (done, written) = runtime::oneshot::<Tokio, _>();
    let (flushed, durable) = runtime::oneshot::<Tokio, _>();
    let (mut writer, _) = Writer::<Tokio>::open(&mut disk, to)?;
    writer.push(Work::Snapshot { snapshot, done });
    writer.push(Work::Records {
        records,
        flushed: Flushed::Waiting(flushed),
    });
    writer.step(&mut disk);
    assert!(writer.is_idle(), "a disk that blocks leaves nothing open");
    for told in [written, durable] {
        let result = told.now_or_never().and_then(Result::ok);
        let result = result.ok_or_else(|| store(&"nobody wrote the new store"))?;
        result.map_err(|error| store(&error))?;
    }
    Ok(lineage)
}
