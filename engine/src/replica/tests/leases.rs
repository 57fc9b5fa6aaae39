//! Nodes whose configurations say different leases, as while one after the other is changed.

use super::*;

const LONG: Duration = Duration::from_secs(30);

fn knowing_of_long_leases(mut view: View) -> View {
    view.lease_max = Some(LONG);
    view
}

#[test]
fn a_grant_counts_no_longer_than_its_giver_keeps_it() {
    let mut a = serving();
    let until = |a: &mut Bench, asked_ms: u64| {
        let (epoch, asked) = (epoch(3), at(asked_ms));
        a.hear(at(asked_ms + 1), B, Message::Grant { epoch, asked });
        let member = &a.replica.primary_mut().expect("it serves").members[&B.node];
        member.grant_until
    };
    a.replica
        .note_lease(B.node, Some(Duration::from_millis(700)));
    assert_eq!(until(&mut a, 5000), at(5700));
    a.replica.note_lease(B.node, Some(LONG));
    assert_eq!(until(&mut a, 6000), at(9000), "its own is shorter");
    a.replica.note_lease(B.node, None);
    assert_eq!(
        until(&mut a, 7000),
        at(10_000),
        "a version that says nothing"
    );
}

#[test]
fn a_promise_to_a_primary_with_a_longer_lease_binds_for_that_long() {
    let mut b = Bench::new(B);
    b.replica.note_lease(A.node, Some(LONG));
    assert_eq!(b.replica.bound_to(at(0), A.node), at(30_300));
    b.replica.note_lease(A.node, Some(Duration::from_secs(1)));
    assert_eq!(b.replica.bound_to(at(0), A.node), at(3030));
}

/// The process before had a longer lease in its file, and so has the primary that it has promised something to.
#[test]
fn a_restart_with_a_shorter_lease_keeps_the_promises_made_before() {
    let mut durable = Durable::new();
    durable.configuration = view(3, Some(A), true, &[A, B]).configuration;
    let mut b = Bench::new(B);
    b.replica = Replica::new(B, Settings::default(), durable, at(0));
    let mut other = knowing_of_long_leases(view(4, None, true, &[B]));
    other.configuration.primary = Some(B);
    b.view(at(10), other);
    for ms in [5000, 30_200] {
        b.tick(at(ms));
        assert_eq!(b.replica.configuration().epoch, epoch(3), "{ms} ms");
    }
    b.tick(at(30_400));
    assert_eq!(b.replica.configuration().epoch, epoch(4));
}

#[test]
fn who_was_promised_nothing_waits_for_the_longest_lease_of_the_cluster() {
    let mut a = Bench::new(A);
    a.replica.want(at(0), true, &mut a.effects);
    let mut promoted = knowing_of_long_leases(view(3, Some(A), false, &[A]));
    promoted.granted_set = BTreeSet::from([B]);
    a.view(at(0), promoted);
    a.persist(at(1));
    a.take();
    a.tick(at(10_000));
    assert_eq!(a.asked(), []);
    a.tick(at(30_400));
    assert_eq!(a.asked(), [ProposalKind::Opened]);
}

#[test]
fn a_member_that_nobody_writes_to_is_not_lost_whatever_the_times_are() {
    for (lease_ms, replica_timeout_ms) in [(3000, 2000), (10_000, 1000), (60_000, 100), (500, 100)]
    {
        let mut a = serving();
        a.replica.settings = Settings {
            lease: Duration::from_millis(lease_ms),
            replica_timeout: Duration::from_millis(replica_timeout_ms),
            tests_own_disk: false,
            stall_timeout: Duration::from_millis(replica_timeout_ms),
        };
        a.replica.primary_mut().expect("it serves").next_renewal = at(100);
        let asks = |effect: &Effect| {
            matches!(
                effect,
                Effect::Send {
                    message: Message::GrantRequest { .. },
                    ..
                }
            )
        };
        let shrinks = |effect: &Effect| matches!(effect, Effect::Propose(proposal) if proposal.kind == ProposalKind::Shrink);
        for tick in 1..200 {
            let now = at(tick * 100);
            a.tick(now);
            let effects = a.take();
            assert!(
                !effects.iter().any(shrinks),
                "{lease_ms}, {replica_timeout_ms}: {tick}"
            );
            if effects.iter().any(asks) {
                let (epoch, asked) = (epoch(3), now);
                a.hear(at(tick * 100 + 20), B, Message::Grant { epoch, asked });
            }
        }
        let silent = (200..250).find(|tick| {
            a.tick(at(tick * 100));
            a.take().iter().any(shrinks)
        });
        assert!(
            silent.is_some(),
            "{lease_ms}, {replica_timeout_ms}: silence is noticed"
        );
    }
}

#[test]
fn a_new_primary_waits_for_its_own_promise_and_for_others_grants_at_the_same_time() {
    let mut b = following();
    let mut promoted = view(4, Some(B), false, &[B]);
    promoted.granted_set.clear();
    b.replica.want(at(1_000), true, &mut b.effects);
    b.view(at(1_000), promoted);
    assert_eq!(b.replica.configuration().epoch, epoch(3));
    b.tick(at(3_500));
    b.persist(at(3_501));
    b.tick(at(3_990));
    assert!(!b.asked().contains(&ProposalKind::Opened));
    b.tick(at(4_200));
    assert!(b.asked().contains(&ProposalKind::Opened));
}

#[test]
fn a_stalled_member_gets_longer_than_a_silent_one() {
    for (answers, has_new_epoch, second) in [(false, false, 2), (true, false, 8), (false, true, 8)]
    {
        let mut a = serving();
        a.replica.settings = Settings::default();
        write(&mut a, at(50), 1);
        if has_new_epoch {
            a.view(at(50), view(4, Some(A), true, &[A, B]));
        }
        a.persist(at(60));
        let dropped_ms = (100..20_000).step_by(100).find(|ms| {
            let (epoch, asked) = (epoch(3), at(*ms));
            if answers {
                a.hear(asked, B, Message::Grant { epoch, asked });
            }
            a.tick(asked);
            a.persist(asked);
            a.asked().contains(&ProposalKind::Shrink)
        });
        assert_eq!(
            dropped_ms.map(|it| it / 1000),
            Some(second),
            "{answers}, {has_new_epoch}"
        );
    }
}

#[test]
fn a_primary_drops_a_member_only_once_its_own_disk_has_answered() {
    for reason in [None, Some("its disk hangs".to_owned())] {
        let mut a = serving();
        a.replica.settings = Settings::default();
        if let Some(reason) = reason {
            a.hear(at(50), B, Message::Unable { reason });
        }
        for ms in (100..5_000).step_by(100) {
            a.tick(at(ms));
        }
        assert_eq!(a.asked(), []);
        a.persist(at(5_000));
        a.tick(at(5_000));
        assert_eq!(a.asked(), [ProposalKind::Shrink]);
    }
}
