//! Deleted volumes that can be brought back, and labels.

use super::*;

fn upgraded() -> Cluster {
    let mut cluster = Cluster::with_volume();
    cluster.refused(discard(DEMO));
    cluster.done(levels::raise(levels::reports()));
    cluster
}

fn discard(volume: VolumeId) -> Command {
    Command::Volume(VolumeCommand::Discard {
        volume,
        idle: None,
        keep_ms: 60_000,
    })
}

fn undelete(name: &str) -> Command {
    Command::Volume(VolumeCommand::Undelete {
        volume: DEMO,
        name: name.to_owned(),
    })
}

fn purge() -> Command {
    Command::Volume(VolumeCommand::Purge {
        volumes: [DEMO].into(),
    })
}

fn label(changes: &[(&str, Option<&str>)]) -> Command {
    let changes = changes
        .iter()
        .map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned)));
    Command::Volume(VolumeCommand::Label {
        volume: DEMO,
        changes: changes.collect(),
    })
}

fn created(cluster: &mut Cluster, name: &str) -> VolumeId {
    match cluster.done(create(name)) {
        Answer::Volume(id) => id,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_deleted_volume_frees_its_name_and_comes_back_as_it_was() {
    let mut cluster = upgraded();
    cluster.serve(1);
    cluster.refused(discard(DEMO));
    cluster.done(cluster.release(1));
    cluster.done(label(&[("app", Some("db"))]));
    let mut before = cluster.demo().clone();

    cluster.done(discard(DEMO));
    assert!(cluster.catalog.volumes.named("demo").is_none());
    let publish = VolumeCommand::Publish {
        volume: DEMO,
        node: NodeId(1),
        read_only: false,
    };
    for command in [
        discard(DEMO),
        label(&[("app", None)]),
        Command::Volume(publish),
    ] {
        assert_eq!(cluster.refused(command), Refusal::UnknownVolume(DEMO));
    }
    let second = created(&mut cluster, "demo");
    let bytes = cluster.catalog.encode().expect("it is small");
    assert_eq!(Catalog::decode(&bytes).as_ref(), Ok(&cluster.catalog));

    assert_eq!(
        cluster.refused(undelete("demo")),
        Refusal::VolumeExists("demo".to_owned())
    );
    cluster.done(undelete("older"));
    before.name = "older".to_owned();
    assert_eq!(
        cluster.catalog.volumes.named("older"),
        Some((DEMO, &before))
    );
    assert_eq!(
        cluster.catalog.volumes.named("demo").map(|it| it.0),
        Some(second)
    );
}

#[test]
fn a_purge_that_comes_after_an_undelete_erases_nothing() {
    let mut cluster = upgraded();
    cluster.done(discard(DEMO));
    cluster.done(undelete("demo"));
    cluster.done(purge());
    cluster.done(discard(DEMO));
    let second = created(&mut cluster, "demo");
    cluster.done(purge());
    assert_eq!(
        cluster.refused(undelete("older")),
        Refusal::UnknownVolume(DEMO)
    );
    assert_eq!(
        cluster.catalog.volumes.named("demo").map(|it| it.0),
        Some(second)
    );
}

#[test]
fn a_failover_keeps_a_deleted_volume_if_it_can_and_never_waits_for_it() {
    for is_in_sync in [true, false] {
        let mut cluster = upgraded();
        cluster.serve(1);
        if !is_in_sync {
            cluster.done(cluster.shrink(1, &[2]));
            cluster.refused(Cluster::deactivate(A, &[2, 3, 5]));
        }
        cluster.done(cluster.release(1));
        cluster.done(discard(DEMO));
        cluster.done(Cluster::deactivate(A, &[2, 3, 5]));
        assert_eq!(cluster.catalog.is_deleted(DEMO), is_in_sync);
        assert!(cluster.catalog.failovers[0].volumes.is_empty());
    }
}

#[test]
fn a_node_that_holds_only_deleted_volumes_can_be_removed() {
    let mut cluster = Cluster::with_volume();
    cluster.done(started(4, 4, 1));
    let mut reports = levels::reports();
    reports.insert(NodeId(4), reports[&NodeId(1)]);
    cluster.done(levels::raise(reports));
    let remove = || Command::Node(NodeCommand::Remove { node: NodeId(1) });
    cluster.refused(remove());
    cluster.done(discard(DEMO));
    cluster.done(remove());
    assert!(cluster.catalog.volumes.is_empty());
}

#[test]
fn a_forced_generation_brings_all_back_since_it_may_have_missed_an_undelete() {
    let mut cluster = upgraded();
    cluster.done(discard(DEMO));
    let second = created(&mut cluster, "demo");
    cluster.done(discard(second));
    cluster.done(Command::Cluster(ClusterCommand::ForceGeneration { id: 7 }));
    assert_eq!(cluster.demo().name, "demo-deleted-1");
    assert_eq!(
        cluster.catalog.volumes.named("demo").map(|it| it.0),
        Some(second)
    );
    assert_eq!(cluster.catalog.volumes.deleted().len(), 0);
}

#[test]
fn at_a_limit_the_oldest_deleted_volume_goes() {
    let mut cluster = upgraded();
    cluster.done(discard(DEMO));
    let template = cluster.demo().clone();
    let later = Some(crate::Deletion {
        at_ms: u64::MAX,
        until_ms: u64::MAX,
    });
    for number in 1..Catalog::DELETED_MAX as u64 {
        let record = VolumeRecord {
            deletion: later,
            ..template.clone()
        };
        cluster
            .catalog
            .volumes
            .insert(VolumeId(DEMO.0 + number), record);
        cluster.catalog.next_volume += 1;
    }
    let newest = created(&mut cluster, "newest");
    assert!(cluster.catalog.is_deleted(DEMO));
    cluster.done(discard(newest));
    assert!(!cluster.catalog.volumes.contains_key(&DEMO) && cluster.catalog.is_deleted(newest));
}

#[test]
fn labels_change_together_or_not_at_all() {
    let mut cluster = upgraded();
    cluster.done(label(&[
        ("app.kubernetes.io/name", Some("db")),
        ("tier", Some("")),
    ]));
    for (key, value) in [
        ("", "a"),
        ("a/b/c", "a"),
        ("a,b", "a"),
        ("a-", "a"),
        ("a", "b c"),
        ("a", &"b".repeat(64)),
    ] {
        cluster.refused(label(&[("tier", None), (key, Some(value))]));
    }
    let keys: Vec<String> = (2..=Catalog::LABELS_MAX)
        .map(|it| format!("k{it}"))
        .collect();
    let mut many: Vec<_> = keys.iter().map(|key| (key.as_str(), Some("v"))).collect();
    cluster.refused(label(&many));
    many.push(("tier", None));
    cluster.done(label(&many));
    assert_eq!(cluster.demo().labels.len(), Catalog::LABELS_MAX);
    assert_eq!(cluster.demo().labels["app.kubernetes.io/name"], "db");
}
