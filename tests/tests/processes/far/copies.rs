//! Points equal their source, and only changes travel.

use super::steps::*;

const BOTH: [&str; 2] = [DEMO, "wal"];

#[test]
fn points_equal_their_source_and_only_changes_travel() {
    let options = Options::with_volume(16 * MIB as u64).and_volume("wal", 4 * MIB as u64, &[]);
    let pair = Pair::start(&options);
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (MIB, 6 * MIB), 1);
    write(near, Node::B1, "wal", (512, MIB), 2);
    protect(&pair, "--volume demo --volume wal");
    let first = sync_and_compare(near, far, &BOTH);
    assert_eq!((first.role, first.serves), (Role::Receiver, false));
    assert!(
        (7 * MIB..8 * MIB).contains(&total_bytes(&first)),
        "{first:#?}"
    );
    let (old, old_content) = (
        &first.points.last().unwrap().snapshot,
        content(near, Node::A1, DEMO),
    );

    for volume in BOTH {
        assert_closed(far, volume);
    }
    for line in [
        "delete volume demo --now",
        "expand volume demo --size 32MiB",
        &format!("restore volume demo --snapshot {old}"),
        "sync protection shop",
    ] {
        assert_says(&refused(far, line), NAME);
    }
    let second = "create protection other --peer far --every 1h --volume demo";
    assert_says(&refused(near, second), NAME);

    for block in 0..32 {
        write(
            near,
            Node::A1,
            DEMO,
            (block * MIB / 2, 4096),
            10 + block as u8,
        );
    }
    let sent = sync_and_compare(near, far, &BOTH)
        .last_transfer
        .unwrap()
        .bytes;
    assert!(
        (32 * 4096..=32 * 4096 * 105 / 100).contains(&sent),
        "{sent}"
    );
    assert_eq!(
        hash_of(far, Node::B1, &format!("demo@{old}"), 16 * MIB as u64),
        old_content
    );

    run(near, "expand volume wal --size 8MiB");
    wait_until("the volume has grown", SOON, || {
        let bytes = tests::nbd::info(&near.nbd(Node::B1), "wal").ok()?;
        (bytes == 8 * MIB as u64).then_some(())
    });
    write(near, Node::B1, "wal", (7 * MIB, MIB), 3);
    sync_and_compare(near, far, &BOTH);
    assert_eq!(far.volume("wal").unwrap().bytes, 8 * MIB as u64);

    run(near, "create snapshot before --volume demo");
    write(near, Node::A1, DEMO, (0, 2 * MIB), 4);
    sync_and_compare(near, far, &BOTH);
    run(near, "restore volume demo --snapshot before");
    sync_and_compare(near, far, &BOTH);

    run(
        far,
        &format!("create volume test --from-snapshot {old} --volume demo"),
    );
    assert_eq!(content(far, Node::A1, "test"), old_content);
    write(far, Node::A1, "test", (0, MIB), 5);
    assert_says(&run(far, "drill --protection shop"), "passed");
    for end in [near, far] {
        run(end, "verify protection shop");
        assert_says(&run(end, "get protections"), NAME);
        until(end, |it| it.problems.is_empty());
    }

    // The copies become ordinary volumes.
    refused(far, "delete protection shop");
    run(near, "delete protection shop");
    until(far, |it| it.peer_role.is_none());
    run(far, "delete protection shop");
    assert_eq!(content(far, Node::A1, DEMO), content(near, Node::A1, DEMO));
}

#[test]
fn volumes_and_clones_join_and_leave_a_selector() {
    let pair = Pair::start(&Options::with_volume(4 * MIB as u64));
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (0, 2 * MIB), 1);
    run(near, "label volume demo app=shop");
    protect(&pair, "--selector app=shop --keep 1 --keep-remote 2");
    sync_and_compare(near, far, &[DEMO]);

    run(near, "create snapshot origin --volume demo");
    run(near, "create volume twin --from-snapshot origin");
    write(near, Node::A1, "twin", (MIB, 2 * MIB), 2);
    run(near, "label volume twin app=shop");
    sync_and_compare(near, far, &[DEMO, "twin"]);
    assert_closed(far, "twin");

    run(near, "label volume demo app-");
    write(near, Node::A1, DEMO, (0, MIB), 3);
    let left = sync_and_compare(near, far, &["twin"]);
    assert_eq!(
        (left.volumes, left.former_volumes),
        (vec!["twin".to_owned()], vec![DEMO.to_owned()])
    );
    assert_closed(far, DEMO);

    run(near, "label volume demo app=shop");
    let back = sync_and_compare(near, far, &[DEMO, "twin"]);
    assert!(back.former_volumes.is_empty(), "{back:#?}");
    until(far, |it| it.points.len() == 2);
    until(near, |it| it.points.len() == 1);

    run(near, "label volume twin app-");
    sync_and_compare(near, far, &[DEMO]);
    sync(near, far);
    // The last point of a former copy stays, whatever the keep rule says.
    sync(near, far);
    let kept = until(far, |it| it.points.len() <= 3).points;
    assert_eq!(Vec::from_iter(kept.iter().map(|it| it.volumes)), [2, 1, 1]);
    run(far, "delete volume twin");
    sync_and_compare(near, far, &[DEMO]);
}
