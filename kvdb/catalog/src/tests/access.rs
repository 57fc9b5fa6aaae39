//! Credentials, denials, removed nodes and rotations.

use super::*;
use crate::{
    Access, AccessCommand, AccessRole, Credential, CredentialKind, Fingerprint, RotationStep,
};

fn upgraded() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.done(levels::raise(levels::reports()));
    cluster
}

fn admit(holder: &str, id: u8) -> Command {
    Command::Access(AccessCommand::Admit {
        fingerprint: Fingerprint([id; 32]),
        credential: Box::new(Credential {
            holder: holder.to_owned(),
            kind: CredentialKind::Token,
            role: Some(AccessRole::Viewer),
            volumes: vec!["vm-*".to_owned()],
            networks: Vec::new(),
            created_ms: 1,
            expires_ms: u64::MAX,
            revoked_ms: None,
        }),
    })
}

#[test]
fn credentials_need_the_second_level_and_survive_a_snapshot() {
    Cluster::new().refused(admit("backup", 1));
    let mut cluster = upgraded();
    cluster.done(admit("backup@example.org", 1));
    cluster.refused(admit("two\nlines", 2));
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
}

#[test]
fn a_revocation_hits_only_what_it_names_and_is_not_undone() {
    let mut cluster = upgraded();
    for (holder, id) in [("backup", 1), ("backup", 2), ("monitor", 3)] {
        cluster.done(admit(holder, id));
    }
    for (only, expected) in [
        (Some(Fingerprint([2; 32])), [false, true, false]),
        (None, [true, true, false]),
    ] {
        let holder = "backup".to_owned();
        cluster.done(Command::Access(AccessCommand::Revoke { holder, only }));
        let all = cluster.catalog.access.credentials.values();
        assert!(all.map(|it| it.revoked_ms.is_some()).eq(expected));
    }
    cluster.refused(admit("backup", 1));
}

#[test]
fn denials_are_bounded_and_leave_the_audit_trail_alone() {
    let mut cluster = upgraded();
    let trail = cluster.catalog.audit.clone();
    for _ in 0..=Access::DENIALS_MAX {
        let what = "GET /".to_owned();
        cluster.done(Command::Access(AccessCommand::NoteDenial { what }));
    }
    assert_eq!(cluster.catalog.access.denials.len(), Access::DENIALS_MAX);
    assert_eq!(cluster.catalog.audit, trail);
}

#[test]
fn a_rotation_skips_no_step_and_is_cancelled_only_in_its_first() {
    use RotationStep::{Cancelled, Done, Reissuing, Retiring};
    let begin = || {
        Command::Access(AccessCommand::BeginRotation {
            authority: "PEM".to_owned(),
        })
    };
    let step = |number, to| Command::Access(AccessCommand::AdvanceRotation { number, to });
    let mut cluster = upgraded();
    cluster.done(begin());
    cluster.refused(begin());
    cluster.refused(step(1, Retiring));
    cluster.done(step(1, Cancelled));
    cluster.done(begin());
    cluster.refused(step(1, Reissuing));
    for to in [Reissuing, Retiring, Done] {
        cluster.done(step(2, to));
        cluster.refused(step(2, Cancelled));
    }
}
