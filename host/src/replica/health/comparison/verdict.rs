//! Whether the members hold the same in a block, and who is right if they don't.

use crate::wire::Content;
use isthmus_engine::{BlockRange, NodeId};
use std::collections::BTreeMap;

/// What a round says of one block of this replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Equal,
    /// A record may explain what differs.
    Written,
    /// Some member can't read it, and there is nothing to be done here.
    Unreadable,
    /// The block of this member is the right one.
    Wrong(NodeId, Proof),
    /// It differs, and nothing says that this replica is wrong.
    Differs,
}

/// Why another member is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proof {
    /// The block fails its own checksum here.
    Checksum,
    /// This replica was copied from that one, and not compared since.
    Resync,
    /// An operator says so.
    Ruling,
}

/// Judges the block at `index` of a piece. `written`: what records have touched here. `claim`: who is right there by a resync or a ruling.
pub(super) fn judge(
    contents: &BTreeMap<NodeId, Content>,
    me: NodeId,
    index: usize,
    written: u64,
    claim: Option<(NodeId, Proof)>,
) -> Verdict {
    let has = |mask: u64| mask & (1 << index) != 0;
    let hash = |content: &Content| (!has(content.bad)).then_some(content.hashes[index]);
    let ours = hash(&contents[&me]);
    if ours.is_some() && contents.values().all(|content| hash(content) == ours) {
        return Verdict::Equal;
    }
    if has(written) || contents.values().any(|content| has(content.in_doubt)) {
        return Verdict::Written;
    }
    let readable = || contents.iter().filter(|(_, content)| !has(content.bad));
    if let Some((node, proof)) = claim
        && let Some(right) = contents.get(&node).filter(|right| !has(right.bad))
        && hash(right) != ours
    {
        // A source proves nothing if it is an unchecked copy itself, or if a member that is none contradicts it.
        let is_undisputed = right.is_proven
            && readable().all(|(_, other)| !other.is_proven || hash(other) == hash(right));
        if proof == Proof::Ruling || (is_undisputed && ours.is_some()) {
            return Verdict::Wrong(node, proof);
        }
    }
    let Some((first, content)) = readable().next() else {
        return Verdict::Unreadable;
    };
    let all_agree = readable().all(|(_, other)| hash(other) == hash(content));
    match (ours, all_agree) {
        (None, true) => Verdict::Wrong(*first, Proof::Checksum),
        (Some(_), false) => Verdict::Differs,
        (None, false) | (Some(_), true) => Verdict::Unreadable,
    }
}

/// The blocks of `piece` (bit i: the i-th) that lie in `range`.
pub(super) fn mask_of(piece: BlockRange, range: BlockRange) -> u64 {
    piece.intersection(range).map_or(0, |shared| {
        (u64::MAX >> (64 - shared.count)) << (shared.start - piece.start)
    })
}

/// The bits that are set.
pub(super) fn indexes(mask: u64) -> impl Iterator<Item = usize> {
    (0..64).filter(move |index| mask & (1 << index) != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::{Epoch, Position, Seq};

    /// A letter for each member's block, this one's first: a capital where the member is proven, `!` for a bad block. The claim is the second's.
    fn judged(members: &str, proof: Option<Proof>) -> Verdict {
        let contents = members.bytes().map(|letter| Content {
            as_of: Position {
                epoch: Epoch::ZERO,
                seq: Seq::ZERO,
            },
            hashes: vec![[letter.to_ascii_lowercase(); 16]],
            bad: u64::from(letter == b'!'),
            in_doubt: 0,
            is_proven: letter.is_ascii_uppercase(),
            next: None,
        });
        let contents = (1..).map(NodeId).zip(contents).collect();
        judge(&contents, NodeId(1), 0, 0, proof.map(|it| (NodeId(2), it)))
    }

    #[test]
    fn among_four_members_only_a_proof_decides_and_a_majority_is_none() {
        use Proof::{Checksum, Resync, Ruling};
        let wrong = |proof| Verdict::Wrong(NodeId(2), proof);
        for (members, proof, verdict) in [
            ("AAAA", None, Verdict::Equal),
            ("ABBB", None, Verdict::Differs),
            ("AAAB", None, Verdict::Differs),
            ("aBBa", Some(Resync), wrong(Resync)),
            ("aBAB", Some(Resync), Verdict::Differs),
            ("abbb", Some(Resync), Verdict::Differs),
            ("AbAA", Some(Ruling), wrong(Ruling)),
            ("A!AA", Some(Ruling), Verdict::Unreadable),
            ("!B!B", None, wrong(Checksum)),
            ("!BAB", None, Verdict::Unreadable),
            ("!!!!", None, Verdict::Unreadable),
        ] {
            assert_eq!(judged(members, proof), verdict, "{members} {proof:?}");
        }
    }
}
