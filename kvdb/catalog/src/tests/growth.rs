//! What a commit costs beside many volumes, and that shared collections do what the standard ones do.

use super::{Cluster, DEMO, create, started};
use crate::codec::{Kind, seal};
use crate::difference::differing;
use crate::{Answer, Catalog, Cause, Command, Concerned, Request, RequestId, VolumeCommand};
use imbl::{OrdMap, Vector};
use isthmus_engine::VolumeId;
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

fn with_volumes(count: usize) -> Cluster {
    let mut cluster = Cluster::new();
    for number in 0..count as u64 {
        let request = Request {
            id: RequestId { client: 2, number },
            cause: Cause {
                who: String::new(),
                why: String::new(),
                at_ms: 0,
            },
            command: create(&format!("{number:063}")),
        };
        assert!(matches!(cluster.catalog.apply(&request), Answer::Volume(_)));
    }
    cluster
}

fn copied<'a, T: 'a>(
    before: impl Iterator<Item = &'a T>,
    after: impl Iterator<Item = &'a T>,
) -> usize {
    let before: BTreeSet<*const T> = before.map(std::ptr::from_ref).collect();
    after
        .filter(|it| !before.contains(&std::ptr::from_ref(*it)))
        .count()
}

#[test]
fn a_commit_copies_few_records_and_concerns_its_volume_only() {
    let mut cluster = with_volumes(5000);
    let (before, volume) = (cluster.catalog.clone(), VolumeId(2500));
    cluster.done(Command::Volume(VolumeCommand::Expand {
        volume,
        bytes: 2 << 20,
    }));
    let after = &cluster.catalog;
    assert!(copied(before.volumes.values(), after.volumes.values()) <= 64);
    assert!(copied(before.audit.iter(), after.audit.iter()) <= 256);
    assert!(copied(before.answers.iter(), after.answers.iter()) <= 256);
    assert_eq!(
        after.difference(&before),
        Concerned::Volumes([volume].into())
    );
    cluster.done(started(4, 4, 1));
    assert_eq!(cluster.catalog.difference(&before), Concerned::All);
}

#[test]
fn a_full_catalog_is_read_back_and_refuses_a_volume_more_by_its_limit() {
    let mut cluster = with_volumes(Catalog::VOLUMES_MAX);
    let read = Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap();
    assert!(read == cluster.catalog);
    let refusal = cluster.refused(create("more")).to_string();
    assert!(refusal.contains("at most 10000 volumes"), "{refusal}");
    cluster.done(Command::Volume(VolumeCommand::Delete {
        volume: DEMO,
        idle: None,
    }));
    cluster.done(create("more"));
}

#[test]
fn a_shared_list_that_turns_over_often_has_the_bytes_of_a_plain_one() {
    let (mut shared, mut plain) = (Vector::new(), VecDeque::new());
    for number in 0..1_000_000_u64 {
        let _published = shared.clone();
        shared.push_back(number);
        plain.push_back(number);
        if plain.len() > Catalog::ANSWERS_MAX {
            assert_eq!(shared.pop_front(), plain.pop_front());
        }
        if number % 9973 == 0 {
            assert!(shared.iter().rev().eq(plain.iter().rev()));
            assert_eq!(seal(Kind::ANSWER, &shared), seal(Kind::ANSWER, &plain));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_difference_of_shared_maps_is_that_of_plain_ones(
        count in 1..3000_u64,
        commits in vec(vec((any::<u64>(), 1..24_u64, any::<Option<u8>>()), 1..6), 1..24),
    ) {
        let mut plain: BTreeMap<VolumeId, u8> = (0..count).map(|id| (VolumeId(id), 0)).collect();
        let mut shared: OrdMap<VolumeId, u8> = plain.clone().into_iter().collect();
        for commit in commits {
            let (shared_before, plain_before) = (shared.clone(), plain.clone());
            let mut changed = BTreeSet::new();
            for (first, length, value) in commit {
                for id in (0..length).map(|step| VolumeId(first % (count + 40) + step)) {
                    changed.insert(id);
                    match value {
                        Some(value) => assert_eq!(shared.insert(id, value), plain.insert(id, value)),
                        None => assert_eq!(shared.remove(&id), plain.remove(&id)),
                    }
                }
            }
            changed.retain(|id| plain.get(id) != plain_before.get(id));
            prop_assert_eq!(&differing(&shared, &shared_before).collect::<BTreeSet<_>>(), &changed);
            prop_assert_eq!(&differing(&shared_before, &shared).collect::<BTreeSet<_>>(), &changed);
        }
        prop_assert_eq!(seal(Kind::ANSWER, &shared), seal(Kind::ANSWER, &plain));
    }
}
