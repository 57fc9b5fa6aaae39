use super::*;

fn all_started() -> Cluster {
    let mut cluster = Cluster::with_volume();
    cluster.done(started(4, 4, 1));
    cluster.done(started(5, 5, 1));
    cluster
}

#[test]
fn with_all_domains_active_one_node_of_each_votes() {
    let catalog = all_started().catalog;
    assert_eq!(
        catalog.voters(&nodes(&[1, 2, 3, 4, 5]), &nodes(&[])),
        nodes(&[1, 2, 3])
    );
}

#[test]
fn a_reachable_voter_keeps_its_vote_and_an_unreachable_one_hands_it_over_within_its_domain() {
    let catalog = all_started().catalog;
    assert_eq!(
        catalog.voters(&nodes(&[1, 2, 3, 4, 5]), &nodes(&[4, 2, 3])),
        nodes(&[2, 3, 4])
    );
    assert_eq!(
        catalog.voters(&nodes(&[1, 2, 3, 5]), &nodes(&[4, 2, 3])),
        nodes(&[1, 2, 3])
    );
    assert_eq!(
        catalog.voters(&nodes(&[1, 2, 4, 5]), &nodes(&[1, 2, 3])),
        nodes(&[1, 2, 3]),
        "the witness is the only one there"
    );
}

#[test]
fn with_one_site_left_its_one_node_holds_all_votes() {
    let mut cluster = Cluster::with_volume();
    cluster.done(Cluster::deactivate(A, &[2, 3]));
    assert_eq!(
        cluster.catalog.voters(&nodes(&[2, 3]), &nodes(&[1, 2, 3])),
        nodes(&[2])
    );
}

#[test]
fn with_two_nodes_left_the_witness_keeps_its_vote() {
    let mut cluster = all_started();
    cluster.done(Cluster::deactivate(A, &[2, 3, 5]));
    assert_eq!(
        cluster
            .catalog
            .voters(&nodes(&[2, 3, 5]), &nodes(&[1, 2, 3])),
        nodes(&[2, 3, 5])
    );
    assert_eq!(
        cluster.catalog.voters(&nodes(&[3, 5]), &nodes(&[1, 2, 3])),
        nodes(&[5]),
        "one of them does not answer"
    );
}

#[test]
fn without_the_witness_both_sites_vote() {
    let mut cluster = Cluster::with_volume();
    cluster.done(Cluster::deactivate(WITNESS, &[1, 2]));
    assert_eq!(
        cluster
            .catalog
            .voters(&nodes(&[1, 2, 3]), &nodes(&[1, 2, 3])),
        nodes(&[1, 2])
    );
}

#[test]
fn a_domain_that_is_being_activated_votes_once_a_node_of_it_is_reachable() {
    let mut cluster = Cluster::with_volume();
    cluster.done(Cluster::deactivate(A, &[2, 3]));
    cluster.done(Command::Domain(DomainCommand::Deactivated {
        domain: A,
        proof: String::new(),
    }));
    cluster.done(Command::Domain(DomainCommand::Activate {
        domain: A,
        name: None,
    }));
    assert_eq!(
        cluster.catalog.voters(&nodes(&[2, 3]), &nodes(&[2])),
        nodes(&[2])
    );
    assert_eq!(
        cluster.catalog.voters(&nodes(&[1, 2, 3]), &nodes(&[2])),
        nodes(&[1, 2, 3])
    );
}

#[test]
fn nodes_that_have_not_registered_do_not_vote() {
    let mut cluster = Cluster {
        catalog: Catalog::default(),
        requests: 0,
    };
    cluster.done(form());
    assert_eq!(
        cluster.catalog.voters(&nodes(&[1, 2, 3]), &nodes(&[1])),
        nodes(&[1]),
        "nobody fits: the current ones stay"
    );
    cluster.done(started(1, 1, 1));
    cluster.done(started(2, 2, 1));
    assert_eq!(
        cluster.catalog.voters(&nodes(&[1, 2, 3]), &nodes(&[1])),
        nodes(&[1, 2])
    );
}

#[test]
fn nothing_is_deactivated_that_would_leave_kvdb_without_a_majority() {
    let mut cluster = Cluster::with_volume();
    let without_witness = |answering: &[u32]| {
        Command::Domain(DomainCommand::Deactivate {
            domain: WITNESS,
            answering: nodes(answering),
            accepted_loss: None,
            name: None,
        })
    };
    let refusal = cluster.refused(without_witness(&[1, 3])).to_string();
    assert!(refusal.contains("start node-2 first"), "{refusal}");
    // Not even where the loss of data is accepted: nobody could take it back.
    let without_a = |accept_data_loss: bool| {
        Command::Domain(DomainCommand::Deactivate {
            domain: A,
            answering: nodes(&[1, 3]),
            accepted_loss: accept_data_loss.then(Newest::new),
            name: None,
        })
    };
    let refusal = cluster.refused(without_a(false));
    assert!(matches!(refusal, Refusal::WouldLose { .. }), "{refusal}");
    let refusal = cluster.refused(without_a(true));
    assert!(
        matches!(refusal, Refusal::WouldStopKvdb { .. }),
        "{refusal}"
    );
    cluster.done(without_witness(&[1, 2, 3]));
}
