//! The provider `isthmus.dev/peer`.

use super::site::{DESTINATION, SOURCE, Site, external, latest_image};
use crate::applications::callers::region::{Region, until_only};
use crate::applications::sites::until;
use crate::csi::requests::{Direct, SOON};
use crate::csi::used::Used;
use serde_json::json;
use test_kubernetes::Kubernetes;
use tests::Node;
use tests::cluster::Options;
use tests::csi::{self, Driver};
use tests::length::short_or_long;
use tests::pair::Pair;

#[test]
fn a_claim_reaches_only_its_namespace_at_an_allowed_peer_and_a_new_claim_is_made_from_the_image() {
    let pair = Pair::start(&Options::with_volume(8 << 20));
    let (mut near, mut far) = (Site::start(&pair.near), Site::start(&pair.far));
    for site in [&near, &far] {
        until(|| site.log().find("the operator is running").ok_or(site.log()));
        site.install_definitions();
    }
    let sending = external("peer", json!({"peer": "far", "retainLast": "2"}));
    near.claim("blue", "demo");
    near.ask(
        SOURCE,
        "blue",
        json!({"paused": true, "trigger": {"manual": "one"}, "external": sending["external"]}),
    );
    far.allow("blue", "peers", "other, near");
    far.ask(
        DESTINATION,
        "blue",
        external("peer", json!({"peer": "near"})),
    );
    // Red names blue's volume in a claim of its own.
    near.claim("red", "demo");
    near.ask(SOURCE, "red", sending);
    near.until_error(SOURCE, "red", "namespace red may not use far");
    near.allow("red", "peers", "far");
    near.until_error(SOURCE, "red", "claim data is not bound");
    near.allow("blue", "peers", "far");
    let paused = near.until_status(SOURCE, "blue", "Paused");
    assert!(paused["lastSyncStartTime"].is_null(), "{paused:#}");
    far.until_status(DESTINATION, "blue", "has sent no point");

    near.fill("demo", 1);
    let sent = near.sync(SOURCE, "one", json!({"paused": false}));
    let protection = sent["external"]["protection"].as_str().unwrap();
    let received = far.until_status(DESTINATION, "blue", "latestImage");
    assert_eq!(
        received["external"]["pointTime"],
        sent["external"]["pointTime"]
    );
    let first = latest_image(&received);
    let keep = json!({"metadata": {"labels": {"volsync.backube/do-not-delete": ""}}});
    far.kubernetes
        .patch("VolumeSnapshot", "blue", &first, &keep)
        .unwrap();

    far.allow("red", "peers", "near");
    far.ask(
        DESTINATION,
        "red",
        external("peer", json!({"peer": "near"})),
    );
    far.until_status(
        DESTINATION,
        "red",
        "has sent no point of ReplicationSource red/db",
    );
    far.ask(
        DESTINATION,
        "red",
        external("peer", json!({"sourceNamespace": "blue"})),
    );
    far.until_error(DESTINATION, "red", "namespace red may not use near/blue");

    far.sync(DESTINATION, "same", json!({}));
    near.fill("demo", 2);
    let sent = near.sync_with_kills(SOURCE, "two", json!({"trigger": {"schedule": "* * * * *"}}));
    assert_eq!(sent["external"]["point"], "2");
    assert!(sent["nextSyncTime"].is_null(), "{sent:#}");
    let second = latest_image(&match short_or_long(false, true) {
        true => far.sync_with_kills(DESTINATION, "two", json!({})),
        false => far.sync(DESTINATION, "two", json!({})),
    });
    far.until_images(&[&first, &second]);
    near.fill("demo", 3);
    assert_eq!(
        near.sync(SOURCE, "three", json!({}))["external"]["point"],
        "3"
    );
    let third = latest_image(&far.sync(DESTINATION, "three", json!({})));
    far.until_images(&[&first, &third]);

    // The keep rules have dropped the first point, but its image holds it.
    let driver = Driver::start(&pair.far, Node::A1);
    assert_eq!(far.provision(&driver, &first, "first"), 1);
    assert_eq!(far.provision(&driver, &third, "third"), 3);
    // A status that names somebody else's snapshot yields no image of it.
    let private = format!("{protection}-private");
    pair.far
        .done(&["create", "snapshot", &private, "--volume", "first"]);
    far.until_status(DESTINATION, "blue", "WaitingForManual");
    let time = &sent["lastSyncTime"];
    let forged = json!({
        "lastSyncStartTime": time, "lastManualSync": null,
        "external": {"syncChoice": private, "syncChoiceTime": time, "syncManual": "three"},
    });
    far.kubernetes
        .patch_status(DESTINATION, "blue", "db", &forged)
        .unwrap();
    assert_eq!(
        latest_image(&far.sync(DESTINATION, "three", json!({}))),
        third
    );
    pair.far.done(&["delete", "snapshot", &private]);
    let previous = far.sync(
        DESTINATION,
        "previous",
        external("peer", json!({"previous": "1"})),
    );
    assert_eq!(
        far.provision(&driver, &latest_image(&previous), "second"),
        2
    );

    near.ask(
        SOURCE,
        "blue",
        json!({"trigger": {"manual": null, "schedule": "@yearly"}}),
    );
    let waiting = near.until_status(SOURCE, "blue", "WaitingForSchedule");
    assert!(
        waiting["nextSyncTime"]
            .as_str()
            .unwrap()
            .ends_with("-01-01T00:00:00Z")
    );
    near.delete(SOURCE, "red");
    assert!(pair.near.protection(protection).is_some());
    near.delete(SOURCE, "blue");
    assert_eq!(pair.near.protection(protection), None);
    far.delete(DESTINATION, "blue");
    far.until_images(&[&first]);
    assert!(far.get("VolumeSnapshot", "blue", &first)["metadata"]["ownerReferences"].is_null());
    far.kubernetes
        .delete("VolumeSnapshot", "blue", &first)
        .unwrap();
    far.until_images(&[]);
    // The leader prunes the released point at its next check.
    pair.far.until_protection(protection, |it| {
        it.points.iter().map(|it| it.number).eq([2, 3])
    });
    assert_eq!(far.snapshots().len(), 2);
    assert_eq!((near.filling("demo"), far.filling("first")), (3, 1));
}

#[test]
fn a_claim_fails_over_into_a_destination_claim_and_returns_under_the_same_name() {
    let pair = Pair::start_in_regions(&Options::with_volume(8 << 20));
    let near = Site::start_in(&pair.near, Kubernetes::start_with_scheduler());
    let far = Site::start(&pair.far);
    let region = Region::start(&pair.near, &near.kubernetes);
    for (site, peer) in [(&near, "far"), (&far, "near")] {
        site.install_definitions();
        site.allow("blue", "peers", peer);
    }
    for (name, size) in [("small", "--size=4MiB"), ("standby", "--size=8MiB")] {
        pair.far.done(&["create", "volume", name, size]);
    }
    near.claim("blue", "demo");
    far.claim("blue", "standby");
    far.claim_as("blue", "small", "small");
    let into = |peer, claim| external("peer", json!({"peer": peer, "destinationPVC": claim}));
    let send = |trigger, byte| {
        near.fill("demo", byte);
        near.sync(SOURCE, trigger, external("peer", json!({"peer": "far"})))
    };
    let protection = send("one", 1)["external"]["protection"]
        .as_str()
        .unwrap()
        .to_owned();
    far.ask(DESTINATION, "blue", into("near", "small"));
    far.until_error(DESTINATION, "blue", "expand the claim");
    let encrypt = |label| pair.far.done(&["label", "volume", "standby", label]);
    encrypt("csi.isthmus.dev/encrypted=true");
    far.ask(DESTINATION, "blue", into("near", "data"));
    far.until_error(DESTINATION, "blue", "only claim data is encrypted");
    encrypt("csi.isthmus.dev/encrypted-");
    let first = far.sync(DESTINATION, "one", into("near", "data"));
    assert_eq!(first["latestImage"]["kind"], "PersistentVolumeClaim");
    assert_eq!(far.filling("standby"), 1);

    // Only the changes are copied, so no further content is kept. A claim that was written is overwritten whole.
    send("two", 2);
    far.sync(DESTINATION, "two", json!({}));
    let second = far.sync(DESTINATION, "the same point", json!({}));
    assert_eq!(
        second["external"]["previousContent"],
        first["external"]["previousContent"]
    );
    assert_eq!(far.filling("standby"), 2);
    far.fill("standby", 9);
    send("three", 3);
    let third = far.sync(DESTINATION, "three", json!({}));
    let kept = third["external"]["previousContent"].as_str().unwrap();
    assert_eq!(
        [
            far.filling("standby"),
            far.filling(&format!("standby@{kept}"))
        ],
        [3, 9]
    );
    assert_eq!(pair.far.volume("standby").unwrap().snapshots, 2);

    near.delete(SOURCE, "blue");
    far.delete(DESTINATION, "blue");
    far.fill("standby", 4);
    let back = far.sync(SOURCE, "back", external("peer", json!({"peer": "near"})));
    let in_use = Used::new(&pair.near, Node::A1, "demo", csi::block());
    in_use.up(&region.driver);
    near.ask(DESTINATION, "blue", into("far", "data"));
    near.until_error(DESTINATION, "blue", "claim data is in use");
    in_use.down(&region.driver);
    let home = latest_image(&near.sync(DESTINATION, "back", into("far", "")));
    let request = Region::request(
        "home",
        &csi::block(),
        8 << 20,
        &[],
        Some(&near.handle(&home)),
    );
    let pod = region.run(&pair.near, &region.provision(request));
    assert_eq!(Direct::open(&pod.target).block(0), [4; 4096]);

    region.delete(&pod);
    far.delete(SOURCE, "blue");
    near.delete(DESTINATION, "blue");
    near.until_images(&[]);

    // The next move must not be answered with the first one's point.
    let mut again = into("near", "data");
    again["trigger"]["manual"] = "again".into();
    far.ask(DESTINATION, "blue", again);
    far.until_status(DESTINATION, "blue", "older than this destination");
    send("again", 5);
    far.sync(DESTINATION, "again", json!({}));
    assert_eq!(far.filling("standby"), 5);
    near.delete(SOURCE, "blue");
    far.delete(DESTINATION, "blue");
    let back = back["external"]["protection"].as_str().unwrap();
    for (cluster, name) in [(&pair.near, back), (&pair.far, &protection)] {
        cluster.until_done(&["delete", "protection", name], SOON);
    }
    until_only(&pair.near, &["demo", "standby"]);
}
