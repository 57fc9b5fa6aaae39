//! Claims that join or change Ramen's groups, also shortly before a failover.

use crate::csi::replication::Resource;
use crate::csi::requests::{MIB, SOON, delete_volume, fill, fill_with_noise, filling, strings};
use crate::csi::used::Used;
use isthmus_api::{ProtectionRole, VolumeList};
use isthmus_csi_interface::addons::replication::get_volume_replication_info_response::Status as Health;
use isthmus_csi_interface::addons::volumegroup::controller_client::ControllerClient;
use isthmus_csi_interface::addons::volumegroup::*;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::pair::Pair;
use tests::patience::wait_until;
use tonic::Status;

fn try_create(driver: &Driver, name: &str, volumes: &[&str]) -> Result<String, Status> {
    let request = CreateVolumeGroupRequest {
        name: name.to_owned(),
        volume_ids: strings(volumes),
    };
    let answer =
        driver.run(ControllerClient::new(driver.channel()).create_volume_group(request))?;
    Ok(answer.into_inner().volume_group.unwrap().volume_group_id)
}

/// Creates the volumes and their group, and waits for its first point.
fn protect(cluster: &Cluster, driver: &Driver, volumes: &[&str]) -> String {
    for name in volumes {
        Used::new(cluster, Node::A1, name, csi::block()).create(driver, MIB);
        fill(cluster, name, 0, 1);
    }
    let id = try_create(driver, volumes[0], volumes).unwrap();
    assert!(!Resource::of_group(driver, &id).make_primary());
    Resource::of_group(driver, &id).until_protected();
    id
}

/// Repeats the call as the sidecar does: a volume leaves its old protection only with the next point.
fn modify(driver: &Driver, id: &str, volumes: &[&str]) {
    let request = ModifyVolumeGroupMembershipRequest {
        volume_group_id: id.to_owned(),
        volume_ids: strings(volumes),
    };
    wait_until("the group changes", SOON, || {
        let mut client = ControllerClient::new(driver.channel());
        driver
            .run(client.modify_volume_group_membership(request.clone()))
            .ok()
    });
}

/// Starts the lost cluster, and lets it follow in these protections.
fn return_and_resync(cluster: &mut Cluster, driver: &Driver, ids: &[&String]) {
    Node::ALL.into_iter().for_each(|it| cluster.start_node(it));
    for id in ids {
        cluster.until_protection(id, |it| it.role == ProtectionRole::Superseded);
        wait_until("the resync begins", SOON, || {
            Resource::of_group(driver, id).resync(true).ok()
        });
    }
}

#[test]
fn a_claim_changes_groups_and_a_relocated_application_leaves_nothing_behind() {
    let Pair { near, far } = Pair::start(&Options::with_volume(1 << 20));
    let [here, there] = [&near, &far].map(|it| Driver::start(it, Node::A1));
    let first = protect(&near, &here, &["db", "log"]);
    let second = protect(&near, &here, &["cache"]);
    let (home, away) = ((&first, "db"), (&second, "cache"));
    for (byte, (from, to)) in (2..).zip([(home, away), (away, home)]) {
        fill(&near, "log", 0, byte);
        modify(&here, from.0, &[from.1]);
        modify(&here, to.0, &[to.1, "log"]);
        far.until_protection(to.0, |it| it.volumes.iter().any(|it| it == "log"));
        Resource::of_group(&here, to.0).until_protected();
    }
    assert_eq!(far.protection(&first).unwrap().former_volumes, [""; 0]);
    assert_eq!(far.protection(&second).unwrap().former_volumes.len(), 1);

    for id in [&first, &second] {
        Resource::of_group(&here, id).make_secondary(false);
        let group = Resource::of_group(&there, id);
        assert!(!group.make_primary());
        group.until_protected();
        group.delete();
    }
    assert_eq!(filling(&far, "log", 0), 3);
    for name in ["db", "log", "cache"] {
        delete_volume(&there, name);
    }
    for cluster in [&near, &far] {
        wait_until("no volume is left", SOON, || {
            let volumes: VolumeList = cluster.get(&["get", "volumes"])?;
            volumes
                .items
                .iter()
                .all(|it| it.name == "demo")
                .then_some(())
        });
    }
}

#[test]
fn groups_fail_over_although_the_peer_has_not_heard_of_their_changes() {
    let Pair { mut near, mut far } = Pair::start(&Options::with_volume(1 << 20));
    let [here, there] = [&near, &far].map(|it| Driver::start(it, Node::A1));
    let old = protect(&near, &here, &["db", "early", "moved", "single"]);
    let new = protect(&near, &here, &["cache", "queue"]);
    modify(&here, &old, &["db", "moved", "single"]);
    far.until_protection(&old, |it| it.former_volumes == ["early"]);
    far.kill_at_once(&Node::ALL);
    modify(&here, &old, &["db"]);
    modify(&here, &new, &["cache", "queue", "moved"]);
    // Until the next cut it is in no protection, and would be a conflict for the operator when this cluster returns.
    near.until_protection(&new, |it| it.volumes.len() == 3);
    near.kill_at_once(&Node::ALL);
    Node::ALL.into_iter().for_each(|it| far.start_node(it));

    let created = wait_until("the peer is back", SOON, || {
        try_create(&there, "new", &["cache", "queue", "moved"]).ok()
    });
    assert_eq!(created, new);
    assert!(Resource::of_group(&there, &new).make_primary());
    // Groups that the peer never had must not take the old one over.
    try_create(&there, "early", &["early"]).unwrap_err();
    assert_eq!(try_create(&there, "old", &["db"]).unwrap(), old);
    try_create(&there, "single", &["single"]).unwrap_err();
    assert!(Resource::of_group(&there, &old).make_primary());
    let single = wait_until("the old group lets it go", SOON, || {
        try_create(&there, "single", &["single"]).ok()
    });
    assert_ne!(single, old);

    return_and_resync(&mut near, &here, &[&old, &new]);
    for id in [&old, &new] {
        Resource::of_group(&there, id).until_protected();
    }
    assert_eq!(far.protection(&old).unwrap().volumes, ["db"]);
    assert_eq!(far.protection(&new).unwrap().volumes.len(), 3);
    assert_eq!(filling(&far, "moved", 0), 1);
}

#[test]
fn a_group_is_not_healthy_after_a_failover_that_cut_a_first_transfer_short() {
    let Pair { mut near, far } = Pair::start(&Options::with_volume(1 << 20));
    let [here, there] = [&near, &far].map(|it| Driver::start(it, Node::A1));
    let id = protect(&near, &here, &["db"]);
    Used::new(&near, Node::A1, "big", csi::block()).create(&here, 32 * MIB);
    fill_with_noise(&near, "big", 32);
    let limit = |rate| far.done(&["set", "peer", "near", "--limit", rate]);
    limit("256KiB/s");
    modify(&here, &id, &["db", "big"]);
    wait_until("its transfer begins", SOON, || far.volume("big"));
    near.kill_at_once(&Node::ALL);
    assert_eq!(try_create(&there, "other", &["db", "big"]).unwrap(), id);
    let group = Resource::of_group(&there, &id);
    assert!(group.make_primary());
    limit("none");

    return_and_resync(&mut near, &here, &[&id]);
    far.until_protection(&id, |it| it.far_point.is_some() && it.problems.is_empty());
    let info = group.info().unwrap();
    assert_eq!(info.status(), Health::Degraded);
    assert!(info.status_message.contains("volume big"), "{info:?}");
}

#[test]
fn a_point_that_a_failover_has_rejected_does_not_count_and_is_replaced_at_once() {
    let Pair { near, far } = Pair::start(&Options::with_volume(1 << 20));
    let here = Driver::start(&near, Node::A1);
    let id = protect(&near, &here, &["db"]);
    fill(&near, "db", 0, 2);
    near.done(&["sync", "protection", &id, "--wait"]);
    let rejected = far.protection(&id).unwrap().far_point.unwrap().number;
    far.done(&["failover", "protection", &id, "--to-point", "1", "--yes"]);
    near.until_protection(&id, |it| it.role == ProtectionRole::Superseded);
    near.done(&["reverse", "protection", &id, "--yes"]);
    let counted = far.until_protection(&id, |it| it.far_point.is_some());
    assert!(counted.far_point.unwrap().number > rejected, "{counted:?}");
    Resource::of_group(&here, &id).make_secondary(true);
}

#[test]
fn a_claim_that_rejoined_too_late_keeps_its_writes_when_the_protection_ends() {
    let Pair { mut near, mut far } = Pair::start(&Options::with_volume(1 << 20));
    let [here, there] = [&near, &far].map(|it| Driver::start(it, Node::A1));
    let id = protect(&near, &here, &["db", "log"]);
    // The first cluster then has received points with both volumes.
    for (from, to) in [(&here, &there), (&there, &here)] {
        Resource::of_group(from, &id).make_secondary(false);
        assert!(!Resource::of_group(to, &id).make_primary());
    }
    modify(&here, &id, &["db"]);
    far.until_protection(&id, |it| it.former_volumes == ["log"]);
    far.kill_at_once(&Node::ALL);
    modify(&here, &id, &["db", "log"]);
    near.until_protection(&id, |it| it.volumes.len() == 2);
    fill(&near, "log", 0, 7);
    near.kill_at_once(&Node::ALL);
    Node::ALL.into_iter().for_each(|it| far.start_node(it));
    wait_until("the peer is back", SOON, || {
        try_create(&there, "other", &["db", "log"]).ok()
    });
    let group = Resource::of_group(&there, &id);
    assert!(group.make_primary());
    return_and_resync(&mut near, &here, &[&id]);
    near.until_protection(&id, |it| it.former_volumes == ["log"]);

    group.delete();
    wait_until("the copies are deleted", SOON, || {
        near.volume("db").is_none().then_some(())
    });
    assert_eq!(filling(&near, "log", 0), 7);
}
