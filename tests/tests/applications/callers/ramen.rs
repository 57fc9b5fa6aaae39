//! Regional-DR between regions whose sites have different names. Ramen restores each PersistentVolume unchanged.

use super::region::{Claim, Region, read, until_only, write};
use crate::applications::sites::until;
use crate::csi::replication::Resource;
use crate::csi::requests::{MIB, SOON, delete_volume, fill, filling, strings};
use crate::csi::used::Used;
use isthmus_csi_interface::addons::replication::get_volume_replication_info_response::Status as Health;
use isthmus_csi_interface::addons::volumegroup::controller_client::ControllerClient;
use isthmus_csi_interface::addons::volumegroup::*;
use test_kubernetes::Kubernetes;
use tests::cluster::Options;
use tests::csi::{self, Driver};
use tests::host::page;
use tests::pair::Pair;
use tests::patience::wait_until;
use tests::{Node, scratch, tool};

/// A VolumeGroupReplication in one Kubernetes cluster.
struct Group<'a> {
    driver: &'a Driver,
    id: String,
}

impl<'a> Group<'a> {
    fn create(driver: &'a Driver, name: &str, volumes: &[&str]) -> Group<'a> {
        let request = CreateVolumeGroupRequest {
            name: name.to_owned(),
            volume_ids: strings(volumes),
        };
        let created =
            driver.done(ControllerClient::new(driver.channel()).create_volume_group(request));
        let id = created.volume_group.unwrap().volume_group_id;
        Group { driver, id }
    }

    fn replication(&self) -> Resource<'a> {
        Resource::of_group(self.driver, &self.id)
    }

    fn set(&self, volumes: &[&str]) {
        self.try_set(volumes).unwrap();
    }

    fn try_set(&self, volumes: &[&str]) -> Result<(), tonic::Status> {
        let request = ModifyVolumeGroupMembershipRequest {
            volume_group_id: self.id.clone(),
            volume_ids: strings(volumes),
        };
        let mut client = ControllerClient::new(self.driver.channel());
        self.driver
            .run(client.modify_volume_group_membership(request))
            .map(drop)
    }

    fn delete(self) {
        self.replication().delete();
        self.set(&[]);
        let request = DeleteVolumeGroupRequest {
            volume_group_id: self.id,
        };
        self.driver
            .done(ControllerClient::new(self.driver.channel()).delete_volume_group(request));
    }
}

fn provision(driver: &Driver, name: &str) -> Claim {
    let capability = csi::mounted("ext4");
    let request = Region::request(name, &capability, 16 * MIB, &[], None);
    let volume = driver
        .done(driver.controller().create_volume(request))
        .volume
        .unwrap();
    Claim { volume, capability }
}

#[test]
fn an_application_is_protected_again_runs_in_the_other_region_and_leaves_nothing() {
    let Pair { near, far } = Pair::start_in_regions(&Options::with_volume(1 << 20));
    let kubernetes = Kubernetes::start_with_scheduler();
    let (here, there) = (
        Driver::start(&near, Node::A1),
        Region::start(&far, &kubernetes),
    );
    let [db, mut old] = ["db", "old"].map(|it| provision(&here, it));
    // Version 0.3 named only the sites.
    let names_a_site = |it: &isthmus_csi_interface::v1::Topology| {
        it.segments.contains_key("topology.csi.isthmus.dev/domain")
    };
    old.volume.accessible_topology.retain(names_a_site);
    for id in ["db", "old"] {
        let used = Used::new(&near, Node::A1, id, db.capability.clone());
        used.up(&here);
        write(&used, id);
        used.down(&here);
    }
    let first = Group::create(&here, "first", &["db", "old"]);
    first.replication().make_primary();
    first.replication().until_protected();
    first.delete();
    let second = Group::create(&here, "second", &["db", "old"]);
    second.replication().make_primary();
    second.replication().until_protected();

    second.replication().make_secondary(false);
    second.delete();
    ["db", "old"]
        .into_iter()
        .for_each(|it| delete_volume(&here, it));
    let moved = Group::create(&there.driver, "third", &["db", "old"]);
    assert!(!moved.replication().make_primary());
    there.apply(&old);
    let db = there.run(&far, &db);
    until(|| {
        let status = there.pod("old")["status"].to_string();
        status.contains("node affinity").then_some(()).ok_or(status)
    });
    let folder = scratch::folder(false);
    let steps = format!(
        "cd {}; export KUBECACHEDIR=cache KUBECONFIG={} PATH={}:$PATH PV=old; {}",
        folder.path().display(),
        kubernetes.direct_kubeconfig().display(),
        test_kubernetes::programs().display(),
        page("kubernetes/ramen", "affinity")
    );
    tool::run("bash", &["-ec", &steps]);
    let old = there.start_pod(&far, &old);
    assert_eq!([read(&db), read(&old)], ["db", "old"]);
    moved.replication().until_protected();

    moved.delete();
    [db, old].iter().for_each(|it| there.delete(it));
    until_only(&far, &[]);
    until_only(&near, &["demo"]);
}

#[test]
fn a_claim_without_a_point_is_reported_after_a_failover_and_keeps_its_only_copy() {
    let Pair { mut near, mut far } = Pair::start_in_regions(&Options::with_volume(1 << 20));
    let kubernetes = Kubernetes::start_with_scheduler();
    let (here, there) = (
        Driver::start(&near, Node::A1),
        Region::start(&far, &kubernetes),
    );
    let db = provision(&here, "db");
    let used = Used::new(&near, Node::A1, "db", db.capability.clone());
    used.up(&here);
    write(&used, "rows");
    used.down(&here);
    let group = Group::create(&here, "first", &["db"]);
    group.replication().make_primary();
    group.replication().until_protected();

    far.kill_at_once(&Node::ALL);
    provision(&here, "young");
    fill(&near, "young", 0, 7);
    group.set(&["db", "young"]);
    let info = group.replication().info().unwrap();
    assert_eq!(
        (info.status(), info.last_sync_time),
        (Health::Degraded, None)
    );
    near.kill_at_once(&Node::ALL);
    Node::ALL.into_iter().for_each(|node| far.start_node(node));
    far.until_done(&["get", "nodes"], SOON);
    far.until_in_sync(SOON);
    let moved = Group::create(&there.driver, "second", &["db", "young"]);
    assert!(moved.replication().make_primary());

    Node::ALL.into_iter().for_each(|node| near.start_node(node));
    near.until_protection(&group.id, |it| !it.serves);
    group.replication().make_secondary(true);
    group.delete();
    ["db", "young"]
        .into_iter()
        .for_each(|it| delete_volume(&here, it));
    provision(&there.driver, "later");
    moved.set(&["db", "young", "later"]);
    far.done(&["sync", "protection", &moved.id, "--wait"]);
    assert!(near.volume("later").is_some());
    until(|| {
        let info = moved.replication().info().unwrap();
        assert_eq!(info.last_sync_time, None);
        assert_ne!(info.status(), Health::Healthy);
        info.status_message
            .contains("volume young")
            .then_some(())
            .ok_or(info.status_message)
    });
    moved.set(&["db", "later"]);
    moved.replication().until_protected();
    let db = there.run(&far, &db);
    assert_eq!(read(&db), "rows");

    moved.delete();
    there.delete(&db);
    delete_volume(&there.driver, "later");
    until_only(&far, &[]);
    until_only(&near, &["demo", "young"]);
    assert_eq!(filling(&near, "young", 0), 7);
}

#[test]
fn changes_that_a_failover_interrupts_leave_one_writer_and_spare_other_claims() {
    let Pair { mut near, mut far } = Pair::start_in_regions(&Options::with_volume(1 << 20));
    let (here, there) = (
        Driver::start(&near, Node::A1),
        Driver::start(&far, Node::A1),
    );
    for name in ["db", "left", "shop"] {
        provision(&here, name);
    }
    let group = Group::create(&here, "db", &["db", "left"]);
    let ended = Group::create(&here, "shop", &["shop"]);
    for group in [&group, &ended] {
        group.replication().make_primary();
        group.replication().until_protected();
    }
    group.try_set(&["db", "left", "shop"]).unwrap_err();
    let info = group.replication().info().unwrap();
    assert_eq!(
        (info.status(), info.last_sync_time),
        (Health::Degraded, None)
    );
    assert!(info.status_message.contains("volume shop belongs to"));
    group.set(&["db", "left"]);
    group.replication().until_protected();

    // The peer never learns that the claim has left.
    far.kill_at_once(&Node::ALL);
    group.set(&["db"]);
    let has_left = || near.volume("left")?.protection.is_none().then_some(());
    wait_until("the claim has left", SOON, has_left);
    fill(&near, "left", 0, 9);
    near.kill_at_once(&Node::ALL);
    Node::ALL.into_iter().for_each(|node| far.start_node(node));
    far.until_done(&["get", "nodes"], SOON);
    far.until_in_sync(SOON);
    let moved = Group::create(&there, "db-moved", &["db"]);
    assert!(moved.replication().make_primary());
    let unprotected = Group::create(&there, "shop-moved", &["shop"]);
    assert!(unprotected.replication().make_primary());
    unprotected.delete();

    Node::ALL.into_iter().for_each(|node| near.start_node(node));
    for group in [&group, &ended] {
        near.until_protection(&group.id, |it| !it.serves);
    }
    ended.replication().demote().unwrap();
    ended.delete();
    delete_volume(&here, "shop");
    group.replication().make_secondary(true);
    moved.replication().until_protected();
    group.delete();
    moved.delete();
    until_only(&near, &["demo", "left"]);
    assert_eq!(filling(&near, "left", 0), 9);
}
