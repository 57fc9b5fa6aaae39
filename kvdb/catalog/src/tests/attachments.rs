//! Who has a volume as a block device.

use super::*;
use crate::{AttachmentId, AttachmentState, Level};

fn upgraded() -> Cluster {
    let mut cluster = Cluster::with_volume();
    cluster.refused(attach(1, false, &[]));
    cluster.done(levels::raise(levels::reports()));
    cluster
}

fn attach(node: u32, shared: bool, replaces: &[AttachmentId]) -> Command {
    Command::Volume(VolumeCommand::Attach {
        volume: DEMO,
        node: NodeId(node),
        shared,
        read_only: false,
        replaces: replaces.iter().copied().collect(),
    })
}

fn detach(attachment: AttachmentId) -> Command {
    Command::Volume(VolumeCommand::Detach {
        volume: DEMO,
        attachment,
    })
}

fn id_at(cluster: &Cluster, node: u32) -> AttachmentId {
    cluster.demo().attachments[&NodeId(node)].id
}

fn state(catalog: &Catalog, id: AttachmentId) -> AttachmentState {
    catalog.attachment(catalog.volumes.get(&DEMO), id)
}

#[test]
fn attachments_stand_side_by_side_only_if_all_are_shared() {
    for (first, second) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut cluster = upgraded();
        cluster.done(attach(1, first, &[]));
        let answer = cluster.apply(attach(3, second, &[]));
        assert_eq!(answer == Answer::Done, first && second, "{answer:?}");
        let bytes = cluster.catalog.encode().unwrap();
        assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
    }
}

#[test]
fn an_attachment_that_was_replaced_has_ended_and_ends_no_other() {
    let mut cluster = upgraded();
    let before = cluster.catalog.clone();
    cluster.done(attach(1, false, &[]));
    let first = id_at(&cluster, 1);
    assert_eq!(state(&before, first), AttachmentState::Unheard);
    cluster.done(attach(1, false, &[]));
    assert_eq!(state(&cluster.catalog, first), AttachmentState::Ended);
    cluster.done(detach(first));
    cluster.refused(attach(2, false, &[first]));
    let second = id_at(&cluster, 1);
    cluster.done(attach(2, false, &[second]));
    assert_eq!(state(&cluster.catalog, second), AttachmentState::Ended);
}

#[test]
fn what_is_attached_is_neither_published_nor_deleted_and_keeps_its_node() {
    let publish = Command::Volume(VolumeCommand::Publish {
        volume: DEMO,
        node: NodeId(1),
        read_only: false,
    });
    let delete = Command::Volume(VolumeCommand::Delete {
        volume: DEMO,
        idle: None,
    });
    let remove = Command::Node(NodeCommand::Remove { node: NodeId(3) });
    let mut cluster = upgraded();
    cluster.done(attach(3, true, &[]));
    for command in [publish.clone(), delete, remove] {
        assert!(matches!(cluster.refused(command), Refusal::Attached { .. }));
    }
    cluster.done(detach(id_at(&cluster, 3)));
    cluster.done(publish);
    assert!(matches!(
        cluster.refused(attach(1, false, &[])),
        Refusal::Published { .. }
    ));
}

#[test]
fn a_failover_ends_an_attachment_only_if_it_loses_writes() {
    for loses in [false, true] {
        let mut cluster = upgraded();
        cluster.done(attach(1, false, &[]));
        cluster.serve(1);
        if loses {
            cluster.done(cluster.shrink(1, &[2]));
        }
        cluster.done(Command::Domain(DomainCommand::Deactivate {
            domain: A,
            answering: nodes(&[2, 3]),
            accepted_loss: Some(Newest::new()),
            name: None,
        }));
        assert_eq!(cluster.demo().attachments.is_empty(), loses);
    }
}

#[test]
fn lost_writes_renew_a_publication_from_the_third_level_on() {
    for (level, loses) in [
        (Level::SECOND, true),
        (Level::THIRD, false),
        (Level::THIRD, true),
    ] {
        let mut cluster = upgraded();
        cluster.catalog.level = level;
        cluster.done(Command::Volume(VolumeCommand::Publish {
            volume: DEMO,
            node: NodeId(1),
            read_only: false,
        }));
        let before = cluster.demo().published.unwrap();
        cluster.serve(1);
        if loses {
            cluster.done(cluster.shrink(1, &[2]));
        }
        cluster.done(Command::Domain(DomainCommand::Deactivate {
            domain: A,
            answering: nodes(&[2, 3]),
            accepted_loss: Some(Newest::new()),
            name: None,
        }));
        let after = cluster.demo().published.unwrap();
        assert_eq!(after.node, before.node);
        assert_eq!(after != before, loses && level == Level::THIRD);
    }
}

#[test]
fn sharing_again_keeps_the_attachment_and_ends_those_of_a_deactivated_site() {
    let share = |node| {
        Command::Volume(VolumeCommand::Share {
            volume: DEMO,
            node: NodeId(node),
            read_only: false,
        })
    };
    let mut cluster = Cluster::with_volume();
    cluster.refused(share(1));
    cluster.raise_to_third();
    cluster.done(share(1));
    cluster.done(share(2));
    let [first, second] = [1, 2].map(|node| id_at(&cluster, node));
    cluster.done(share(2));
    assert_eq!([1, 2].map(|node| id_at(&cluster, node)), [first, second]);

    cluster.done(Cluster::deactivate(A, &[2, 3]));
    cluster.refused(share(1));
    cluster.done(share(2));
    assert_eq!(state(&cluster.catalog, first), AttachmentState::Ended);
    assert_eq!(id_at(&cluster, 2), second);
}
