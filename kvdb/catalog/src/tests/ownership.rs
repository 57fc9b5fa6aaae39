//! Take-overs, failovers and hand-overs. Nodes 1 and 4 are at site-a, 2 and 5 at site-b.

use super::*;
use crate::{AttachmentId, Durability, Level, Owner};

fn cluster() -> Cluster {
    let mut cluster = Cluster::with_volume();
    cluster.catalog.level = Level::FOURTH;
    cluster
}

fn attach(node: u32, shared: bool) -> Command {
    Command::Volume(VolumeCommand::Attach {
        volume: DEMO,
        node: NodeId(node),
        shared,
        read_only: false,
        replaces: BTreeSet::new(),
    })
}

fn take_over(node: u32, shared: bool, keeps: Option<AttachmentId>) -> Command {
    Command::Volume(VolumeCommand::TakeOver {
        volume: DEMO,
        node: NodeId(node),
        shared,
        read_only: false,
        keeps,
    })
}

fn hand_over(node: u32, shared: bool) -> Command {
    Command::Volume(VolumeCommand::HandOver {
        volume: DEMO,
        node: NodeId(node),
        shared,
        read_only: false,
    })
}

fn publish(node: u32, shared: bool, owner: &Owner) -> Command {
    Command::Volume(VolumeCommand::PublishFor {
        volume: DEMO,
        node: NodeId(node),
        shared,
        read_only: false,
        owner: owner.clone(),
    })
}

fn kubernetes(id: &str) -> Owner {
    Owner::Kubernetes(id.to_owned())
}

impl Cluster {
    fn holders(&self) -> Vec<u32> {
        self.demo().holders().map(|it| it.0).collect()
    }

    fn attachment_at(&self, node: u32) -> AttachmentId {
        self.demo().attachments[&NodeId(node)].id
    }

    fn detach_at(&mut self, node: u32) {
        let (volume, attachment) = (DEMO, self.attachment_at(node));
        self.done(Command::Volume(VolumeCommand::Detach {
            volume,
            attachment,
        }));
    }

    fn set_site_a(&mut self, state: DomainState) {
        self.catalog.domains.get_mut(&A).unwrap().state = state;
    }
}

#[test]
fn a_shared_take_over_keeps_the_evicted_machine_out_until_it_asks_explicitly() {
    let mut cluster = cluster();
    cluster.done(attach(1, true));
    cluster.done(take_over(2, true, None));
    assert_eq!(cluster.holders(), [2]);
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
    let said = cluster.refused(attach(1, true)).to_string();
    assert!(said.contains("taken over by machine node-2"), "{said}");
    cluster.refused(publish(1, true, &kubernetes("old")));

    // The owner restarts its guest, and then migrates it.
    cluster.detach_at(2);
    cluster.done(attach(2, true));
    cluster.done(attach(5, true));
    cluster.detach_at(2);
    cluster.refused(attach(1, true));

    cluster.done(hand_over(1, true));
    cluster.detach_at(1);
    cluster.done(attach(1, true));
}

#[test]
fn an_evicted_machine_gets_a_free_volume_and_may_share_it_again() {
    let mut cluster = cluster();
    cluster.done(attach(1, true));
    cluster.done(take_over(2, true, None));
    cluster.detach_at(2);
    cluster.done(attach(1, true));
    cluster.done(attach(2, true));
    assert_eq!(cluster.demo().ownership.taken_revision, None);
}

#[test]
fn a_take_over_ends_a_publication_and_can_keep_the_machines_own_device() {
    let mut cluster = cluster();
    cluster.done(publish(1, false, &kubernetes("old")));
    cluster.done(take_over(2, true, None));
    cluster.refused(publish(4, true, &kubernetes("old")));
    cluster.done(attach(5, true));
    let own = cluster.attachment_at(5);
    cluster.refused(take_over(2, true, Some(own)));
    cluster.done(take_over(5, true, Some(own)));
    assert_eq!(
        (cluster.holders(), cluster.attachment_at(5)),
        (vec![5], own)
    );
    cluster.refused(publish(4, true, &kubernetes("old")));
}

#[test]
fn a_cluster_that_was_failed_over_stays_out_on_all_its_nodes() {
    for (old, new) in [
        (kubernetes("old"), kubernetes("new")),
        (Owner::Site(A), Owner::Site(B)),
    ] {
        for is_detached_first in [false, true] {
            let mut cluster = cluster();
            cluster.done(publish(1, true, &old));
            cluster.set_site_a(DomainState::Inactive);
            if is_detached_first {
                cluster.detach_at(1);
            }
            cluster.done(publish(2, true, &new));
            cluster.set_site_a(DomainState::Active);
            for node in [1, 4, 5] {
                cluster.refused(publish(node, true, &old));
            }
            cluster.refused(attach(4, true));
            // The owner may have nodes at both sites.
            cluster.done(publish(4, true, &new));

            // The old cluster gets the volume while the new one restarts its pod.
            cluster.detach_at(2);
            cluster.detach_at(4);
            cluster.done(publish(1, true, &old));
            cluster.refused(publish(2, true, &new));
        }
    }
}

#[test]
fn another_cluster_takes_no_publication_from_a_node_that_forwards() {
    let mut cluster = cluster();
    cluster.done(publish(2, false, &kubernetes("new")));
    let said = cluster
        .refused(publish(1, false, &kubernetes("old")))
        .to_string();
    assert!(said.contains("belongs to Kubernetes cluster new"), "{said}");
    cluster.serve(1);
    cluster.refused(publish(1, false, &kubernetes("old")));
    cluster.done(publish(1, false, &kubernetes("new")));
}

#[test]
fn two_kubernetes_clusters_never_share_a_volume() {
    for joins_a_machine in [false, true] {
        let mut cluster = cluster();
        if joins_a_machine {
            cluster.done(attach(4, true));
        }
        cluster.done(publish(1, true, &kubernetes("one")));
        cluster.refused(publish(2, true, &kubernetes("other")));
    }
}

#[test]
fn only_the_owner_repeats_a_publication() {
    for shared in [false, true] {
        let mut cluster = cluster();
        cluster.done(publish(1, shared, &kubernetes("one")));
        cluster.refused(publish(1, shared, &kubernetes("other")));
        cluster.done(publish(1, shared, &kubernetes("one")));
        cluster.done(take_over(1, true, None));
        cluster.refused(publish(1, true, &kubernetes("one")));
    }
}

#[test]
fn a_hand_over_admits_one_more_machine_and_ends_when_either_leaves() {
    for (leaves, stays) in [(1, 2), (2, 1)] {
        let mut cluster = cluster();
        cluster.done(attach(1, false));
        cluster.refused(hand_over(2, true));
        cluster.done(hand_over(2, false));
        assert_eq!(cluster.demo().unconfirmed_attachment(), None);
        cluster.refused(hand_over(5, false));
        let kept = cluster.attachment_at(stays);
        cluster.detach_at(leaves);
        assert_eq!(cluster.attachment_at(stays), kept);
        assert_eq!(
            cluster.demo().ownership.owner,
            Some(Owner::Machine(NodeId(stays)))
        );
        cluster.refused(attach(leaves, false));
    }
}

#[test]
fn each_hand_over_of_a_flush_volume_needs_its_own_confirmation() {
    let confirm = |attachment| {
        Command::Volume(VolumeCommand::ConfirmHandOver {
            volume: DEMO,
            attachment,
        })
    };
    let mut cluster = cluster();
    cluster
        .catalog
        .volumes
        .get_mut(&DEMO)
        .unwrap()
        .policy
        .durability = Durability::Flush;
    cluster.done(attach(1, false));
    cluster.done(hand_over(2, false));
    let first = cluster.attachment_at(2);
    cluster.done(hand_over(2, false));
    let second = cluster.attachment_at(2);
    cluster.done(confirm(first));
    assert_eq!(cluster.demo().unconfirmed_attachment(), Some(second));
    cluster.done(confirm(second));
    assert_eq!(cluster.demo().unconfirmed_attachment(), None);

    cluster.done(hand_over(2, false));
    cluster.detach_at(1);
    assert_eq!(cluster.demo().unconfirmed_attachment(), None);
}
