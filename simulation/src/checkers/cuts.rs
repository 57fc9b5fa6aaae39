//! A snapshot is one cut through all its volumes: if it holds a write, it holds every change that was acknowledged before that one began, on
//! any of them.
//!
//! Why it must hold: a database that writes its log to one volume and then its pages to another recovers only from such a state (design,
//! section 11). In one volume the order of its log sees to it. In a group each primary admits no write from its cut until all are cut, so
//! nothing that follows one cut is acknowledged before another is made; if one let go earlier, the group is cut again.

use super::images::describe;
use super::{Kind, NEVER, Operation, Stamp};
use crate::content::ZEROES;
use std::collections::BTreeMap;

/// One volume's part in a snapshot.
#[derive(Debug)]
pub struct Member<'a> {
    /// The read that stands for its image.
    pub image: &'a Operation,
    /// Everything that was done with the volume.
    pub operations: &'a [Operation],
    /// Changes that began before this may have been lost by rights.
    pub sure_from: Stamp,
}

/// Checks one snapshot.
///
/// # Errors
/// A write that it holds, and an earlier change that it lacks.
pub fn check_cut(members: &[Member<'_>]) -> Result<(), String> {
    let writes = members.iter().flat_map(|member| member.operations);
    let writes: BTreeMap<u64, &Operation> = writes
        .filter(|operation| operation.kind == Kind::Write)
        .map(|write| (write.number, write))
        .collect();
    let held = members.iter().flat_map(|member| &member.image.saw);
    let held = held.filter_map(|number| writes.get(number));
    let Some(last) = held.max_by_key(|write| write.begun) else {
        return Ok(());
    };
    for member in members {
        // What is older than the snapshot is the matter of `moments`.
        let is_due = |change: &&Operation| {
            change.kind != Kind::Read
                && change.begun > member.sure_from
                && (member.image.begun..last.begun).contains(&change.done)
        };
        for change in member.operations.iter().filter(is_due) {
            let sectors = (0..).zip(&member.image.saw);
            let mut sectors = sectors
                .skip(change.first as usize)
                .take(change.count as usize);
            let is_older = |(sector, saw): &(u64, &u64)| match writes.get(saw) {
                Some(write) => write.done < change.begun,
                None => {
                    **saw == ZEROES
                        && change.kind == Kind::Write
                        && !may_be_zeroed(member, *sector, change)
                }
            };
            if let Some((sector, saw)) = sectors.find(is_older) {
                return Err(format!(
                    "it holds write {} of {}, but lacks {:?} {} of {}, which was acknowledged before that began: sector {sector} holds {}",
                    last.number,
                    last.volume,
                    change.kind,
                    change.number,
                    change.volume,
                    describe(*saw)
                ));
            }
        }
    }
    Ok(())
}

/// Whether zeroes may have come to a sector between a write and the cut.
fn may_be_zeroed(member: &Member<'_>, sector: u64, write: &Operation) -> bool {
    member.operations.iter().any(|zeroing| {
        matches!(zeroing.kind, Kind::Zero | Kind::Trim)
            && (zeroing.first..zeroing.first + zeroing.count).contains(&sector)
            && (zeroing.done == NEVER || zeroing.done > write.begun)
            && zeroing.begun < member.image.done
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::VolumeId;

    fn operation(kind: Kind, number: u64, (begun, done): (Stamp, Stamp), saw: u64) -> Operation {
        let mut operation = Operation::new(number, VolumeId(1), kind, 0, 1);
        (operation.begun, operation.done, operation.saw) = (begun, done, vec![saw]);
        operation
    }

    /// Write 1 to a log is acknowledged at 20; write 2 to the pages begins at this time.
    fn is_cut(begun: Stamp, saw: [u64; 2]) -> bool {
        let writes = [(1, (10, 20)), (2, (begun, 40))];
        let writes = writes.map(|(number, time)| [operation(Kind::Write, number, time, 0)]);
        let images = saw.map(|saw| operation(Kind::Read, 9, (5, 50), saw));
        let members = [0, 1].map(|index| Member {
            image: &images[index],
            operations: &writes[index],
            sure_from: 0,
        });
        check_cut(&members).is_ok()
    }

    #[test]
    fn a_page_is_not_in_a_cut_without_the_log_that_was_acknowledged_before() {
        assert!(is_cut(30, [0, 0]) && is_cut(30, [1, 0]) && is_cut(30, [1, 2]));
        assert!(!is_cut(30, [0, 2]));
        assert!(is_cut(15, [0, 2]));
    }
}
