//! Pairing, and the limits that hold against a peer that has gone bad. `simulation/tests/simulation/far` has two honest clusters under faults.

mod receiver;
mod source;

use super::snapshots::{Word, word};
use super::*;
use crate::{
    Announcement, Contact, Destination, Direction, FarCommand, Fingerprint, IntakePlan,
    IntakeSource, IntakeStep, Invitation, JobCommand, NewVolume, Pace, Pairing, PeerChange,
    PeerCommand, PlannedVolume, PointId, ProtectionCommand, ProtectionPlan, ProtectionRecord,
    ProtectionState, Role, SealedSecret, Standing, Subjects,
};

const PEER_ID: u64 = 99;
const EXPIRES_MS: u64 = 1000;

fn pairing(cluster_id: u64, admits: u8) -> Pairing {
    Pairing {
        cluster_id,
        contact: Contact {
            addresses: vec!["https://far:1".to_owned()],
            is_chosen: false,
            authority: "authority".to_owned(),
        },
        token: SealedSecret::default(),
        admits: Fingerprint([admits; 32]),
    }
}

fn invite(token: u8, name: Option<&str>, change: PeerChange) -> Command {
    let invitation = Invitation {
        expires_ms: EXPIRES_MS,
        name: name.map(str::to_owned),
        change,
    };
    Command::Far(Box::new(FarCommand::Invite(
        Fingerprint([token; 32]),
        invitation,
    )))
}

fn peer(command: PeerCommand) -> Command {
    Command::Far(Box::new(FarCommand::Peer("far".to_owned(), command)))
}

fn accept(token: u8, cluster_id: u64) -> Command {
    peer(PeerCommand::Accept(
        Fingerprint([token; 32]),
        pairing(cluster_id, token),
    ))
}

fn protection(command: ProtectionCommand) -> Command {
    Command::Far(Box::new(FarCommand::Protection("p".to_owned(), command)))
}

fn point(number: u64) -> PointId {
    PointId {
        number,
        at_ms: number,
    }
}

fn plan(keep_remote: u16) -> ProtectionPlan {
    ProtectionPlan {
        pace: Pace::Every { seconds: 1 },
        time_zone: "UTC".to_owned(),
        subjects: Subjects::Selected("app=db".to_owned()),
        keep: 1,
        keep_remote,
        rpo_ms_max: None,
    }
}

/// The peer is the source of `p`, and has this point.
fn offer(number: u64, keep_remote: u16) -> Command {
    let state = ProtectionState {
        id: 1,
        plan: plan(keep_remote),
        standing: Standing {
            role: Role::Source,
            direction: Direction(vec![1]),
        },
        is_doubted: false,
        is_demoted: false,
        newest: Some(point(number)),
        newest_received: None,
        receiving: None,
        progress: None,
        last_transfer: None,
        request: None,
        answer: None,
        problem: None,
    };
    let protections = [("p".to_owned(), state)].into();
    peer(PeerCommand::Heard(
        PEER_ID,
        Announcement {
            protections,
            ..Announcement::default()
        },
    ))
}

fn new(name: &str) -> Destination {
    Destination::New(NewVolume {
        disk_selector: None,
        name: name.to_owned(),
        block_bytes: 4096,
        policy: VolumePolicy::default(),
        labels: [].into(),
        replicas_per_domain: 1,
    })
}

fn receive(number: u64, name: &str, destination: Destination) -> Command {
    let plan = Box::new(IntakePlan {
        source: IntakeSource::Peer {
            protection: "p".to_owned(),
            point: point(number),
        },
        volumes: vec![PlannedVolume {
            name_in_source: name.to_owned(),
            bytes: 1 << 20,
            provenance: None,
            destination,
        }],
        force: false,
        keeps_before: false,
        snapshot: Some(format!("p-{number}")),
    });
    protection(ProtectionCommand::Receive {
        plan,
        labels: [].into(),
    })
}

impl Cluster {
    fn at_third_level() -> Cluster {
        let mut cluster = Cluster::new();
        cluster.raise_to_third();
        cluster
    }

    /// The holder of token 1 is peer `far`.
    fn paired(change: PeerChange) -> Cluster {
        let mut cluster = Cluster::at_third_level();
        cluster.done(invite(1, None, change));
        cluster.done(accept(1, PEER_ID));
        cluster
    }

    fn cut_demo(&mut self) {
        if self.demo().primary.is_none() {
            self.lead(DEMO);
        }
        let (snapshot, _) = self.catalog.snapshots.cutting(DEMO).unwrap();
        let mut command = word(&self.catalog, Word::Cut, snapshot, DEMO);
        if let Command::Snapshot(crate::SnapshotCommand::NoteCut { epoch, cut, .. }) = &mut command
        {
            cut.position.epoch = *epoch;
        }
        self.done(command);
    }

    fn receive_point(&mut self, number: u64, keep_remote: u16) {
        self.done(offer(number, keep_remote));
        self.begin_point(number);
        self.finish_point();
    }

    fn begin_point(&mut self, number: u64) {
        let destination = if number == 1 {
            new("demo")
        } else {
            Destination::Existing(DEMO)
        };
        self.done(receive(number, "demo", destination));
        self.cut_demo();
    }

    fn finish_point(&mut self) {
        let (job, fence) = self
            .catalog
            .jobs
            .running()
            .map(|(id, it)| (id, it.fence))
            .next()
            .unwrap();
        for step in [
            IntakeStep::Done(DEMO),
            IntakeStep::Finish {
                note: String::new(),
            },
        ] {
            self.done(Command::Job(JobCommand::Received { job, fence, step }));
        }
        self.cut_demo();
    }

    fn point_numbers(&self) -> Vec<u64> {
        let record = self.catalog.protection("p").unwrap();
        self.catalog.points(record).map(|it| it.id.number).collect()
    }
}

#[test]
fn pairing_needs_the_third_level() {
    let refusal = Cluster::new().refused(invite(1, None, PeerChange::default()));
    assert!(refusal.to_string().contains("needs level 3"), "{refusal}");
}

#[test]
fn a_peer_token_pairs_once_and_only_until_it_expires() {
    let mut cluster = Cluster::paired(PeerChange::default());
    cluster.refused(accept(1, PEER_ID + 1));
    cluster.done(invite(2, None, PeerChange::default()));
    cluster.done(invite(3, None, PeerChange::default()));
    // A refusal does not use it up.
    cluster.refused(accept(2, cluster.catalog.cluster_id));
    cluster.done(accept(2, PEER_ID + 1));
    cluster.requests = EXPIRES_MS;
    cluster.refused(accept(3, PEER_ID + 2));
    assert_eq!(
        Vec::from_iter(cluster.catalog.far.peers.keys()),
        ["far", "far-2"]
    );
}

#[test]
fn a_token_replaces_a_peer_only_if_it_names_that_peer() {
    let mut cluster = Cluster::paired(PeerChange {
        retention_ms_min: Some(5000),
        ..PeerChange::default()
    });
    for (token, name) in [(2, None), (3, Some("other")), (4, Some("far"))] {
        cluster.done(invite(token, name, PeerChange::default()));
    }
    cluster.refused(accept(2, PEER_ID));
    cluster.refused(accept(3, PEER_ID));
    cluster.refused(accept(4, PEER_ID + 1));
    cluster.done(accept(4, PEER_ID));
    let record = cluster.catalog.peer("far").unwrap();
    assert_eq!(
        (&record.pairing, record.retention_ms_min),
        (&pairing(PEER_ID, 4), 5000)
    );
}

#[test]
fn a_peer_creates_only_the_volumes_that_its_patterns_allow_and_overwrites_no_other() {
    let patterns = |list: &[&str]| PeerChange {
        volumes: Some(list.iter().map(|it| (*it).to_owned()).collect()),
        ..PeerChange::default()
    };
    let mut cluster = Cluster::paired(patterns(&["demo", "db-*"]));
    for pattern in ["", "*db", "d*b", "db**"] {
        cluster.refused(peer(PeerCommand::Change(patterns(&[pattern]))));
    }
    cluster.done(create("demo"));
    cluster.done(offer(1, 1));
    for (name, destination, why) in [
        ("demo-2", new("demo-2"), "may not create"),
        ("db", new("db"), "may not create"),
        ("demo", new("demo"), "another volume"),
        ("demo", Destination::Existing(DEMO), "another volume"),
        ("db-1", Destination::Existing(DEMO), "another volume"),
        ("db-1", new("logs"), "another volume"),
    ] {
        let refusal = cluster.refused(receive(1, name, destination));
        assert!(refusal.to_string().contains(why), "{name}: {refusal}");
    }
    cluster.done(receive(1, "db-1", new("db-1")));
    assert!(cluster.catalog.volumes.named("db-1").unwrap().1.is_standby);
}

#[test]
fn a_flood_of_points_pushes_out_no_retained_one_also_after_the_peer_is_removed() {
    const HONEST: u64 = 8;
    const LAST: u64 = 600;
    let mut cluster = Cluster::paired(PeerChange {
        retention_ms_min: Some(1_280_000),
        ..PeerChange::default()
    });
    for number in 1..=HONEST {
        cluster.receive_point(number, 1);
        cluster.requests += 10_000;
    }
    let honest = Vec::from_iter(1..=HONEST);
    assert_eq!(cluster.point_numbers(), honest);
    for number in HONEST + 1..=LAST {
        cluster.receive_point(number, ProtectionRecord::KEPT_MAX);
    }
    let kept = cluster.point_numbers();
    assert!(
        kept.starts_with(&honest) && kept.ends_with(&[LAST]),
        "{kept:?}"
    );
    assert!(
        kept.len() <= 2 * usize::from(ProtectionRecord::KEPT_MAX),
        "{kept:?}"
    );

    cluster.done(peer(PeerCommand::Delete));
    cluster.done(protection(ProtectionCommand::FailOver {
        point: Some(HONEST),
        turn: 2,
    }));
    cluster.cut_demo();
    let to = cluster.demo().restore.unwrap().to;
    cluster.done(word(&cluster.catalog, Word::Restored, to, DEMO));
    let (snapshot, volumes) = ("own".to_owned(), [DEMO].into());
    cluster.done(protection(ProtectionCommand::Cut {
        after: LAST,
        snapshot,
        volumes,
        note: None,
    }));
    cluster.cut_demo();
    assert_eq!(cluster.point_numbers(), [kept, vec![LAST + 1]].concat());
}

#[test]
fn a_peer_can_not_use_up_the_numbers_of_points() {
    let mut cluster = Cluster::paired(PeerChange::default());
    cluster.receive_point(1, 1);
    cluster.refused(offer(u64::MAX, 1));
}

#[test]
fn a_flatten_job_ends_when_the_last_point_of_its_deleted_clone_is_released() {
    let (mut cluster, volume) = (Cluster::paired(PeerChange::default()), VolumeId(2));
    cluster.catalog.level = Level::FOURTH;
    cluster.done(create("demo"));
    let base = cluster.snapshot("base", &[DEMO]);
    cluster.done(clones::clone("clone", base, DEMO));
    cluster.done(protection(ProtectionCommand::Create {
        id: 1,
        peer: "far".to_owned(),
        plan: plan(1),
        volumes: [volume].into(),
    }));
    let cut = |after: u64, volume| {
        protection(ProtectionCommand::Cut {
            after,
            snapshot: format!("after-{after}"),
            volumes: [volume].into(),
            note: None,
        })
    };
    cluster.done(cut(0, volume));
    cluster.lead(volume);
    cluster.say(Word::Cut, "after-0", volume);
    cluster.done(Command::Job(JobCommand::Flatten { volume }));
    let idle = Some(cluster.catalog.volumes[&volume].epoch);
    cluster.done(Command::Volume(VolumeCommand::Delete { volume, idle }));
    assert!(cluster.catalog.is_flattening(volume));

    cluster.done(cut(1, DEMO));
    cluster.cut_demo();
    assert!(!cluster.catalog.volumes.contains_key(&volume));
    assert!(!cluster.catalog.is_flattening(volume));
}

#[test]
fn a_copy_that_went_back_is_known_at_the_third_level_whatever_the_clocks_say() {
    let set_back = |it: &Cluster| {
        it.catalog
            .copy_set_back(it.catalog.protection("p").unwrap())
    };
    let with_slow_clock: fn(&mut Cluster) = |cluster| {
        cluster.give_up_first_site();
        cluster
            .catalog
            .volumes
            .edit(DEMO, |it| it.loss.as_mut().unwrap().at_ms = 0);
    };
    let with_kvdb: fn(&mut Cluster) = |cluster| {
        cluster.restore_kvdb(&cluster.catalog.clone());
    };
    for go_back in [with_slow_clock, with_kvdb] {
        let mut cluster = Cluster::paired(PeerChange::default());
        cluster.receive_point(1, 1);
        cluster.done(cluster.shrink(1, &[2]));
        assert_eq!(set_back(&cluster), None);
        go_back(&mut cluster);
        assert_eq!(set_back(&cluster), Some(DEMO));
    }
}
