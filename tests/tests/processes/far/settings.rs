//! Suspending, keep rules, the settings that follow a volume, and a volume that is created again.

use super::steps::*;

#[test]
fn settings_follow_a_volume_and_a_relocation_to_one_end_can_be_repeated() {
    let pair = Pair::start(&Options::with_volume(MIB as u64));
    let Pair { near, far } = &pair;
    run(near, "label volume demo app=shop old=yes");
    protect(&pair, "--volume demo --keep-daily 7");
    assert_eq!(sync(near, far).plan.keep_daily, Some(7));
    run(far, "set protection shop --keep-monthly 12");
    run(far, "label volume demo tier=far");
    run(near, "label volume demo old-");
    run(near, "set volume demo --on-peer-loss suspend");

    run(far, "suspend protection shop");
    until(near, |it| it.suspended);
    for verb in ["sync", "relocate", "resume"] {
        assert_says(
            &refused(near, &format!("{verb} protection shop")),
            "resume protection shop at the peer",
        );
    }
    run(far, "resume protection shop");
    until(near, |it| !it.suspended);

    refused(near, "relocate protection shop --to elsewhere");
    for (end, to) in [(near, "far"), (near, "far"), (far, "here")] {
        run(end, &format!("relocate protection shop --to {to}"));
        assert!(until(far, |_| true).serves);
    }
    let (copy, plan) = (far.volume(DEMO).unwrap(), until(far, |_| true).plan);
    assert_eq!(Vec::from_iter(copy.labels.keys()), ["app", "tier"]);
    assert_eq!(copy.on_peer_loss, isthmus_api::OnPeerLoss::Suspend);
    assert_eq!((plan.keep_daily, plan.keep_monthly), (Some(7), Some(12)));

    until_roles(far, near);
    run(near, "label volume demo place=near");
    sync(far, near);
    assert_eq!(
        Vec::from_iter(near.volume(DEMO).unwrap().labels.keys()),
        ["app", "place", "tier"]
    );
    run(near, "suspend protection shop");
    assert_says(
        &near
            .domain_ctl(&["relocate", "protection", NAME, "--to", "far"])
            .complaints,
        "suspended",
    );
}

#[test]
fn keep_rules_that_are_set_after_a_failover_reach_the_old_source() {
    let pair = Pair::start(&Options::with_volume(MIB as u64));
    let Pair { near, far } = &pair;
    protect(&pair, "--volume demo");
    sync(near, far);
    run(far, "failover protection shop --yes");
    run(far, "set protection shop --keep-daily 7");
    // This shows when the old source has heard the options.
    run(far, "suspend protection shop");
    until(near, |it| it.role == Role::Superseded && it.suspended);
    run(far, "resume protection shop");
    run(near, "reverse protection shop --yes");
    assert_eq!(sync(far, near).plan.keep_daily, Some(7));
}

#[test]
fn the_copy_of_a_recreated_volume_is_set_aside_with_its_points() {
    let pair = Pair::start(&Options::with_volume(MIB as u64));
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (0, MIB), 1);
    let data = content(near, Node::A1, DEMO);
    protect(&pair, "--volume demo --keep-remote 2");
    let first = sync(near, far).points.pop().unwrap();
    write(near, Node::A1, DEMO, (0, MIB), 2);
    sync(near, far);

    near.until_done(&["delete", "volume", DEMO, "--now"], SOON);
    run(near, "create volume demo --size 1MiB");
    for _ in 0..3 {
        sync(near, far);
    }
    let kept = until(far, |it| it.points.len() <= 4);
    assert_eq!(kept.former_volumes, ["demo-replaced-1"]);
    let said = run(
        far,
        &format!("failover protection shop --to-point {} --yes", first.number),
    );
    assert_says(&said, "demo-replaced-1 gets the name demo back");
    assert_eq!(content(far, Node::A1, DEMO), data);
}
