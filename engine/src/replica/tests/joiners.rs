//! Who waits for a replica that is not in the set, and when kvdb is asked to add it (I6).

use super::*;
use crate::settings::Settings;

/// A, serving alone under epoch 4, which B copies from since 210 ms. A's clients have written so many blocks, one after the other.
fn copied_from(blocks: u64) -> Bench {
    let mut a = serving();
    a.view(at(10), view(4, Some(A), true, &[A]));
    a.persist(at(11));
    confirm(&mut a, 12);
    for op in 0..blocks {
        write(&mut a, at(12), op);
        a.persist(at(12));
    }
    a.tick(at(200));
    a.hear(at(210), B, report());
    assert!(sends(&a.take(), |message| matches!(
        message,
        Message::Join { .. }
    )));
    a
}

/// B has nothing.
fn report() -> Message {
    Message::Report {
        epoch: epoch(4),
        history: History::new(),
        end: Seq::ZERO,
        committed: Seq::ZERO,
    }
}

/// kvdb lets A serve alone for some time more.
fn confirm(a: &mut Bench, ms: u64) {
    let (begun, now) = (at(ms), at(ms));
    a.replica.on_confirmed(now, begun, true, &mut a.effects);
}

fn sends(effects: &Effects, is_it: impl Fn(&Message) -> bool) -> bool {
    let mut effects = effects.iter();
    effects.any(|effect| matches!(effect, Effect::Send { to, message, .. } if *to == B.node && is_it(message)))
}

/// B says that it holds everything up to `durable`, and promises.
fn holds(a: &mut Bench, ms: u64, durable: Seq) {
    let epoch = a.replica.configuration().epoch;
    a.hear(at(ms), B, Message::Acked { epoch, durable });
    let asked = at(ms);
    a.hear(at(ms), B, Message::Grant { epoch, asked });
}

fn has_copied(a: &mut Bench, ms: u64) {
    let epoch = a.replica.configuration().epoch;
    a.hear(at(ms), B, Message::Copied { epoch });
}

#[test]
fn nobody_waits_for_a_joiner_and_kvdb_adds_it_only_when_it_holds_what_was_committed_without_it() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    let seq = write(&mut a, at(220), 1);
    a.persist(at(221));
    assert_eq!(a.acknowledged(), [ClientOp(1)], "it copies");
    assert_eq!(a.replica.held_by_joiner(B.node), Some(Seq(1)));
    has_copied(&mut a, 230);
    assert_eq!(a.asked(), [], "it lacks a committed record");
    // Else it would never hold all of them.
    let next = write(&mut a, at(231), 2);
    a.persist(at(232));
    assert_eq!(a.acknowledged(), [], "it is to catch up");
    holds(&mut a, 233, seq);
    holds(&mut a, 234, next);
    assert_eq!(a.acknowledged(), [ClientOp(2)]);
    a.tick(at(300));
    assert_eq!(a.asked(), [ProposalKind::Grow]);
    write(&mut a, at(301), 3);
    a.persist(at(302));
    a.replica.on_session_down(at(303), B.node, &mut a.effects);
    assert_eq!(a.acknowledged(), [], "kvdb may have added it");
}

#[test]
fn writes_wait_only_a_moment_for_a_joiner_that_does_not_go_on() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    write(&mut a, at(220), 1);
    a.persist(at(221));
    assert_eq!(a.acknowledged(), [ClientOp(1)]);
    has_copied(&mut a, 230);
    write(&mut a, at(231), 2);
    a.persist(at(232));
    assert_eq!(a.acknowledged(), []);
    let patience = Settings::default().joiner_patience().as_millis() as u64;
    for ms in (300..=220 + patience + 100).step_by(100) {
        a.tick(at(ms));
    }
    assert_eq!(a.acknowledged(), [ClientOp(2)]);
    let slow = a.replica.slow_replicas(at(1_000));
    assert_eq!(slow.len(), 1);
    assert!(!slow[0].probation.is_zero(), "{slow:?}");
}

/// 65 writes of 64 blocks each: more than may be on its way to somebody for whom nobody waits.
fn write_much(a: &mut Bench, ms: u64) -> Seq {
    let mut last = Seq::ZERO;
    for op in 0..65 {
        let (op, range) = (ClientOp(100 + op), BlockRange::new(0, 64));
        let written = a
            .replica
            .on_write(at(ms), op, RecordKind::Write, range, &mut a.effects);
        last = written.unwrap();
        a.persist(at(ms));
    }
    last
}

#[test]
fn a_joiner_that_falls_behind_is_waited_for_while_it_goes_on() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    let last = write_much(&mut a, 220);
    assert!(a.acknowledged().len() < 65, "it has too much on its way");
    a.hear(
        at(230),
        B,
        Message::Acked {
            epoch: epoch(4),
            durable: last,
        },
    );
    assert!(!a.acknowledged().is_empty());
}

#[test]
fn writes_get_half_of_a_joiners_progress_until_its_backlog_is_gone() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    write_much(&mut a, 220);
    a.take();
    let last = write_much(&mut a, 221);
    assert_eq!(a.acknowledged(), []);
    has_copied(&mut a, 222);
    for durable in (3..last.0 - 2).step_by(2) {
        holds(&mut a, 230, Seq(durable));
        assert_eq!(a.acknowledged().len(), 1, "at {durable}");
    }
    a.tick(at(300));
    assert_eq!(a.asked(), [], "it lacks a committed record");
    holds(&mut a, 301, last);
    a.tick(at(400));
    assert_eq!(a.asked(), [ProposalKind::Grow]);

    write_much(&mut a, 401);
    holds(&mut a, 402, Seq(last.0 + 2));
    assert_eq!(a.acknowledged().len(), 2);
}

#[test]
fn a_released_write_waits_again_once_kvdb_is_asked_to_add_the_joiner() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    let seq = write(&mut a, at(220), 1);
    has_copied(&mut a, 300);
    assert_eq!(a.asked(), [ProposalKind::Grow]);
    a.persist(at(301));
    assert_eq!(a.acknowledged(), []);
    holds(&mut a, 302, seq);
    assert_eq!(a.acknowledged(), [ClientOp(1)]);
}

#[test]
fn a_joiner_that_falls_behind_and_is_late_is_told_to_stop() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    write(&mut a, at(220), 1);
    a.persist(at(220));
    for ms in [300, 400, 500] {
        a.tick(at(ms));
    }
    a.take();
    write_much(&mut a, 510);
    assert!(
        a.replica.held_by_joiner(B.node).is_some(),
        "a good disk stands still for a moment, too"
    );
    for ms in (600..=2_300).step_by(100) {
        a.tick(at(ms));
    }
    let effects = a.take();
    let answered = effects
        .iter()
        .filter(|effect| matches!(effect, Effect::Acknowledge { .. }));
    assert_eq!(answered.count(), 65, "nobody waits for it");
    assert!(sends(&effects, |message| matches!(
        message,
        Message::Prepare { .. }
    )));
    assert_eq!(a.replica.held_by_joiner(B.node), None);
}

/// A disk of which each operation takes half a second is late again and again, and for a moment after each one it is not.
#[test]
fn who_was_late_is_not_waited_for_before_it_has_done_something_in_time() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    let first = write(&mut a, at(220), 1);
    a.persist(at(220));
    for ms in [300, 400, 500, 600, 700] {
        a.tick(at(ms));
    }
    write_much(&mut a, 705);
    holds(&mut a, 790, first);
    for ms in [800, 900] {
        a.tick(at(ms));
    }
    a.take();
    write(&mut a, at(910), 2);
    a.persist(at(910));
    assert_eq!(a.acknowledged().len(), 1, "nobody waits for it");
}

#[test]
fn a_joiner_that_takes_records_no_more_begins_anew_also_where_few_are_written() {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    write(&mut a, at(220), 1);
    a.persist(at(220));
    let mut ms = 300;
    while a.replica.held_by_joiner(B.node).is_some() {
        confirm(&mut a, ms);
        holds(&mut a, ms, Seq(1));
        a.tick(at(ms));
        ms += 100;
        assert!(ms < 30_000, "it is left as it is");
    }
    a.take();
    while !sends(&a.take(), |message| {
        matches!(message, Message::Prepare { .. })
    }) {
        a.tick(at(ms));
        ms += 100;
        assert!(ms < 60_000, "it is not greeted again");
    }
}

#[test]
fn who_was_slow_shows_what_its_disk_is_like_before_it_is_added_to_a_volume_that_nobody_writes() {
    let mut a = serving();
    write(&mut a, at(10), 1);
    a.persist(at(11));
    for ms in (100..=2_100).step_by(100) {
        holds(&mut a, ms, Seq::ZERO);
        a.tick(at(ms));
    }
    assert_eq!(a.asked(), [ProposalKind::Shrink]);
    a.view(at(2_110), view(4, Some(A), true, &[A]));
    a.persist(at(2_111));
    confirm(&mut a, 2_112);
    a.tick(at(2_200));
    a.hear(at(2_201), B, report());
    holds(&mut a, 2_202, Seq(1));
    has_copied(&mut a, 2_203);
    a.take();
    let (mut asked, mut ms) = (Vec::new(), 2_200);
    while asked.is_empty() && ms < 20_000 {
        ms += 100;
        let (epoch, asked_at) = (epoch(4), at(ms));
        a.hear(
            at(ms),
            B,
            Message::Grant {
                epoch,
                asked: asked_at,
            },
        );
        a.tick(at(ms));
        asked = a.asked();
    }
    assert_eq!(
        asked,
        [ProposalKind::Renew],
        "a new epoch is work for its disk"
    );
    a.view(at(ms + 10), view(5, Some(A), true, &[A]));
    a.persist(at(ms + 11));
    a.tick(at(ms + 110));
    assert_eq!(a.asked(), [], "its disk is at it");
    holds(&mut a, ms + 120, Seq(1));
    a.tick(at(ms + 210));
    assert_eq!(a.asked(), [ProposalKind::Grow]);
}

#[test]
fn a_member_that_makes_clients_wait_most_of_the_time_is_as_good_as_lost() {
    let mut a = serving();
    let (mut ms, mut op) = (10, 0);
    // Each write takes 400 ms there, and none two seconds.
    while a.asked().is_empty() {
        op += 1;
        let seq = write(&mut a, at(ms), op);
        a.persist(at(ms + 1));
        for _ in 0..4 {
            ms += 100;
            a.tick(at(ms));
        }
        holds(&mut a, ms, seq);
        assert!(ms < 20_000, "it stays");
    }
    assert!(ms > 4_000, "a few such writes are no reason: {ms} ms");
}

/// A client writes every 50 ms without waiting, and B says every `every` ms that it holds what was written `behind` ms ago. When it is asked out of the set, if
/// it is within 30 s.
fn asked_out_at(every: u64, behind: u64) -> Option<u64> {
    let mut a = serving();
    let mut written = Vec::new();
    (50..30_000).step_by(50).find(|&ms| {
        written.push((ms, write(&mut a, at(ms), ms)));
        a.persist(at(ms + 1));
        let held = written.iter().rfind(|(came, _)| came + behind <= ms);
        if let Some((_, seq)) = held
            && ms % every == 0
        {
            holds(&mut a, ms + 2, *seq);
        }
        if ms % 100 == 0 {
            a.tick(at(ms + 3));
        }
        a.asked().contains(&ProposalKind::Shrink)
    })
}

#[test]
fn a_member_that_stands_still_most_of_the_time_leaves_also_where_clients_write_without_waiting() {
    let left = asked_out_at(400, 0);
    assert!(left.is_some_and(|ms| ms > 4_000), "{left:?}");
}

#[test]
fn a_member_that_is_behind_and_goes_on_all_the_time_stays() {
    assert_eq!(asked_out_at(50, 1_000), None);
}

#[test]
fn a_member_that_is_late_now_and_then_stays() {
    let mut a = serving();
    for second in 1..60 {
        let ms = second * 1_000;
        let seq = write(&mut a, at(ms), second);
        a.persist(at(ms + 1));
        let took = if second % 3 == 0 { 1_000 } else { 10 };
        for tick in (100..=900).step_by(100) {
            if tick > took && a.replica.log().committed() < seq {
                holds(&mut a, ms + tick, seq);
            }
            a.tick(at(ms + tick));
        }
        holds(&mut a, ms + 990, seq);
        assert_eq!(a.asked(), [], "after {second} s");
    }
}

/// In how many seconds kvdb is asked to add B, which takes 500 ms for each write, where A's own journal takes `own_ms`.
fn added_after(own_ms: u64) -> Option<u64> {
    let mut a = copied_from(1);
    holds(&mut a, 211, Seq(1));
    (1..60).find(|second| {
        let ms = second * 1_000;
        let seq = write(&mut a, at(ms), *second);
        for tick in (100..1_000).step_by(100) {
            confirm(&mut a, ms + tick);
            if tick == own_ms {
                a.persist(at(ms + tick));
            }
            if tick == 500 {
                holds(&mut a, ms + tick, seq);
            }
            a.tick(at(ms + tick));
        }
        if *second == 3 {
            has_copied(&mut a, ms + 990);
        }
        a.asked().contains(&ProposalKind::Grow)
    })
}

#[test]
fn nobody_has_to_be_faster_than_its_primary() {
    assert!(
        added_after(300) < Some(10),
        "a second copy, as slow as the first"
    );
    assert_eq!(added_after(100), None, "a sick one");
}
