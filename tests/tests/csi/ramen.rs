//! Ramen's Regional-DR against two clusters. The tests change the state of a [`Resource`] in Ramen's order.

use crate::csi::replication::Resource;
use crate::csi::requests::{MIB, SOON, delete_volume, fill, filling, strings};
use crate::csi::used::Used;
use isthmus_api::{PeerList, ProtectionRole};
use isthmus_csi_interface::addons::volumegroup::{
    self, CreateVolumeGroupRequest, DeleteVolumeGroupRequest, ModifyVolumeGroupMembershipRequest,
};
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::pair::Pair;
use tests::patience::wait_until;
use tonic::{Code, Status};

fn code<T: std::fmt::Debug>(result: Result<T, Status>) -> Code {
    result.unwrap_err().code()
}

fn drivers(clusters: [&Cluster; 2]) -> [Driver; 2] {
    clusters.map(|it| Driver::start(it, Node::A1))
}

fn until_gone(cluster: &Cluster, name: &str) {
    wait_until("the protection and its copy are deleted", SOON, || {
        (cluster.protection(name).is_none() && cluster.volume(name).is_none()).then_some(())
    });
}

#[test]
fn a_volume_is_deployed_failed_over_and_relocated_back() {
    let Pair { mut near, far } = Pair::start(&Options::with_volume(1 << 20));
    let drivers = drivers([&near, &far]);
    let [here, there] = drivers.each_ref().map(|it| Resource::of_volume(it, "demo"));
    assert_eq!(code(here.demote()), Code::FailedPrecondition);
    assert_eq!(code(there.demote()), Code::NotFound);
    fill(&near, "demo", 0, 1);
    assert!(!here.make_primary());
    here.until_protected();
    assert_eq!(code(here.resync(true)), Code::FailedPrecondition);
    assert_eq!(code(there.info()), Code::FailedPrecondition);

    near.done(&["sync", "protection", "demo", "--wait"]);
    fill(&near, "demo", 1, 2);
    near.kill_at_once(&Node::ALL);
    assert!(there.make_primary());
    assert_eq!([0, 1].map(|it| filling(&far, "demo", it)), [1, 0]);
    fill(&far, "demo", 2, 3);

    Node::ALL.into_iter().for_each(|node| near.start_node(node));
    near.until_protection("demo", |it| it.role == ProtectionRole::Superseded);
    assert_eq!(
        code(here.promote(true)),
        Code::FailedPrecondition,
        "a late call takes nothing back"
    );
    assert_eq!(code(here.resync(false)), Code::FailedPrecondition);
    here.make_secondary(true);
    assert!(near.protection("demo").unwrap().kept_snapshot.is_some());
    here.delete();
    delete_volume(&drivers[0], "demo");
    there.until_protected();

    let used = Used::new(&far, Node::A1, "demo", csi::block());
    drivers[1].done(
        drivers[1]
            .controller()
            .controller_publish_volume(used.publishing()),
    );
    fill(&far, "demo", 3, 4);
    assert_eq!(
        code(there.demote()),
        Code::FailedPrecondition,
        "it is in use"
    );
    used.down(&drivers[1]);
    there.make_secondary(false);
    assert!(!there.make_primary(), "a relocation can be called off");
    fill(&far, "demo", 4, 5);
    there.make_secondary(false);
    assert!(!here.make_primary());
    assert_eq!(
        [0, 1, 2, 3, 4].map(|it| filling(&near, "demo", it)),
        [1, 0, 3, 4, 5]
    );
    there.delete();
    delete_volume(&drivers[1], "demo");
    here.until_protected();

    // Protection that is turned off and on begins with a new copy.
    here.delete();
    until_gone(&far, "demo");
    fill(&near, "demo", 5, 6);
    assert!(!here.make_primary());
    here.make_secondary(false);

    // The demoted end is lost before it can hand over. It has no writes of its own, so it follows by itself.
    near.kill_at_once(&Node::ALL);
    wait_until("the peer counts as lost", SOON, || {
        far.get::<PeerList>(&["get", "peers"])?.items[0].unreachable_since_ms
    });
    assert!(there.make_primary());
    assert_eq!(filling(&far, "demo", 5), 6);
    Node::ALL.into_iter().for_each(|node| near.start_node(node));
    near.until_protection("demo", |it| it.role == ProtectionRole::Receiver);
    there.until_protected();
    there.delete();
    until_gone(&near, "demo");
}

#[test]
fn a_group_gains_a_volume_and_is_relocated_under_another_name() {
    let Pair { near, far } = Pair::start(&Options::with_volume(1 << 20));
    let [a, b] = drivers([&near, &far]);
    let client =
        |driver: &Driver| volumegroup::controller_client::ControllerClient::new(driver.channel());
    let creation = |name: &str, volumes: &[&str]| CreateVolumeGroupRequest {
        name: name.to_owned(),
        volume_ids: strings(volumes),
    };
    let create = |driver: &Driver, name, volumes| {
        driver
            .done(client(driver).create_volume_group(creation(name, volumes)))
            .volume_group
            .unwrap()
            .volume_group_id
    };
    let id = create(
        &a,
        "vgrcontent-6f0c3f5e-7f8e-4c7b-9d44-0f2f0b5d4b6a",
        &["demo"],
    );
    let modify = |driver: &Driver, volumes: &[&str]| {
        let request = ModifyVolumeGroupMembershipRequest {
            volume_group_id: id.clone(),
            volume_ids: strings(volumes),
        };
        driver
            .done(client(driver).modify_volume_group_membership(request))
            .volume_group
            .unwrap()
            .volumes
            .len()
    };
    let deletion = DeleteVolumeGroupRequest {
        volume_group_id: id.clone(),
    };
    a.refused(
        Code::FailedPrecondition,
        client(&a).create_volume_group(creation("second", &["demo"])),
    );
    let [here, there] = [&a, &b].map(|it| Resource::of_group(it, &id));
    assert!(!here.make_primary());
    here.until_protected();
    assert_eq!(
        code(Resource::of_volume(&a, "demo").demote()),
        Code::FailedPrecondition
    );
    a.refused(
        Code::FailedPrecondition,
        client(&a).delete_volume_group(deletion.clone()),
    );

    // The demotion follows at once, so it must not miss the new volume.
    Used::new(&near, Node::A1, "log", csi::block()).create(&a, MIB);
    fill(&near, "log", 0, 7);
    assert_eq!(modify(&a, &["demo", "log"]), 2);
    here.make_secondary(false);
    Used::new(&near, Node::A1, "late", csi::block()).create(&a, MIB);
    let late = ModifyVolumeGroupMembershipRequest {
        volume_group_id: id.clone(),
        volume_ids: strings(&["demo", "log", "late"]),
    };
    a.refused(
        Code::FailedPrecondition,
        client(&a).modify_volume_group_membership(late),
    );
    here.delete();
    assert_eq!(
        modify(&a, &[]),
        2,
        "the clean-up at a secondary changes nothing"
    );
    a.done(client(&a).delete_volume_group(deletion.clone()));

    assert_eq!(create(&b, "vgrcontent-other", &["log", "demo"]), id);
    assert!(!there.make_primary());
    assert_eq!(filling(&far, "log", 0), 7);
    there.until_protected();
    assert_eq!(far.protection(&id).unwrap().volumes.len(), 2);
    there.delete();
    b.done(client(&b).delete_volume_group(deletion));
    assert!(far.volume("log").unwrap().labels.is_empty());
}

#[test]
fn an_application_that_is_deleted_during_its_relocation_keeps_its_data_and_is_reported() {
    let Pair { near, far } = Pair::start(&Options::with_volume(1 << 20));
    let driver = Driver::start(&near, Node::A1);
    let here = Resource::of_volume(&driver, "demo");
    fill(&near, "demo", 0, 1);
    assert!(!here.make_primary());
    here.make_secondary(false);
    // Ramen makes the same calls at the old primary when the peer is about to be promoted.
    here.delete();
    delete_volume(&driver, "demo");
    let said = wait_until("status reports it", SOON, || {
        Some(near.domain_ctl(&["status", "--check"])).filter(|it| it.code == Some(2))
    });
    assert!(said.out.contains("has not been promoted"), "{said:?}");

    near.done(&["relocate", "protection", "demo", "--cancel"]);
    assert_eq!(filling(&near, "demo", 0), 1);
    near.done(&["delete", "protection", "demo", "--delete-copies"]);
    until_gone(&far, "demo");
}
