//! Join tokens.

use super::*;
use crate::{
    AccessCommand, Credential, CredentialKind, Fingerprint, JoinCommand, JoinRights, Joiner,
};

const TOKEN: Fingerprint = Fingerprint([1; 32]);
const EXPIRES_MS: u64 = 1000;

fn invite(
    token: Fingerprint,
    domain: DomainId,
    is_diskless: bool,
    uses_left: Option<u32>,
) -> Command {
    let credential = Credential {
        holder: "join".to_owned(),
        kind: CredentialKind::Token,
        role: None,
        volumes: Vec::new(),
        networks: Vec::new(),
        created_ms: 0,
        expires_ms: EXPIRES_MS,
        revoked_ms: None,
    };
    JoinCommand::Invite(
        token,
        credential,
        JoinRights {
            domain,
            is_diskless,
            uses_left,
        },
    )
    .into()
}

fn join(node: u32, name: &str, attempt: u8) -> Command {
    Command::from(JoinCommand::Join(Joiner {
        token: TOKEN,
        attempt: Fingerprint([attempt; 32]),
        node: NodeId(node),
        name: name.to_owned(),
        peer_address: "10.0.2.11:9540".to_owned(),
        api_address: "127.0.0.1:9440".to_owned(),
        nbd_address: None,
        labels: [("tier".to_owned(), "nvme".to_owned())].into(),
    }))
}

fn invited(uses: u32) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.refused(invite(TOKEN, B, false, Some(uses)));
    cluster.catalog.level = Level::FOURTH;
    cluster.done(invite(TOKEN, B, false, Some(uses)));
    cluster
}

#[test]
fn a_token_adds_as_many_nodes_as_it_has_uses_at_its_own_site() {
    let mut cluster = invited(2);
    cluster.done(join(10, "b3", 1));
    cluster.done(join(11, "b4", 2));
    assert!(
        cluster
            .refused(join(12, "b5", 3))
            .to_string()
            .contains("used up")
    );
    let node = &cluster.catalog.nodes[&NodeId(11)];
    assert_eq!(
        (node.domain, node.is_diskless, &*node.labels["tier"]),
        (B, false, "nvme")
    );
    assert!(
        cluster
            .catalog
            .audit
            .back()
            .unwrap()
            .what
            .contains(&TOKEN.to_string())
    );
    assert_eq!(
        Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap(),
        cluster.catalog
    );
}

#[test]
fn only_a_token_for_diskless_nodes_is_unlimited() {
    let mut cluster = invited(1);
    let other = Fingerprint([2; 32]);
    for (domain, is_diskless, uses) in [
        (B, false, None),
        (WITNESS, false, None),
        (WITNESS, true, None),
        (B, true, Some(0)),
    ] {
        cluster.refused(invite(other, domain, is_diskless, uses));
    }
    cluster.done(invite(other, B, true, None));
}

#[test]
fn a_token_never_claims_a_node_and_an_attempt_is_repeated_only_until_the_first_start() {
    let mut cluster = invited(2);
    // Node 5 is at this site, and has never started.
    let name = cluster.catalog.node_name(NodeId(5));
    for (node, name) in [(5, &*name), (10, &name), (5, "b3")] {
        cluster.refused(join(node, name, 1));
    }
    cluster.done(join(10, "b3", 1));
    cluster.refused(join(10, "b3", 2));
    let said = cluster.refused(join(10, "b4", 1)).to_string();
    assert!(said.contains("repeat with --name b3"), "{said}");
    cluster.done(join(10, "b3", 1));
    assert_eq!(cluster.catalog.joining.tokens[&TOKEN].uses_left, Some(1));
    cluster
        .catalog
        .nodes
        .get_mut(&NodeId(10))
        .unwrap()
        .incarnation = Some(Incarnation(10));
    cluster.refused(join(10, "b3", 1));
}

#[test]
fn nobody_joins_after_an_expiry_or_a_revocation_or_during_a_rotation() {
    for command in [
        AccessCommand::AgreeOnTime { at_ms: EXPIRES_MS },
        AccessCommand::Revoke {
            holder: "join".to_owned(),
            only: None,
        },
        AccessCommand::BeginRotation {
            authority: "new".to_owned(),
        },
    ] {
        let mut cluster = invited(2);
        cluster.done(join(10, "b3", 1));
        cluster.done(Command::Access(command));
        cluster.refused(join(10, "b3", 1));
        cluster.refused(join(11, "b4", 2));
    }
}

#[test]
fn a_restore_of_kvdb_revokes_all_tokens() {
    let mut cluster = invited(1);
    let saved = cluster.catalog.clone();
    cluster.done(join(10, "b3", 1));
    let held = &cluster.catalog;
    let (restored, _) = saved
        .restored_over(held, held.cluster_id, &held.lineage)
        .unwrap();
    assert!(restored.access.credentials[&TOKEN].revoked_ms.is_some());
}

#[test]
fn a_token_does_not_outlast_its_authority() {
    use crate::RotationStep::{Done, Reissuing, Retiring};
    let mut cluster = invited(1);
    let authority = "new".to_owned();
    cluster.done(Command::Access(AccessCommand::BeginRotation { authority }));
    for to in [Reissuing, Retiring, Done] {
        cluster.done(Command::Access(AccessCommand::AdvanceRotation {
            number: 1,
            to,
        }));
    }
    assert!(
        cluster
            .refused(join(10, "b3", 1))
            .to_string()
            .contains("revoked")
    );
}

#[test]
fn a_renewal_drops_its_dead_predecessors() {
    let mut cluster = invited(1);
    cluster.done(Command::Access(AccessCommand::AgreeOnTime {
        at_ms: EXPIRES_MS,
    }));
    cluster.done(invite(Fingerprint([2; 32]), B, true, None));
    let catalog = &cluster.catalog;
    assert_eq!(
        (
            catalog.access.credentials.len(),
            catalog.joining.tokens.len()
        ),
        (1, 1)
    );
}
