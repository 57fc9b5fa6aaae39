//! What a peer and its token may do, and what remains when it is removed.

use super::steps::*;
use crate::processes::access::curl;
use isthmus_api::{PeerList, PeerToken};
use std::fs;

#[test]
fn a_peer_gets_only_its_rights_and_a_removed_one_goes_on_after_pairing_again() {
    let options = Options::with_volume(8 * MIB as u64).and_volume("other", MIB as u64, &[]);
    let pair = Pair::start_apart(&options);
    let Pair { near, far } = &pair;
    let used = pair.join(&["--volumes", "de*", "--min-retention", "1h"], &[]);
    assert_says(
        &refused(near, &format!("create peer far --token-file {used}")),
        "token",
    );

    // An unused token opens only the route for pairing.
    let unused = PeerToken::decode(&run(far, "create peer-token")).unwrap();
    let spent = PeerToken::decode(&fs::read_to_string(&used).unwrap()).unwrap();
    for token in [unused, spent] {
        let header = format!("authorization: Bearer {}", token.secret.0);
        let url = |path: &str| format!("https://{}{path}", far.addresses(Node::A1).https());
        assert_eq!(curl(far, &url("/v1/volumes"), &["-H", &header]).0, 401);
        for path in ["/v1/peertokens", "/v1/peering/state", "/v1/peering/data"] {
            let flags = [
                "-H",
                &header,
                "-H",
                "content-type: application/json",
                "-d",
                "{}",
            ];
            assert_eq!(curl(far, &url(path), &flags).0, 401, "{path}");
        }
    }

    run(
        near,
        "create protection denied --peer far --every 1h --volume other",
    );
    near.until_protection("denied", |it| {
        it.problems.iter().any(|it| it.reason.contains("other"))
    });
    assert_eq!(far.volume("other"), None);
    run(near, "delete protection denied");

    // The source asks for one point, but the minimum retention keeps them all.
    write(near, Node::A1, DEMO, (0, 4 * MIB), 1);
    protect(&pair, "--volume demo --keep-remote 1");
    let first = sync(near, far).points.remove(0);
    for seed in 2..4 {
        write(near, Node::A1, DEMO, (0, 4096), seed);
        sync(near, far);
    }
    let before = until(far, |_| true);
    assert!(
        before.points.len() >= 3 && before.points[0] == first,
        "{before:#?}"
    );

    run(far, "delete peer near");
    wait_until("the source is refused", WITHIN, || {
        let peers: PeerList = near.get(&["get", "peers"])?;
        (!peers.items[0].problems.is_empty()).then_some(())
    });
    let orphan = until(far, |it| it.peer.is_none());
    assert_eq!(orphan.points, before.points);
    assert_closed(far, DEMO);
    write(near, Node::A1, DEMO, (MIB, 4096), 5);

    pair.join(&[], &[]);
    let after = sync_and_compare(near, far, &[DEMO]);
    assert!(
        total_bytes(&after) - total_bytes(&before) < MIB,
        "{after:#?}"
    );
    until(far, |it| it.points.len() == 1);
}

#[test]
fn a_selector_that_the_peer_chose_takes_no_older_volume_until_an_operator_here_agrees() {
    let pair = Pair::start(&Options::with_volume(MIB as u64));
    let Pair { near, far } = &pair;
    let create = |cluster, name: &str| {
        run(cluster, &format!("create volume {name} --size 1MiB"));
        run(cluster, &format!("label volume {name} app=shop"));
    };
    run(near, "label volume demo app=shop");
    create(far, "payroll");
    protect(&pair, "--selector app=shop");
    sync(near, far);
    run(near, "relocate protection shop");
    until_roles(far, near);

    create(far, "orders");
    far.until_done(&["delete", "volume", DEMO], SOON);
    run(far, "undelete volume demo");
    run(far, "set protection shop --keep 3");
    sync_and_compare(far, near, &[DEMO, "orders"]);
    until_problem(far, "payroll was chosen only by the peer");
    assert_says(
        &far.domain_ctl(&["sync", "protection", NAME, "--wait"])
            .complaints,
        "Warning: volumes are left out",
    );
    assert_eq!(near.volume("payroll"), None);

    run(far, "set protection shop --selector app=shop");
    sync_and_compare(far, near, &[DEMO, "orders", "payroll"]);
}
