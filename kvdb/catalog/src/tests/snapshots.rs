//! Snapshots, groups and restores.

use super::*;
use crate::{Concerned, Cut, SnapshotCommand, SnapshotState};
use isthmus_engine::{Position, SnapshotId};

pub(super) const WAL: VolumeId = VolumeId(2);

pub(super) fn take(name: &str, volumes: &[VolumeId]) -> Command {
    let (name, volumes) = (name.to_owned(), volumes.iter().copied().collect());
    Command::Snapshot(SnapshotCommand::Take { name, volumes })
}

pub(super) fn delete(name: &str) -> Command {
    let name = name.to_owned();
    Command::Snapshot(SnapshotCommand::Delete { name })
}

/// What a primary may say of a snapshot.
#[derive(Clone, Copy)]
pub(super) enum Word {
    Cut,
    Held,
    Void,
    Restored,
}

/// The word of the volume's primary, or of node 1 if it has none.
pub(super) fn word(
    catalog: &Catalog,
    word: Word,
    snapshot: SnapshotId,
    volume: VolumeId,
) -> Command {
    let record = catalog.volumes.get(&volume).cloned().unwrap_or_default();
    let (primary, epoch) = (record.primary.unwrap_or(replica(1)), record.epoch);
    let cut = Cut {
        position: Position::default(),
        bytes: record.bytes,
    };
    Command::Snapshot(match word {
        Word::Cut => SnapshotCommand::NoteCut {
            snapshot,
            volume,
            primary,
            epoch,
            cut,
        },
        Word::Held => SnapshotCommand::NoteHeld {
            snapshot,
            volume,
            primary,
            epoch,
        },
        Word::Void => SnapshotCommand::Void {
            snapshot,
            volume,
            primary,
            epoch,
        },
        Word::Restored => SnapshotCommand::EndRestore {
            volume,
            primary,
            epoch,
            to: snapshot,
            since_ms: record.restore.map_or(0, |it| it.since_ms),
            failure: None,
        },
    })
}

impl Cluster {
    /// At level 2, with `demo` and `wal`, which have no primaries.
    pub(super) fn with_two() -> Cluster {
        let mut cluster = Cluster::with_volume();
        cluster.refused(take("early", &[DEMO]));
        cluster.done(levels::raise(levels::reports()));
        cluster.done(create("wal"));
        cluster
    }

    pub(super) fn lead(&mut self, volume: VolumeId) {
        let (expected, primary) = (self.catalog.volumes[&volume].epoch, replica(1));
        let promote = ReplicaCommand::Promote {
            volume,
            expected,
            candidate: primary,
        };
        self.done(Command::Replica(promote));
        let epoch = self.catalog.volumes[&volume].epoch;
        self.done(Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary,
        }));
    }

    pub(super) fn id(&self, name: &str) -> SnapshotId {
        self.catalog.snapshots.named(name).unwrap().0
    }

    fn state(&self, name: &str) -> SnapshotState {
        self.catalog.snapshots[&self.id(name)].state.clone()
    }

    pub(super) fn say(&mut self, said: Word, name: &str, volume: VolumeId) -> Answer {
        self.apply(word(&self.catalog, said, self.id(name), volume))
    }

    /// Takes it to its end, and leaves the volumes without primaries.
    pub(super) fn snapshot(&mut self, name: &str, volumes: &[VolumeId]) -> SnapshotId {
        self.done(take(name, volumes));
        for &volume in volumes {
            self.lead(volume);
            self.say(Word::Cut, name, volume);
        }
        for &volume in volumes {
            self.say(Word::Held, name, volume);
            let (epoch, primary) = (self.catalog.volumes[&volume].epoch, replica(1));
            self.done(Command::Replica(ReplicaCommand::Release {
                volume,
                epoch,
                primary,
                committed: None,
            }));
        }
        assert_eq!(self.state(name), SnapshotState::Ready);
        self.id(name)
    }

    pub(super) fn restore(&self, name: &str, force: bool) -> Command {
        Command::Snapshot(SnapshotCommand::Restore {
            volume: DEMO,
            snapshot: self.id(name),
            before: "before".to_owned(),
            force,
        })
    }
}

#[test]
fn a_group_is_ready_when_all_have_held_and_is_cut_again_if_one_has_not() {
    let mut cluster = Cluster::with_two();
    cluster.done(take("both", &[DEMO, WAL]));
    cluster.done(take("next", &[WAL]));
    cluster.refused(take("both", &[DEMO]));
    let first = cluster.id("both");
    cluster.refused(word(&cluster.catalog, Word::Cut, first, DEMO));
    cluster.lead(DEMO);
    assert!(!cluster.catalog.may_cut(first));
    let before = cluster.catalog.clone();
    cluster.lead(WAL);
    assert_eq!(
        cluster.catalog.difference(&before),
        Concerned::Volumes([DEMO, WAL].into())
    );
    assert!(cluster.catalog.may_cut(first) && !cluster.catalog.may_cut(cluster.id("next")));

    cluster.say(Word::Cut, "both", DEMO);
    cluster.refused(word(&cluster.catalog, Word::Held, first, DEMO));
    cluster.say(Word::Cut, "both", WAL);
    cluster.say(Word::Held, "both", DEMO);
    cluster.say(Word::Void, "both", DEMO);
    assert_eq!(cluster.id("both"), first);
    cluster.say(Word::Void, "both", WAL);
    assert!(cluster.catalog.is_image_dropped(first, DEMO));
    cluster.done(word(&cluster.catalog, Word::Held, first, WAL));
    assert_eq!(cluster.state("both"), SnapshotState::Cutting { attempt: 1 });

    cluster.say(Word::Cut, "next", WAL);
    assert_eq!(cluster.state("next"), SnapshotState::Ready);
    for _ in 1..Catalog::ATTEMPTS_MAX {
        assert!(cluster.catalog.may_cut(cluster.id("both")));
        cluster.say(Word::Void, "both", WAL);
    }
    assert!(matches!(
        cluster.state("both"),
        SnapshotState::Failed { .. }
    ));
    assert!(cluster.catalog.is_image_dropped(cluster.id("both"), WAL));
    let id = cluster.snapshot("both", &[DEMO, WAL]);
    assert!(!cluster.catalog.is_image_dropped(id, WAL));
    assert!(!cluster.catalog.is_image_dropped(SnapshotId(id.0 + 1), WAL));
}

#[test]
fn an_image_that_came_and_went_between_two_catalogs_concerns_all() {
    let mut cluster = Cluster::with_two();
    let before = cluster.catalog.clone();
    cluster.done(take("brief", &[WAL]));
    assert_eq!(
        cluster.catalog.difference(&before),
        Concerned::Volumes([WAL].into())
    );
    cluster.done(delete("brief"));
    assert_eq!(cluster.catalog.difference(&before), Concerned::All);
}

#[test]
fn a_restore_keeps_users_out_and_its_snapshots_in_and_can_go_back() {
    let mut cluster = Cluster::with_two();
    cluster.snapshot("old", &[DEMO]);
    let publish = || {
        Command::Volume(VolumeCommand::Publish {
            volume: DEMO,
            node: NodeId(1),
            read_only: false,
        })
    };
    cluster.done(publish());
    cluster.refused(cluster.restore("old", false));
    cluster.done(cluster.restore("old", true));
    let expand = Command::Volume(VolumeCommand::Expand {
        volume: DEMO,
        bytes: 1 << 30,
    });
    for command in [
        publish(),
        expand,
        take("now", &[DEMO]),
        delete("old"),
        delete("before"),
    ] {
        cluster.refused(command);
    }
    cluster.lead(DEMO);
    cluster.refused(word(
        &cluster.catalog,
        Word::Restored,
        cluster.id("old"),
        DEMO,
    ));
    cluster.say(Word::Void, "before", DEMO);
    cluster.say(Word::Cut, "before", DEMO);

    let late = word(&cluster.catalog, Word::Restored, cluster.id("old"), DEMO);
    cluster.done(cluster.restore("before", false));
    cluster.done(cluster.restore("old", false));
    cluster.done(late);
    assert_eq!(cluster.demo().restore.unwrap().before, cluster.id("before"));
    cluster.say(Word::Restored, "old", DEMO);
    cluster.done(publish());
}

#[test]
fn a_restore_ends_with_its_first_snapshot_its_volume_or_its_generation() {
    let mut cluster = Cluster::with_two();
    cluster.snapshot("old", &[DEMO]);
    cluster.done(cluster.restore("old", false));
    let (snapshot, why) = (cluster.id("before"), "no room".to_owned());
    cluster.done(Command::Snapshot(SnapshotCommand::Fail { snapshot, why }));
    assert_eq!(cluster.demo().restore, None);

    cluster.done(cluster.restore("old", false));
    cluster.lead(DEMO);
    cluster.say(Word::Cut, "before", DEMO);
    let restoring = cluster.catalog.clone();
    cluster.done(Command::Cluster(ClusterCommand::ForceGeneration { id: 5 }));
    assert_eq!(cluster.demo().restore, None);
    assert!(
        cluster
            .catalog
            .audit
            .back()
            .unwrap()
            .what
            .ends_with("half done: demo")
    );
    assert_eq!(
        cluster.catalog.next_snapshot,
        restoring.next_snapshot + Catalog::IDS_PASSED_OVER
    );

    cluster.catalog = restoring;
    cluster.done(Command::Volume(VolumeCommand::Delete {
        volume: DEMO,
        idle: None,
    }));
    assert!(cluster.catalog.snapshots.is_empty());
}

#[test]
fn the_most_snapshots_take_the_room_that_their_bounds_say() {
    let mut cluster = Cluster::with_two();
    let id = cluster.snapshot("first", &[DEMO]);
    let mut record = cluster.catalog.snapshots[&id].clone();
    for number in 2..=Catalog::VOLUME_SNAPSHOTS_MAX as u64 {
        record.name = number.to_string();
        cluster
            .catalog
            .snapshots
            .insert(SnapshotId(number), record.clone());
        cluster.catalog.next_snapshot += 1;
    }
    cluster.refused(take("more", &[DEMO, WAL]));
    cluster.done(take("more", &[WAL]));

    let mut member = record.members[&DEMO];
    let cut = member.cut.as_mut().unwrap();
    (cut.bytes, cut.position.seq.0, cut.position.epoch.number) = (u64::MAX, u64::MAX, u32::MAX);
    let each = (Catalog::IMAGES_MAX / Catalog::SNAPSHOTS_MAX) as u64;
    record.members = (0..each)
        .map(|it| (VolumeId(u64::MAX - it), member))
        .collect();
    record.schedule = Some("s".repeat(Catalog::SCHEDULE_NAME_BYTES_MAX));
    record.created_ms = u64::MAX;
    let all = (0..Catalog::SNAPSHOTS_MAX as u64).map(|number| {
        record.name = format!("{number:063}");
        (SnapshotId(u64::MAX - number), record.clone())
    });
    cluster.catalog.snapshots = all.collect();
    assert!(cluster.catalog.encode().unwrap().len() < 7 << 20);
}

#[test]
fn the_start_of_a_replicas_node_gives_an_unfinished_snapshot_another_id_and_time() {
    for level in [Level::THIRD, Level::FOURTH] {
        let mut cluster = Cluster::with_two();
        cluster.catalog.level = level;
        cluster.done(take("monday", &[DEMO]));
        let identity = |it: &Cluster| {
            (
                it.id("monday"),
                it.catalog.snapshots[&it.id("monday")].created_ms,
            )
        };
        let start = |node: u32, starts| {
            Command::Node(NodeCommand::StartedWith {
                node: NodeId(node),
                incarnation: Incarnation(node.into()),
                starts,
                boot: crate::BootId(1),
                terms: crate::NodeTerms {
                    newest: level,
                    lease_ms: 1000,
                },
            })
        };
        let first = identity(&cluster);
        cluster.done(start(3, 2));
        assert_eq!(identity(&cluster), first, "the witness has no replica");
        cluster.done(start(2, 2));
        let (second, restarts) = (identity(&cluster), level == Level::FOURTH);
        assert_eq!(
            (second.0 > first.0, second.1 > first.1),
            (restarts, restarts)
        );
        // Each new time restarts the leader's timeout, so the attempts must be limited.
        for starts in 3..2 + u64::from(Catalog::ATTEMPTS_MAX) {
            cluster.done(start(2, starts));
        }
        assert_eq!(
            matches!(cluster.state("monday"), SnapshotState::Failed { .. }),
            restarts
        );
    }
}
