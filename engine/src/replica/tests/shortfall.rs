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
