use super::*;

fn fence(node: u32) -> Command {
    Command::Node(NodeCommand::Fence { node: NodeId(node) })
}

fn name(node: u32) -> Command {
    Command::Replica(ReplicaCommand::Name {
        volume: DEMO,
        replica: replica(node),
    })
}

#[test]
fn a_node_that_was_declared_off_is_in_no_set_before_it_was_started_anew() {
    let mut cluster = Cluster::with_volume();
    cluster.serve(1);
    let before = cluster.epoch();
    cluster.done(fence(2));
    assert!(cluster.epoch() > before);
    assert_eq!(cluster.demo().in_sync, replicas(&[1]));
    assert_eq!(
        cluster.demo().primary,
        Some(replica(1)),
        "who serves goes on"
    );
    // The process that was declared off runs all the same, and says so.
    cluster.done(started(2, 2, 1));
    let refusal = cluster.refused(cluster.grow(1, replica(2)));
    assert!(matches!(refusal, Refusal::NotInSync(_)), "{refusal}");
    cluster.done(started(2, 2, 2));
    cluster.done(cluster.grow(1, replica(2)));
    assert_eq!(cluster.demo().in_sync, replicas(&[1, 2]));
}

#[test]
fn a_primary_that_was_declared_off_is_followed_by_who_waits_out_its_own_promise() {
    let mut cluster = Cluster::with_volume();
    cluster.serve(1);
    cluster.done(fence(1));
    assert_eq!(cluster.demo().primary, None);
    assert_eq!(cluster.demo().handover, crate::Handover::Taken);
    assert!(cluster.demo().granted_set.contains(&replica(2)));
    cluster.serve(2);
    let refusal = cluster.refused(fence(9));
    assert!(matches!(refusal, Refusal::UnknownNode(_)), "{refusal}");
}

#[test]
fn a_volume_whose_loss_was_accepted_need_not_wait_for_a_member_that_is_off_for_good() {
    let mut cluster = Cluster::with_volume();
    cluster.done(started(5, 5, 1));
    cluster.serve(1);
    cluster.done(Command::Replica(ReplicaCommand::Add {
        volume: DEMO,
        node: NodeId(5),
    }));
    cluster.done(cluster.grow(1, replica(5)));
    cluster.done(cluster.shrink(1, &[5]));
    // 1 and 2 are gone. Only 2 could know that 1 serves no more, or 1 that 2 does not.
    cluster.done(Command::Domain(DomainCommand::Deactivate {
        domain: A,
        answering: nodes(&[3, 5]),
        accepted_loss: Some(Newest::new()),
        name: None,
    }));
    assert_eq!(cluster.demo().in_sync, replicas(&[2]));
    let refusal = cluster.refused(name(5));
    assert!(matches!(refusal, Refusal::Proven(_)), "{refusal}");
    cluster.done(fence(2));
    let refusal = cluster.refused(cluster.promote(2));
    assert!(matches!(refusal, Refusal::Unproven(_)), "{refusal}");
    let refusal = cluster.refused(name(5)).to_string();
    assert!(refusal.contains("node-1 may still serve"), "{refusal}");
    cluster.done(Command::Domain(DomainCommand::Deactivated {
        domain: A,
        proof: "its time is over".to_owned(),
    }));
    cluster.done(name(5));
    cluster.serve(5);
    // What was declared off comes back, and is copied over.
    cluster.done(started(2, 2, 2));
    cluster.done(cluster.grow(5, replica(2)));
}

#[test]
fn the_only_member_counts_again_once_it_was_started_anew() {
    let mut cluster = Cluster::with_volume();
    cluster.serve(1);
    cluster.done(cluster.shrink(1, &[2]));
    cluster.done(fence(1));
    let refusal = cluster.refused(cluster.promote(1));
    assert!(matches!(refusal, Refusal::Unproven(_)), "{refusal}");
    let refusal = cluster.refused(name(1));
    assert!(matches!(refusal, Refusal::NotInSync(_)), "{refusal}");
    cluster.done(started(1, 1, 2));
    cluster.serve(1);
}

#[test]
fn a_new_volume_does_not_count_on_a_node_that_was_declared_off() {
    let mut cluster = Cluster::new();
    cluster.done(fence(2));
    cluster.done(create("demo"));
    assert_eq!(cluster.demo().in_sync, replicas(&[1]));
    cluster.done(started(5, 5, 1));
    let Answer::Volume(beside) = cluster.done(create("beside")) else {
        panic!("a volume has a number")
    };
    assert_eq!(cluster.catalog.volumes[&beside].in_sync, replicas(&[1, 5]));
}
