//! PostgreSQL loses its region, starts in the far one, and comes back.

use super::steps::*;
use crate::processes::database::{self, Answered, BYTES, PARTS, Server, commit, mount};
use std::time::Duration;
use tests::bridge::Bridge;
use tests::length::short_or_long;
use tests::link::Condition;

/// A round trip takes 50 ms.
const DISTANT: Condition = Condition::slow(Duration::from_millis(25));
const LOSSY: Condition = Condition {
    lost_per_mille: 1,
    ..DISTANT
};
/// Data that never changes and can't be compressed. Any full copy would include it.
const BALLAST_BYTES: u64 = 24 << 20;

fn until_more(answered: &Answered, commits: u64) {
    let goal = answered.count() + commits;
    wait_until("commits are answered", SOON, || {
        (answered.count() >= goal).then_some(())
    });
}

#[test]
fn a_database_starts_in_the_far_region_with_every_commit_before_the_point_and_comes_back() {
    // Devices' names are this whole machine's.
    let volumes = PARTS.map(|part| format!("{part}-far-{}", std::process::id()));
    let options = Options::with_volume(1 << 20)
        .and_volume(&volumes[0], BYTES, &[])
        .and_volume(&volumes[1], BYTES, &[]);
    let mut bridge = Bridge::start(DISTANT).unwrap();
    let Pair { mut near, far } = Pair::start_across(&options, &mut bridge);
    let home = database::home(&near);
    let disks = mount(&near, &home, &volumes, ["a1", "b1"], true);
    let mut ballast = vec![0; BALLAST_BYTES as usize];
    blake3::Hasher::new().finalize_xof().fill(&mut ballast);
    std::fs::write(home.join("data/ballast"), &ballast).unwrap();
    let server = Server::create(&home, &disks);
    let [data, wal] = &volumes;
    run(
        &near,
        &format!("create protection shop --peer far --every 5s --volume {data} --volume {wal}"),
    );
    // The source hears of it last, and has no RPO until then.
    until(&near, |it| it.far_point.is_some());
    assert!(bridge.carried() > BALLAST_BYTES);

    bridge.set(LOSSY);
    let (answered, client) = commit(&home);
    for _ in 0..short_or_long(1, 6) {
        until(&far, |it| it.transfer.is_some());
        bridge.set(Condition::CUT);
        let cut = until(&near, |_| true).points.pop().unwrap();
        // The database does not wait for the far cluster.
        until_more(&answered, 100);
        until(&near, |it| it.rpo_ms > Some(8000));
        bridge.set(LOSSY);
        until(&far, |it| {
            it.far_point.is_some_and(|it| it.number > cut.number)
        });
    }
    until_more(&answered, 20);
    near.kill_at_once(&Node::ALL);
    for disk in &disks {
        assert_says(
            &disk.refused("detach --force --timeout 0"),
            "its I/O fails now",
        );
    }
    drop(server);
    client.join().unwrap();
    drop(disks);

    run(&far, "failover protection shop --yes");
    let stated = until(&far, |it| it.role == Role::Source && it.serves);
    let point = stated
        .points
        .iter()
        .rfind(|it| it.received_ms.is_some())
        .unwrap();
    let before_return = bridge.carried();
    let disks = mount(&far, &home, &volumes, ["a1", "b1"], false);
    let server = Server::recover(&home);
    let commits = server.checked_commits();
    let promised = answered.before(point.at_ms);
    assert!(
        promised > 0 && commits >= promised,
        "{commits} of {promised}: {point:?}"
    );
    server.ask("create table moved as select 'far' as region");

    for node in Node::ALL {
        near.start_node(node);
    }
    until(&near, |it| it.role == Role::Superseded);
    assert_closed(&near, data);
    near.until_in_sync(SOON);
    run(&near, "reverse protection shop --yes");
    until_roles(&far, &near);
    let kept = sync(&far, &near).kept_snapshot.unwrap();

    refused(&far, "relocate protection shop");
    drop(server);
    drop(disks);
    run(&far, "relocate protection shop");
    until_roles(&near, &far);
    let carried = bridge.carried() - before_return;
    println!(
        "{commits} of {} commits; the way back took {carried} bytes",
        answered.count()
    );
    assert!(carried < BALLAST_BYTES / 2, "{carried}");
    {
        let _disks = mount(&near, &home, &volumes, ["a1", "b1"], false);
        let server = Server::recover(&home);
        assert_eq!(server.checked_commits(), commits);
        assert_eq!(server.ask("select region from moved"), "far");
        assert!(std::fs::read(home.join("data/ballast")).unwrap() == ballast);
    }

    // The commits that never reached the far region are in the kept snapshot.
    let clones = volumes.each_ref().map(|it| format!("kept-{it}"));
    for (clone, volume) in clones.iter().zip(&volumes) {
        run(
            &near,
            &format!("create volume {clone} --from-snapshot {kept} --volume {volume}"),
        );
    }
    let _disks = mount(&near, &home, &clones, ["a1"; 2], false);
    assert!(Server::recover(&home).checked_commits() >= answered.count());
}

#[test]
fn a_reverse_deletes_no_point_under_a_reader() {
    let pair = Pair::start(&Options::with_volume(4 * MIB as u64));
    let Pair { near, far } = &pair;
    protect(&pair, "--volume demo");
    let sent = sync(near, far).points.pop().unwrap().number;
    run(far, "set peer near --limit 128KiB/s");
    write(near, Node::A1, DEMO, (0, 4 * MIB), 1);
    run(near, "sync protection shop");
    let unsent = until(near, |it| it.points.iter().any(|it| it.number > sent))
        .points
        .pop()
        .unwrap()
        .snapshot;
    run(far, "failover protection shop --yes");
    until(near, |it| it.role == Role::Superseded);

    let mut reader = tests::verify::open(&near.nbd(Node::A1), &format!("{DEMO}@{unsent}"), SOON);
    wait_until("the reader is known", SOON, || {
        near.domain_ctl(&["reverse", "protection", NAME, "--dry-run"])
            .complaints
            .contains("a client is reading")
            .then_some(())
    });
    refused(near, "reverse protection shop --yes");
    run(near, &format!("hold snapshot {unsent}"));
    run(near, "reverse protection shop --yes");
    reader.read(0, &mut [0; 4096]).unwrap();
}
