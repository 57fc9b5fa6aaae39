//! The tags by which a completion of the disk finds its replica.

/// Those before it are the journal's, and kept free.
pub(super) const FIRST_VOLUME_TAG: u16 = 16;

/// The next tag that no replica has. One comes back only after all others: nothing of its last holder is under way any more.
pub(super) fn tag_after(last: u16, is_taken: impl Fn(u16) -> bool) -> u16 {
    let behind = (last..=u16::MAX).skip(1);
    let mut tags = behind.chain(FIRST_VOLUME_TAG..=last);
    tags.find(|tag| !is_taken(*tag))
        .expect("a node holds fewer replicas than there are tags")
}

#[cfg(test)]
mod tests {
    use super::{FIRST_VOLUME_TAG, tag_after};

    #[test]
    fn tags_are_used_again_when_all_had_their_turn() {
        let taken = [FIRST_VOLUME_TAG, 100, u16::MAX];
        let is_taken = |tag| taken.contains(&tag);
        assert_eq!(tag_after(99, is_taken), 101);
        assert_eq!(tag_after(u16::MAX - 1, is_taken), FIRST_VOLUME_TAG + 1);
        assert_eq!(tag_after(u16::MAX, |_| false), FIRST_VOLUME_TAG);
    }
}
