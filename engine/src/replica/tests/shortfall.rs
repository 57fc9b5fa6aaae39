//! What another replica's report proves of a primary that went back in time.

use super::*;

fn report(now: u32, ordered_in: u32, end: u64, committed: u64) -> Message {
    let mut history = History::new();
    history.note(epoch(ordered_in), Seq(1));
    Message::Report {
        epoch: epoch(now),
        history,
        end: Seq(end),
        committed: Seq(committed),
    }
}

#[test]
fn a_primary_stops_where_a_member_holds_what_only_it_can_have_ordered_or_committed() {
    for case @ (written, ordered_in, committed, is_short) in [
        (0, 3, 0, true),
        (2, 3, 1, true),
        (2, 3, 0, false),
        (0, 2, 0, false),
    ] {
        let mut a = serving();
        for op in 0..written {
            write(&mut a, at(10), op);
        }
        a.replica.on_session_up(at(20), B.node, &mut a.effects);
        a.hear(at(21), B, report(3, ordered_in, 2, committed));
        assert_eq!(a.replica.is_short(), is_short, "{case:?}");
        assert_eq!(a.replica.is_serving(), !is_short, "{case:?}");
    }
}

#[test]
fn a_returning_replica_that_has_committed_more_is_copied_over_only_after_an_accepted_loss() {
    for (unbroken_since, is_short) in [(2, true), (3, false)] {
        let mut a = serving();
        let mut alone = view(4, Some(A), true, &[A]);
        alone.unbroken_since = Some(epoch(unbroken_since));
        a.view(at(10), alone);
        a.persist(at(11));
        write(&mut a, at(12), 1);
        a.tick(at(200));
        a.hear(at(210), B, report(4, 2, 2, 2));
        assert_eq!(a.replica.is_short(), is_short);
        let joins = |effect: &Effect| {
            matches!(
                effect,
                Effect::Send {
                    message: Message::Join { .. },
                    ..
                }
            )
        };
        assert_eq!(a.take().iter().any(joins), !is_short);
    }
}

const C: ReplicaId = ReplicaId {
    node: NodeId(3),
    incarnation: Incarnation(33),
};

/// A, with an empty log, has been promoted. B has reported two records that it does not know to be committed. C has not reported.
fn promoted_behind_a_member(is_wanted: bool) -> Bench {
    let mut a = Bench::new(A);
    for member in [B, C] {
        a.replica.on_session_up(at(0), member.node, &mut a.effects);
    }
    a.replica.want(at(0), is_wanted, &mut a.effects);
    a.view(at(1), released(view(3, Some(A), false, &[A, B, C])));
    a.persist(at(2));
    a.hear(at(3), B, report(3, 2, 2, 0));
    a
}

fn sent_to(member: ReplicaId, effects: Effects) -> Vec<Message> {
    let sent = effects.into_iter().filter_map(|effect| match effect {
        Effect::Send { to, message, .. } if to == member.node => Some(message),
        _ => None,
    });
    sent.collect()
}

fn is_rewind(message: &Message) -> bool {
    matches!(message, Message::Rewind { .. })
}

#[test]
fn a_rolled_back_primary_makes_no_member_drop_records_that_another_has_committed() {
    for is_wanted in [true, false] {
        let mut a = promoted_behind_a_member(is_wanted);
        a.hear(at(4), C, report(3, 2, 2, 2));
        assert!(a.replica.is_short());
        assert!(!sent_to(B, a.take()).iter().any(is_rewind), "{is_wanted}");
    }
}

#[test]
fn a_member_drops_its_records_once_the_others_have_reported_or_left() {
    for has_left in [false, true] {
        let mut a = promoted_behind_a_member(true);
        let waits_for = Wait::Agreement(vec![C.node]);
        assert_eq!(a.replica.standing(at(3)), Standing::Promoting { waits_for });
        a.take();
        let number = if has_left {
            a.view(at(4), view(4, Some(A), false, &[A, B]));
            a.persist(at(4));
            4
        } else {
            a.hear(at(4), C, report(3, 2, 2, 0));
            3
        };
        let sent = sent_to(B, a.take());
        assert!(sent.iter().any(|it| matches!(it, Message::Prepare { .. })));
        a.hear(at(5), B, report(number, 2, 2, 0));
        assert!(sent_to(B, a.take()).iter().any(is_rewind), "{has_left}");
    }
}
