//! A virtual machine is paused for 15 s, at either end of the link. Its clock stands still meanwhile, or jumps afterwards.

use super::*;

const PAUSE_MS: u64 = 15_000;

fn answers_a_read(a: &mut Bench, now: Time) -> bool {
    let op = ClientOp(9);
    if a.replica.on_read(now, op, &mut a.effects).is_ok()
        && a.take().contains(&Effect::Fetch { op })
    {
        a.replica.on_fetched(now, op, &mut a.effects);
    }
    a.take().contains(&Effect::Deliver { op })
}

#[test]
fn a_primary_whose_clock_jumps_answers_nothing_by_grants_from_before() {
    let (mut a, now) = (serving(), at(10 + PAUSE_MS));
    a.hear(
        now,
        B,
        Message::Grant {
            epoch: epoch(3),
            asked: at(9),
        },
    );
    assert!(!answers_a_read(&mut a, now));
}

#[test]
fn a_primary_whose_clock_stood_still_acknowledges_nothing_and_reads_for_one_lease_at_most() {
    let (mut a, mut b) = (serving(), following());
    b.view(at(PAUSE_MS), view(4, Some(B), false, &[B]));
    b.persist(at(PAUSE_MS));
    b.take();
    assert!(answers_a_read(&mut a, at(10)), "the stated limit");
    write(&mut a, at(11), 1);
    a.persist(at(12));
    for effect in a.take() {
        assert!(!matches!(effect, Effect::Acknowledge { .. }));
        if let Effect::Send { message, .. } = effect {
            b.hear(at(PAUSE_MS + 1), A, message);
        }
    }
    b.persist(at(PAUSE_MS + 2));
    assert_eq!(b.replica.log().end(), Seq::ZERO);
    assert!(!answers_a_read(
        &mut serving(),
        at(10) + Settings::default().lease
    ));
}

#[test]
fn a_member_keeps_its_promise_by_its_own_clock() {
    for (own_ms, taken) in [(20, 3), (20 + PAUSE_MS, 4)] {
        let mut b = following();
        b.view(at(own_ms), view(4, Some(B), false, &[B]));
        assert_eq!(b.replica.configuration().epoch, epoch(taken));
    }
}
